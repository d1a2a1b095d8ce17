/**
 * A log-linear latency histogram of constant size. Each bucket is at most 1/64 of its value wide, so
 * quantiles are accurate to 1.6 %.
 */
const STEPS = 64;
const STEP_BITS = 6;
/** Covers up to 2^36 microseconds, or 19 hours. */
const POWERS = 31;

export class Histogram {
  private readonly counts = new Float64Array(STEPS * (POWERS + 1));
  private total = 0;
  private largestUs = 0;

  add(valueMs: number, times = 1): void {
    const us = Math.max(0, Math.round(valueMs * 1000));
    this.counts[bucketIndex(us)]! += times;
    this.total += times;
    if (us > this.largestUs) this.largestUs = us;
  }

  get count(): number {
    return this.total;
  }

  get maxMs(): number {
    return this.largestUs / 1000;
  }

  /** Returns the quantile for `share`, or NaN if the histogram is empty. */
  quantileMs(share: number): number {
    if (this.total === 0) return Number.NaN;
    let left = Math.max(1, Math.ceil(this.total * share));
    for (const [bucket, count] of this.counts.entries()) {
      left -= count;
      if (left <= 0) return Math.min(bucketUpperBound(bucket), this.largestUs) / 1000;
    }
    return this.maxMs;
  }
}

/** There is one bucket per microsecond below 64, and then 64 buckets per power of two. */
function bucketIndex(us: number): number {
  if (us < STEPS) return us;
  const power = Math.min(POWERS, Math.floor(Math.log2(us)) - STEP_BITS + 1);
  const step = Math.min(STEPS - 1, Math.floor(us / 2 ** (power - 1)) - STEPS);
  return power * STEPS + step;
}

function bucketUpperBound(bucket: number): number {
  const power = Math.floor(bucket / STEPS);
  if (power === 0) return bucket;
  return (STEPS + (bucket % STEPS) + 1) * 2 ** (power - 1) - 1;
}
