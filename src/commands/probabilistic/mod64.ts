/**
 * Computes the remainder of a 64-bit integer that is given as two 32-bit halves. A double holds only 53 bits
 * exactly, so the division proceeds in steps of 16 bits.
 */
const STEP = 65536;

/** Returns the 64-bit integer modulo `divisor`, which must be at most 2^37. */
export function mod64(high: number, low: number, divisor: number): number {
  const first = mod(high >>> 0, divisor);
  const second = mod(first * STEP + (low >>> 16), divisor);
  return mod(second * STEP + (low & 0xffff), divisor);
}

/** Equivalent to `%`, but faster, because `%` on doubles calls out of JavaScript. */
function mod(value: number, divisor: number): number {
  const remainder = value - Math.floor(value / divisor) * divisor;
  // The quotient may be off by one because of rounding.
  if (remainder < 0) return remainder + divisor;
  return remainder >= divisor ? remainder - divisor : remainder;
}
