/**
 * The Grisu2 algorithm, with 64-bit arithmetic, for converting a double to decimal digits exactly as Redis
 * 7.2 does (Florian Loitsch, "Printing Floating-Point Numbers Quickly and Accurately with Integers").
 *
 * The digits always parse back to the same double, but in about one case in a thousand they are not the
 * shortest or the closest such digits. JavaScript's own conversion differs in those cases, so a score would
 * differ from Redis' in the last digit.
 *
 * Numbers are represented as `fraction * 2^exponent` with a 64-bit fraction. The value and both ends of its
 * rounding interval are multiplied by a power of ten that brings the exponent into a fixed range. Digits are
 * then generated from the upper end until the result is within the interval. As in the reference
 * implementation, only every eighth power of ten is used, rounded to 64 bits; other powers would round
 * differently.
 */

export interface Digits {
  /** The decimal digits, without leading zeros. */
  readonly digits: string;
  /** value = digits * 10^power */
  readonly power: number;
}

interface Scaled {
  readonly fraction: bigint;
  readonly exponent: number;
}

const HIDDEN_BIT = 1n << 52n;
const EXPONENT_BIAS = 1075;
const FIRST_POWER = -348;
const POWER_STEP = 8;
const POWERS = 87;
const LOG10_OF_2 = 0.30102999566398114;
/**
 * The required range of a product's exponent, so that its integer part fits in 32 bits and its fractional
 * part has space for another digit.
 */
const EXPONENT_MIN = -60;
const EXPONENT_MAX = -32;

const bits = new DataView(new ArrayBuffer(8));
const powers: (Scaled | undefined)[] = new Array(POWERS);

/** Returns the decimal digits of `value`, which must be finite and positive. */
export function grisuDigits(value: number): Digits {
  bits.setFloat64(0, value);
  const raw = bits.getBigUint64(0);
  const biased = Number(raw >> 52n);
  const low = raw & (HIDDEN_BIT - 1n);
  const fraction = biased === 0 ? low : low | HIDDEN_BIT;
  const exponent = (biased === 0 ? 1 : biased) - EXPONENT_BIAS;
  const upper = normalize((fraction << 1n) + 1n, exponent - 1);
  // Just below a power of two, doubles are spaced twice as densely.
  const shift = fraction === HIDDEN_BIT ? 2 : 1;
  const lowerFraction = (fraction << BigInt(shift)) - 1n;
  const lower = lowerFraction << BigInt(exponent - shift - upper.exponent);
  const { index, power } = powerFor(upper.exponent);
  const scaledExponent = upper.exponent + power.exponent + 64;
  const high = multiply(upper.fraction, power.fraction) - 1n;
  const delta = high - (multiply(lower, power.fraction) + 1n);
  const toValue = high - multiply(normalize(fraction, exponent).fraction, power.fraction);
  return generateDigits(high, delta, toValue, -scaledExponent, -(FIRST_POWER + index * POWER_STEP));
}

function normalize(fraction: bigint, exponent: number): Scaled {
  const shift = 64 - bitLength(fraction);
  return { fraction: fraction << BigInt(shift), exponent: exponent - shift };
}

/**
 * Returns the number of significant bits. Nearly all doubles have 53, and the ends of their intervals have
 * 54.
 */
function bitLength(fraction: bigint): number {
  if (fraction >= HIDDEN_BIT << 1n) return 54;
  return fraction >= HIDDEN_BIT ? 53 : fraction.toString(2).length;
}

/** Returns the upper 64 bits of the product, rounded. */
function multiply(a: bigint, b: bigint): bigint {
  return (a * b + (1n << 63n)) >> 64n;
}

function powerFor(exponent: number): { readonly index: number; readonly power: Scaled } {
  const near = Math.trunc(-(exponent + POWERS) * LOG10_OF_2);
  let index = Math.trunc((near - FIRST_POWER) / POWER_STEP);
  for (;;) {
    const power = powerAt(index);
    const reached = exponent + power.exponent + 64;
    if (reached < EXPONENT_MIN) index++;
    else if (reached > EXPONENT_MAX) index--;
    else return { index, power };
  }
}

/** Returns ten to the power of `FIRST_POWER + index * POWER_STEP`, rounded to 64 bits. */
function powerAt(index: number): Scaled {
  const cached = powers[index];
  if (cached !== undefined) return cached;
  const power = FIRST_POWER + index * POWER_STEP;
  const ten = 10n ** BigInt(Math.abs(power));
  const length = ten.toString(2).length;
  // Compute one extra bit for rounding.
  const exponent = power >= 0 ? length - 65 : -length - 64;
  const shifted =
    power >= 0
      ? exponent >= 0
        ? ten >> BigInt(exponent)
        : ten << BigInt(-exponent)
      : (1n << BigInt(-exponent)) / ten;
  const rounded = scaledTo64(shifted, exponent);
  powers[index] = rounded;
  return rounded;
}

function scaledTo64(fraction: bigint, exponent: number): Scaled {
  const over = fraction.toString(2).length - 64;
  const half = 1n << BigInt(over - 1);
  return { fraction: (fraction + half) >> BigInt(over), exponent: exponent + over };
}

/**
 * Generates digits of the upper end `high` until the remainder is at most `delta`, the width of the interval.
 * `toValue` is the distance from `high` down to the value.
 *
 * The integer part provides the first digits, or more than enough digits if the number has few significant
 * bits. The fractional part is kept as two 32-bit halves in plain numbers, because using a bigint in each
 * step would be ten times slower.
 */
function generateDigits(
  high: bigint,
  delta: bigint,
  toValue: bigint,
  pointBits: number,
  power: number,
): Digits {
  const point = BigInt(pointBits);
  const scaledOne = 1n << point;
  const remainder = high & (scaledOne - 1n);
  const integerPart = String(high >> point);
  // If the remainder exceeds `delta`, no prefix of the integer part is within the interval either.
  for (let zeros = integerPart.length - 1; remainder <= delta; zeros--) {
    const unit = (10n ** BigInt(zeros)) << point;
    const left = high % unit;
    if (left > delta) continue;
    const digits = integerPart.slice(0, integerPart.length - zeros);
    return { digits: roundLastDigit(digits, delta, left, unit, toValue), power: power + zeros };
  }
  const digitAt = 2 ** (pointBits - 32);
  let [remainderHigh, remainderLow] = [Number(remainder >> 32n), Number(remainder & LOW_HALF)];
  let [deltaHigh, deltaLow] = [Number(delta >> 32n), Number(delta & LOW_HALF)];
  let digits = integerPart;
  for (let places = 1; ; places++) {
    remainderHigh = remainderHigh * 10 + Math.floor((remainderLow * 10) / HALF);
    remainderLow = (remainderLow * 10) >>> 0;
    deltaHigh = deltaHigh * 10 + Math.floor((deltaLow * 10) / HALF);
    deltaLow = (deltaLow * 10) >>> 0;
    const digit = Math.floor(remainderHigh / digitAt);
    remainderHigh -= digit * digitAt;
    digits += digit;
    if (remainderHigh < deltaHigh || (remainderHigh === deltaHigh && remainderLow < deltaLow)) {
      const left = (BigInt(remainderHigh) << 32n) | BigInt(remainderLow);
      const scale = 10n ** BigInt(places);
      return {
        digits: roundLastDigit(digits, delta * scale, left, scaledOne, toValue * scale),
        power: power - places,
      };
    }
  }
}

const HALF = 2 ** 32;
const LOW_HALF = BigInt(HALF - 1);

/** Decrements the last digit as long as the result gets closer to the value and stays within the interval. */
function roundLastDigit(digits: string, delta: bigint, left: bigint, unit: bigint, toValue: bigint): string {
  let last = Number(digits.at(-1));
  let remainder = left;
  while (
    remainder < toValue &&
    delta - remainder >= unit &&
    (remainder + unit < toValue || toValue - remainder > remainder + unit - toValue)
  ) {
    last--;
    remainder += unit;
  }
  return digits.slice(0, -1) + last;
}
