/**
 * A natural logarithm that is bit-for-bit identical on every host. Filter sizes and t-digest merges depend on
 * it, so replicas must agree on the result.
 *
 * `Math.log` may differ between V8 versions. This implementation uses only addition, multiplication and
 * division, whose results IEEE 754 defines exactly.
 */

const LN2_HIGH = 0.6931471803691238;
/** The remainder of ln(2). The low bits of `LN2_HIGH` are zero, so that its multiples are exact. */
const LN2_LOW = 1.9082149292705877e-10;
const TERMS = 14;

const view = new DataView(new ArrayBuffer(8));

/** Returns the natural logarithm of `value`, which must be at least 2^-1022. */
export function logarithm(value: number): number {
  view.setFloat64(0, value);
  const high = view.getUint32(0);
  let exponent = (high >>> 20) - 1023;
  view.setUint32(0, (high & 0xfffff) | (1023 << 20));
  let fraction = view.getFloat64(0);
  if (fraction > Math.SQRT2) {
    fraction /= 2;
    exponent++;
  }
  // log(1 + x) = x - x^2 / 2 + s * (x^2 / 2 + 2 * (s^2 / 3 + s^4 / 5 + ...)) with s = x / (2 + x): the
  // largest term is exact.
  const x = fraction - 1;
  const s = x / (2 + x);
  const square = s * s;
  let series = 0;
  for (let term = TERMS; term > 0; term--) series = square * (series + 2 / (2 * term + 1));
  const half = (x * x) / 2;
  return exponent * LN2_HIGH - (half - (s * (half + series) + exponent * LN2_LOW) - x);
}
