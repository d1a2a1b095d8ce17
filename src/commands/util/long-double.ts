/**
 * Emulates the x86 80-bit `long double` format with exact integer arithmetic: parsing, addition and
 * formatting.
 *
 * Redis computes INCRBYFLOAT with C's `long double` and prints the result as `%.17Lf` without trailing zeros.
 * On x86-64 that type has a 64-bit mantissa and a 15-bit exponent. Doubles would print different digits (0.1
 * + 0.2), and exact decimals would print fewer digits than Redis does for large values. Each operation here
 * is therefore computed exactly with BigInt and then rounded once (to nearest, ties to even), as the CPU and
 * the C library do. The results do not depend on the host.
 *
 * A finite value is `mantissa * 2^exponent` with |mantissa| < 2^64. NaN is not represented, because it can
 * never be stored.
 */
export type LongDouble =
  | { readonly kind: 'finite'; readonly mantissa: bigint; readonly exponent: number }
  | { readonly kind: 'infinite' };

type Finite = Extract<LongDouble, { kind: 'finite' }>;

export const ZERO: Finite = { kind: 'finite', mantissa: 0n, exponent: 0 };

const MANTISSA_BITS = 64;
/**
 * The range of `exponent`, which applies to the mantissa's lowest bit: from the smallest denormal to the
 * largest finite number.
 */
const EXPONENT_MIN = -16445;
const EXPONENT_MAX = 16384 - MANTISSA_BITS;
export const LARGEST: Finite = { kind: 'finite', mantissa: 2n ** 64n - 1n, exponent: EXPONENT_MAX };
/**
 * Decimal magnitudes above this are certainly out of range. The limit avoids computing huge powers for them.
 */
const MAGNITUDE_MAX = 5000;
/** The size of the buffer into which Redis copies the text before parsing it. */
const TEXT_BYTES_MAX = 5 * 1024;
const FRACTION_DIGITS = 17;
const FRACTION_SCALE = 10n ** BigInt(FRACTION_DIGITS);

const DECIMAL = /^([+-]?)(\d*)(?:\.(\d*))?(?:e([+-]?\d+))?$/i;
const HEXADECIMAL = /^([+-]?)0x([0-9a-f]*)(?:\.([0-9a-f]*))?(?:p([+-]?\d+))?$/i;
const INFINITE = /^[+-]?inf(?:inity)?$/i;

/**
 * Parses a number like Redis' `string2ld`: `strtold` must consume the entire text, with no leading space and
 * no overflow or underflow. Returns undefined otherwise.
 */
export function parseLongDouble(bytes: Buffer): LongDouble | undefined {
  if (bytes.length === 0 || bytes.length >= TEXT_BYTES_MAX) return undefined;
  const text = bytes.toString('latin1');
  if (INFINITE.test(text)) return { kind: 'infinite' };
  const decimal = DECIMAL.exec(text);
  if (decimal !== null) return parseDigits(decimal, 10);
  const hexadecimal = HEXADECIMAL.exec(text);
  return hexadecimal === null ? undefined : parseDigits(hexadecimal, 16);
}

function parseDigits(match: RegExpExecArray, base: 10 | 16): LongDouble | undefined {
  const [, sign, integerPart = '', fraction = '', power = '0'] = match;
  const digits = integerPart + fraction;
  if (digits === '') return undefined;
  const units = BigInt(base === 10 ? digits : `0x${digits}`);
  if (units === 0n) return ZERO;
  const exponent = Number(power) - fraction.length * (base === 10 ? 1 : 4);
  const magnitude = exponent / (base === 10 ? 1 : 3) + digits.length;
  if (Math.abs(magnitude) > 2 * MAGNITUDE_MAX + TEXT_BYTES_MAX) return undefined;
  const value = base === 10 ? scaleByTen(units, exponent) : round(units, 1n, exponent);
  if (value === undefined || value.mantissa === 0n) return undefined;
  return sign === '-' ? { ...value, mantissa: -value.mantissa } : value;
}

function scaleByTen(units: bigint, power: number): Finite | undefined {
  return power >= 0 ? round(units * 10n ** BigInt(power), 1n, 0) : round(units, 10n ** BigInt(-power), 0);
}

/** Returns the sum, or undefined if C would produce an infinity or NaN. */
export function addLongDoubles(left: LongDouble, right: LongDouble): LongDouble | undefined {
  if (left.kind === 'infinite' || right.kind === 'infinite') return undefined;
  const exponent = Math.min(left.exponent, right.exponent);
  const sum = alignMantissa(left, exponent) + alignMantissa(right, exponent);
  if (sum === 0n) return ZERO;
  const value = round(sum < 0n ? -sum : sum, 1n, exponent);
  return value && sum < 0n ? { ...value, mantissa: -value.mantissa } : value;
}

export function negative(value: LongDouble): LongDouble {
  return value.kind === 'infinite' ? value : { ...value, mantissa: -value.mantissa };
}

/** Returns -1, 0 or 1. An infinity counts as positive. */
export function longDoubleSign(value: LongDouble): number {
  return value.kind === 'infinite' || value.mantissa > 0n ? 1 : value.mantissa === 0n ? 0 : -1;
}

function alignMantissa(value: Finite, exponent: number): bigint {
  return value.mantissa << BigInt(value.exponent - exponent);
}

/** Formats a value like `%.17Lf`, without trailing zeros. */
export function formatLongDouble(value: LongDouble): string {
  if (value.kind === 'infinite') return 'inf';
  const negative = value.mantissa < 0n;
  const units = scaledUnits(negative ? -value.mantissa : value.mantissa, value.exponent);
  const digits = units.toString().padStart(FRACTION_DIGITS + 1, '0');
  const fraction = digits.slice(-FRACTION_DIGITS).replace(/0+$/, '');
  const text = digits.slice(0, -FRACTION_DIGITS) + (fraction === '' ? '' : `.${fraction}`);
  return negative && text !== '0' ? `-${text}` : text;
}

/** Returns the value in units of the last printed decimal digit. */
function scaledUnits(mantissa: bigint, exponent: number): bigint {
  const scaled = mantissa * FRACTION_SCALE;
  return exponent >= 0 ? scaled << BigInt(exponent) : divideToEven(scaled, 1n << BigInt(-exponent));
}

/** Rounds `numerator / denominator * 2^exponent` to a long double. Returns undefined on overflow. */
function round(numerator: bigint, denominator: bigint, exponent: number): Finite | undefined {
  const bits = bitLength(numerator) - bitLength(denominator);
  let shift = Math.max(bits - MANTISSA_BITS, EXPONENT_MIN - exponent);
  let mantissa = quotient(numerator, denominator, shift);
  if (bitLength(mantissa) > MANTISSA_BITS) {
    shift++;
    mantissa = quotient(numerator, denominator, shift);
  }
  if (bitLength(mantissa) > MANTISSA_BITS) {
    shift++;
    mantissa >>= 1n;
  }
  return shift + exponent > EXPONENT_MAX
    ? undefined
    : { kind: 'finite', mantissa, exponent: shift + exponent };
}

/** Returns `numerator / denominator / 2^shift`, rounded to nearest with ties to even. */
function quotient(numerator: bigint, denominator: bigint, shift: number): bigint {
  return shift >= 0
    ? divideToEven(numerator, denominator << BigInt(shift))
    : divideToEven(numerator << BigInt(-shift), denominator);
}

function divideToEven(numerator: bigint, denominator: bigint): bigint {
  const truncated = numerator / denominator;
  const twiceRemainder = (numerator % denominator) * 2n;
  const roundsUp =
    twiceRemainder > denominator || (twiceRemainder === denominator && (truncated & 1n) === 1n);
  return roundsUp ? truncated + 1n : truncated;
}

function bitLength(value: bigint): number {
  if (value === 0n) return 0;
  const hexadecimal = value.toString(16);
  return hexadecimal.length * 4 - Math.clz32(Number.parseInt(hexadecimal[0]!, 16)) + 28;
}
