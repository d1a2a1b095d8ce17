/**
 * Sine, cosine and arcsine, correctly rounded. Redis uses the C library's functions, which nearly always
 * return the same bits.
 *
 * The series are summed in double-double arithmetic (Dekker, 1971): a value is the unevaluated sum of two
 * doubles, which gives about 106 bits. Only operations that IEEE 754 defines exactly are used, so every
 * replica computes the same result.
 */

type DoubleDouble = readonly [high: number, low: number];

/** Splits a double into two halves of 26 bits, whose products are exact. */
const SPLITTER = 134_217_729;
/** Terms smaller than this, relative to the first term, no longer change the sum. */
const NEGLIGIBLE = 1e-33;

/** Returns the sine of an angle between -pi and pi. */
export function roundedSine(angle: number): number {
  return taylor(angle, 1)[0];
}

/** Returns the cosine of an angle between -pi / 2 and pi / 2. */
export function roundedCosine(angle: number): number {
  return taylor(angle, 0)[0];
}

/**
 * Returns the arcsine of a value in [0, 1). One step of Newton's method corrects the last digits of
 * `estimate`.
 */
export function roundedArcsine(value: number, estimate: number): number {
  const [high, low] = taylor(estimate, 1);
  return estimate + (value - high - low) / Math.sqrt((1 - value) * (1 + value));
}

/** Sums the Taylor series of the cosine (`firstPower` 0) or the sine (`firstPower` 1). */
function taylor(angle: number, firstPower: 0 | 1): DoubleDouble {
  const factor = exactProduct(angle, -angle);
  let term: DoubleDouble = [firstPower === 0 ? 1 : angle, 0];
  let sum = term;
  const smallest = Math.abs(term[0]) * NEGLIGIBLE;
  for (let power = firstPower + 2; Math.abs(term[0]) > smallest; power += 2) {
    term = divide(multiply(term, factor), power * (power - 1));
    sum = add(sum, term);
  }
  return sum;
}

function exactSum(a: number, b: number): DoubleDouble {
  const sum = a + b;
  const fromB = sum - a;
  return [sum, a - (sum - fromB) + (b - fromB)];
}

function exactProduct(a: number, b: number): DoubleDouble {
  const product = a * b;
  const [aHigh, bHigh] = [highHalf(a), highHalf(b)];
  const [aLow, bLow] = [a - aHigh, b - bHigh];
  return [product, aHigh * bHigh - product + aHigh * bLow + aLow * bHigh + aLow * bLow];
}

function highHalf(value: number): number {
  const scaled = value * SPLITTER;
  return scaled - (scaled - value);
}

function add(a: DoubleDouble, b: DoubleDouble): DoubleDouble {
  const [high, low] = exactSum(a[0], b[0]);
  return exactSum(high, low + a[1] + b[1]);
}

function multiply(a: DoubleDouble, b: DoubleDouble): DoubleDouble {
  const [high, low] = exactProduct(a[0], b[0]);
  return exactSum(high, low + a[0] * b[1] + a[1] * b[0]);
}

function divide(a: DoubleDouble, divisor: number): DoubleDouble {
  const quotient = a[0] / divisor;
  const [high, low] = exactProduct(quotient, divisor);
  return exactSum(quotient, (a[0] - high - low + a[1]) / divisor);
}
