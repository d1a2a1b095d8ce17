/**
 * Numbers of 64 bits for hash functions, as two halves: big integers would make a new object of every step.
 *
 * Halves are 32-bit integers with or without their sign: only their bits count.
 */
export class Word64 {
  constructor(
    public high: number,
    public low: number,
  ) {}

  /** Multiplies by another number; what is beyond 64 bits is lost. */
  multiply(high: number, low: number): this {
    this.high = (mulHigh(this.low, low) + Math.imul(this.high, low) + Math.imul(this.low, high)) | 0;
    this.low = Math.imul(this.low, low);
    return this;
  }

  xor({ high, low }: Word64): this {
    this.high ^= high;
    this.low ^= low;
    return this;
  }

  add(high: number, low: number): this {
    const sum = (this.low >>> 0) + (low >>> 0);
    this.low = sum | 0;
    this.high = (this.high + high + (sum > 0xffffffff ? 1 : 0)) | 0;
    return this;
  }
}

/** The upper 32 bits of a product of two 32-bit numbers, without their signs. */
export function mulHigh(one: number, other: number): number {
  const oneLow = one & 0xffff;
  const oneHigh = one >>> 16;
  const otherLow = other & 0xffff;
  const otherHigh = other >>> 16;
  // Each sum is below 2^32, so nothing is rounded.
  const middle = oneHigh * otherLow + ((oneLow * otherLow) >>> 16);
  const rest = oneLow * otherHigh + (middle & 0xffff);
  return oneHigh * otherHigh + (middle >>> 16) + (rest >>> 16);
}
