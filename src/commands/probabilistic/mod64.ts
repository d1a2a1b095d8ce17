/** Remainders of numbers of 64 bits, which lie in two halves: a double holds a quotient of 53 bits exactly, so it goes in steps of 16 bits. */
const STEP = 65536;

/** `divisor`: up to 2^37. */
export function mod64(high: number, low: number, divisor: number): number {
  const first = mod(high >>> 0, divisor);
  const second = mod(first * STEP + (low >>> 16), divisor);
  return mod(second * STEP + (low & 0xffff), divisor);
}

/** As `%`, which for doubles is a call out of JavaScript. */
function mod(value: number, divisor: number): number {
  const remainder = value - Math.floor(value / divisor) * divisor;
  // The quotient may have been rounded to its next neighbour.
  if (remainder < 0) return remainder + divisor;
  return remainder >= divisor ? remainder - divisor : remainder;
}
