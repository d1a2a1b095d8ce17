/**
 * A power function for doubles that is bit-for-bit identical on every host. `Math.pow` differs between V8
 * versions, and replicas must agree on the result.
 *
 * The power is exp(exponent * ln(base)), computed in fixed point with BigInt and rounded at the end.
 */
const FIXED_POINT_BITS = 256n;
const ONE = 1n << FIXED_POINT_BITS;
/**
 * The result is first rounded to this many bits. That removes the error of the series from results that are
 * exact or exactly halfway between two doubles.
 */
const RESULT_BITS = 128;
/** Binary exponents beyond this limit overflow or underflow a double. */
const EXPONENT_MAX = 1100n;
const FRACTION_BITS = 52;
const BIAS = 1023;
const LN2 = fixedPointLog(2n * ONE);

const view = new DataView(new ArrayBuffer(8));

/**
 * Raises `base` to `exponent`, both of which must be finite. Returns NaN if the result is not a real number.
 */
export function power(base: number, exponent: number): number {
  if (exponent === 0) return 1;
  if (base < 0 || Object.is(base, -0)) {
    if (base < 0 && !Number.isInteger(exponent)) return Number.NaN;
    return (Math.abs(exponent % 2) === 1 ? -1 : 1) * power(-base, exponent);
  }
  if (base === 0) return exponent > 0 ? 0 : Number.POSITIVE_INFINITY;
  const [mantissa, scale] = decompose(base);
  const top = BigInt(mantissa.toString(2).length - 1);
  const logarithm = fixedPointLog((mantissa << FIXED_POINT_BITS) >> top) + (scale + top) * LN2;
  const [factor, shift] = decompose(Math.abs(exponent));
  return exponential(((exponent < 0 ? -factor : factor) * logarithm) << shift);
}

/**
 * Returns the binary exponent of a number, that is, floor(log2(|value|)). Returns -1023 for zero and
 * subnormal numbers.
 */
export function binaryExponent(value: number): number {
  view.setFloat64(0, value);
  return ((view.getUint16(0) >> 4) & 0x7ff) - BIAS;
}

/** Decomposes a positive number into `mantissa * 2 ** scale`. */
function decompose(value: number): readonly [mantissa: bigint, scale: bigint] {
  const exponent = binaryExponent(value);
  view.setFloat64(0, value);
  const fraction = BigInt.asUintN(FRACTION_BITS, view.getBigUint64(0));
  const leading = exponent === -BIAS ? 0n : 1n << BigInt(FRACTION_BITS);
  return [leading | fraction, BigInt(Math.max(exponent, 1 - BIAS) - FRACTION_BITS)];
}

/**
 * Returns the natural logarithm of a fixed-point value between 1 and 2: ln x = 2 * (s + s^3 / 3 + s^5 / 5 +
 * ...) with s = (x - 1) / (x + 1).
 */
function fixedPointLog(value: bigint): bigint {
  const s = ((value - ONE) << FIXED_POINT_BITS) / (value + ONE);
  const square = (s * s) >> FIXED_POINT_BITS;
  let sum = 0n;
  for (let term = s, odd = 1n; term > 0n; term = (term * square) >> FIXED_POINT_BITS, odd += 2n)
    sum += term / odd;
  return 2n * sum;
}

function exponential(value: bigint): number {
  const binaryPower = value / LN2;
  if (binaryPower > EXPONENT_MAX) return Number.POSITIVE_INFINITY;
  if (binaryPower < -EXPONENT_MAX) return 0;
  const remainder = value - binaryPower * LN2;
  let sum = 0n;
  for (let term = ONE, n = 1n; term !== 0n; term = (term * remainder) / (n++ << FIXED_POINT_BITS))
    sum += term;
  const dropped = FIXED_POINT_BITS - BigInt(RESULT_BITS);
  const fraction = Number((sum + (1n << (dropped - 1n))) >> dropped) / powerOfTwo(BigInt(RESULT_BITS));
  // Scale in two steps, because the full power of two may be outside the range of a double.
  return fraction * powerOfTwo(binaryPower / 2n) * powerOfTwo(binaryPower - binaryPower / 2n);
}

function powerOfTwo(exponent: bigint): number {
  return exponent < 0n ? 1 / Number(1n << -exponent) : Number(1n << exponent);
}
