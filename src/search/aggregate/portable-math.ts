/**
 * The mathematical functions of expressions, with results that are bit-for-bit identical on every host. Replicas must
 * agree on the result of an index's FILTER, but ECMAScript leaves the precision of these functions to the engine.
 *
 * `exp`, `log` and `log2` follow the algorithms of fdlibm, using only operations that IEEE 754 defines exactly. Node.js
 * 20 to 26 on x86-64 compute the same results, on which existing indexes depend, so the operations must keep their order.
 */
import { binaryExponent, power } from '../../commands/json/power.js';

const LN2_HIGH = 0.6931471803691238;
const LN2_LOW = 1.9082149292705877e-10;
const INVERSE_LN2_HIGH = 1.4426950407214463;
const INVERSE_LN2_LOW = 1.6751713164886512e-10;
const EXP_ARGUMENT_MAX = 709.782712893384;
const EXP_ARGUMENT_MIN = -745.1332191019411;
const EXP_COEFFICIENTS = [
  0.16666666666666602, -0.0027777777777015593, 6.613756321437934e-5, -1.6533902205465252e-6,
  4.1381367970572385e-8,
];
const LOG_ODD_COEFFICIENTS = [
  0.6666666666666735, 0.2857142874366239, 0.1818357216161805, 0.14798198605116586,
];
const LOG_EVEN_COEFFICIENTS = [0.3999999999940942, 0.22222198432149784, 0.15313837699209373];

const view = new DataView(new ArrayBuffer(8));

/** Like `**`. It is slow, except for squares. */
export function pow(base: number, exponent: number): number {
  if (exponent === 2) return base * base;
  // ECMAScript defines the results for infinities and NaN exactly.
  return Number.isFinite(base) && Number.isFinite(exponent) ? power(base, exponent) : base ** exponent;
}

export function exp(value: number): number {
  if (Number.isNaN(value)) return value;
  if (value > EXP_ARGUMENT_MAX) return Number.POSITIVE_INFINITY;
  if (value < EXP_ARGUMENT_MIN) return 0;
  if (value === 1) return Math.E;
  const magnitude = highWord(Math.abs(value));
  if (magnitude < 0x3e300000) return 1 + value;
  // The argument is reduced to x = value - k ln 2, which is at most (ln 2) / 2.
  const sign = Math.sign(value);
  const nearest = magnitude < 0x3ff0a2b2 ? sign : Math.trunc(Math.LOG2E * value + sign / 2);
  const k = magnitude > 0x3fd62e42 ? nearest : 0;
  const [high, low] = [value - k * LN2_HIGH, k * LN2_LOW];
  const x = high - low;
  const c = x - x * x * polynomial(EXP_COEFFICIENTS, x * x);
  if (k === 0) return 1 - ((x * c) / (c - 2) - x);
  // Scale in two steps, because 2^k may be outside the range of a double.
  return (1 - (low - (x * c) / (2 - c) - high)) * powerOfTwo(k >> 1) * powerOfTwo(k - (k >> 1));
}

export function log(value: number): number {
  if (!(value > 0 && Number.isFinite(value))) return logOfSpecialValue(value);
  const { k, f, fractionBits } = reduce(value);
  const [high, low] = [k * LN2_HIGH, k * LN2_LOW];
  if (((fractionBits + 2) & 0xfffff) < 3) return high - (f * f * (0.5 - (1 / 3) * f) - low - f);
  const [s, half] = [f / (2 + f), 0.5 * f * f];
  return fractionBits >= 0x6147a && fractionBits <= 0x6b851
    ? high - (half - (s * (half + logSeries(s)) + low) - f)
    : high - (s * (f - logSeries(s)) - low - f);
}

export function log2(value: number): number {
  if (!(value > 0 && Number.isFinite(value))) return logOfSpecialValue(value);
  const { k, f } = reduce(value);
  const [s, half] = [f / (2 + f), 0.5 * f * f];
  view.setFloat64(0, f - half);
  view.setUint32(4, 0);
  const high = view.getFloat64(0);
  const low = f - high - half + s * (half + logSeries(s));
  const scaled = high * INVERSE_LN2_HIGH;
  const sum = k + scaled;
  return (low + high) * INVERSE_LN2_LOW + low * INVERSE_LN2_HIGH + (k - sum + scaled) + sum;
}

function logOfSpecialValue(value: number): number {
  if (value === 0) return Number.NEGATIVE_INFINITY;
  return value > 0 ? value : Number.NaN;
}

/** Writes a positive number as 2^k (1 + f), with 1 + f between the square roots of 1/2 and 2. */
function reduce(value: number): { readonly k: number; readonly f: number; readonly fractionBits: number } {
  const shift = binaryExponent(value) < -1022 ? 54 : 0;
  const normal = value * powerOfTwo(shift);
  const fractionBits = highWord(normal) & 0xfffff;
  const carry = fractionBits >= 0x6a09c ? 1 : 0;
  const exponent = binaryExponent(normal);
  return { k: exponent + carry - shift, f: normal / powerOfTwo(exponent) / (1 + carry) - 1, fractionBits };
}

function logSeries(s: number): number {
  const square = s * s;
  const fourth = square * square;
  return (
    square * polynomial(LOG_ODD_COEFFICIENTS, fourth) + fourth * polynomial(LOG_EVEN_COEFFICIENTS, fourth)
  );
}

function polynomial(coefficients: readonly number[], x: number): number {
  return coefficients.reduceRight((sum, coefficient) => coefficient + x * sum);
}

function highWord(value: number): number {
  view.setFloat64(0, value);
  return view.getUint32(0);
}

/** The exponent must be between -1022 and 1023. */
function powerOfTwo(exponent: number): number {
  view.setUint32(0, (exponent + 1023) << 20);
  view.setUint32(4, 0);
  return view.getFloat64(0);
}
