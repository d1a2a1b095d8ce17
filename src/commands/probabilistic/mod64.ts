/** Remainders of numbers of 64 bits, which lie in two halves: a double holds a quotient of 53 bits exactly, so it goes in steps of 16 bits. */
const STEP = 65536;

/** `divisor`: up to 2^37. */
export function remainderOf(high: number, low: number, divisor: number): number {
  const first = rest(high >>> 0, divisor);
  const second = rest(first * STEP + (low >>> 16), divisor);
  return rest(second * STEP + (low & 0xffff), divisor);
}

/** As `%`, which for doubles is a call out of JavaScript. */
function rest(value: number, divisor: number): number {
  const left = value - Math.floor(value / divisor) * divisor;
  // The quotient may have been rounded to its next neighbour.
  if (left < 0) return left + divisor;
  return left >= divisor ? left - divisor : left;
}
