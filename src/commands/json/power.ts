/**
 * Powers of doubles, the same to the last bit on every machine. Math.pow differs between versions of V8, and replicas must agree.
 *
 * The power is exp(exponent * ln(base)), computed with big integers in fixed point and rounded at the end.
 */
const FIXED_POINT_BITS = 256n;
const ONE = 1n << FIXED_POINT_BITS;
/** The result is cut to so many bits first: what is exact, or exactly between two doubles, loses the error of the series. */
const RESULT_BITS = 128;
/** Beyond these powers of two there are no doubles. */
const EXPONENT_MAX = 1100n;
const FRACTION_BITS = 52;
const BIAS = 1023;
const LN2 = fixedPointLog(2n * ONE);

const view = new DataView(new ArrayBuffer(8));

/** Takes finite numbers. NaN: the power is no real number. */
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

/** The power of two at or below a number's magnitude; -1023 for what is less than all normal doubles. */
export function binaryExponent(value: number): number {
  view.setFloat64(0, value);
  return ((view.getUint16(0) >> 4) & 0x7ff) - BIAS;
}

/** A positive number as `whole * 2 ** scale`. */
function decompose(value: number): readonly [mantissa: bigint, scale: bigint] {
  const exponent = binaryExponent(value);
  view.setFloat64(0, value);
  const fraction = BigInt.asUintN(FRACTION_BITS, view.getBigUint64(0));
  const leading = exponent === -BIAS ? 0n : 1n << BigInt(FRACTION_BITS);
  return [leading | fraction, BigInt(Math.max(exponent, 1 - BIAS) - FRACTION_BITS)];
}

/** For 1 to 2: ln x = 2 * (s + s^3 / 3 + s^5 / 5 + ...) with s = (x - 1) / (x + 1). */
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
  // In two steps, because the power of two by itself may be no double.
  return fraction * powerOfTwo(binaryPower / 2n) * powerOfTwo(binaryPower - binaryPower / 2n);
}

function powerOfTwo(exponent: bigint): number {
  return exponent < 0n ? 1 / Number(1n << -exponent) : Number(1n << exponent);
}
