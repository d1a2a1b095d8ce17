/**
 * A double's decimal digits as in Redis 7.2: by Grisu2 (Florian Loitsch, "Printing Floating-Point Numbers Quickly and
 * Accurately with Integers"), in 64 bits.
 *
 * The digits always give the same double back. In one of a thousand cases they are not the fewest that do, or not the nearest of
 * those: where JavaScript's own digits differ from them, and a score would differ from Redis' in the last place.
 *
 * Numbers are `fraction * 2^exponent`, the fraction of 64 bits. The value and both ends of the interval that reads back as it are
 * multiplied by a power of ten that brings the exponent into reach; then digits are cut off the upper end until what is left lies
 * within the interval. The powers are every eighth, each rounded to 64 bits, as the reference has them: others would round differently.
 */

export interface Digits {
  /** Without leading zeros. */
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
/** Where a product's exponent must lie, so that its whole part has 32 bits and its rest leaves room for a digit. */
const EXPONENT_MIN = -60;
const EXPONENT_MAX = -32;

const bits = new DataView(new ArrayBuffer(8));
const powers: (Scaled | undefined)[] = new Array(POWERS);

/** `value` is finite and above 0. */
export function grisuDigits(value: number): Digits {
  bits.setFloat64(0, value);
  const raw = bits.getBigUint64(0);
  const biased = Number(raw >> 52n);
  const low = raw & (HIDDEN_BIT - 1n);
  const fraction = biased === 0 ? low : low | HIDDEN_BIT;
  const exponent = (biased === 0 ? 1 : biased) - EXPONENT_BIAS;
  const upper = normalize((fraction << 1n) + 1n, exponent - 1);
  // Below a power of two doubles lie twice as dense.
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

/** Number of bits. Nearly all doubles have all their 53 bits, and the end of their interval one more. */
function bitLength(fraction: bigint): number {
  if (fraction >= HIDDEN_BIT << 1n) return 54;
  return fraction >= HIDDEN_BIT ? 53 : fraction.toString(2).length;
}

/** The upper 64 bits of the product, rounded. */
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

/** Ten to the power of `FIRST_POWER + index * POWER_STEP`, rounded to 64 bits. */
function powerAt(index: number): Scaled {
  const cached = powers[index];
  if (cached !== undefined) return cached;
  const power = FIRST_POWER + index * POWER_STEP;
  const ten = 10n ** BigInt(Math.abs(power));
  const length = ten.toString(2).length;
  // One bit more than wanted, to round by.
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
 * Cuts digits off the upper end `high` until what is left is `within` the interval. `toValue` is how far below `high` the value lies.
 *
 * The whole part is the first digits, or more than enough of them where the number is that of few bits. What comes after the
 * point is kept in halves of 32 bits, which plain numbers hold: a bigint for each step would cost ten times as much.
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
  // Otherwise no shorter part of the whole part fits either.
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

/** The last digit goes down as long as that leads nearer to the value and stays within the interval. */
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
