/**
 * A mutable 64-bit integer for hash functions, stored as two 32-bit halves. BigInt would allocate an object
 * for every operation.
 *
 * Each half may be signed or unsigned; only its bits matter.
 */
export class Word64 {
  constructor(
    public high: number,
    public low: number,
  ) {}

  /** Multiplies in place, modulo 2^64. */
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

/** Returns the upper 32 bits of the unsigned product of two 32-bit integers. */
function mulHigh(a: number, b: number): number {
  const aLow = a & 0xffff;
  const aHigh = a >>> 16;
  const bLow = b & 0xffff;
  const bHigh = b >>> 16;
  // Each sum is below 2^32, so nothing is rounded.
  const middle = aHigh * bLow + ((aLow * bLow) >>> 16);
  const cross = aLow * bHigh + (middle & 0xffff);
  return aHigh * bHigh + (middle >>> 16) + (cross >>> 16);
}
