/**
 * The bucket layout of latency histograms, in microseconds. Each power of two is divided into eight linear
 * buckets, so 256 buckets cover every possible command latency.
 */
const BUCKETS_PER_OCTAVE = 8;
const OCTAVES = 32;

export const LATENCY_BUCKETS = OCTAVES * BUCKETS_PER_OCTAVE;

/** Returns the bucket index for a latency. Each value up to 7 microseconds has its own bucket. */
export function latencyBucket(micros: number): number {
  const value = Math.min(micros, 2 ** 31 - 1);
  if (value < BUCKETS_PER_OCTAVE) return value;
  const octave = 31 - Math.clz32(value);
  return (octave - 2) * BUCKETS_PER_OCTAVE + ((value >> (octave - 3)) & (BUCKETS_PER_OCTAVE - 1));
}

/** Returns the highest latency that falls into the bucket. */
export function bucketUpperBound(bucket: number): number {
  if (bucket < BUCKETS_PER_OCTAVE) return bucket;
  const octave = Math.floor(bucket / BUCKETS_PER_OCTAVE) + 2;
  return (BUCKETS_PER_OCTAVE + (bucket % BUCKETS_PER_OCTAVE) + 1) * 2 ** (octave - 3) - 1;
}

/**
 * Returns the latency at the given percentile. `counts` has one entry per bucket, and `calls` is the total
 * number of calls.
 */
export function latencyPercentile(counts: ArrayLike<number>, calls: number, percent: number): number {
  let remaining = Math.ceil((calls * percent) / 100);
  for (let bucket = 0; bucket < counts.length; bucket++) {
    remaining -= counts[bucket]!;
    if (remaining <= 0) return bucketUpperBound(bucket);
  }
  return bucketUpperBound(counts.length - 1);
}
