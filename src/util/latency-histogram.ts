/**
 * Latencies told apart in eighths of each power of two, in microseconds: 256 places for all that a command may take.
 */
const BUCKETS_PER_OCTAVE = 8;
const OCTAVES = 32;

export const LATENCY_BUCKETS = OCTAVES * BUCKETS_PER_OCTAVE;

/** Up to 7 microseconds each has a place of its own. */
export function latencyBucket(micros: number): number {
  const value = Math.min(micros, 2 ** 31 - 1);
  if (value < BUCKETS_PER_OCTAVE) return value;
  const octave = 31 - Math.clz32(value);
  return (octave - 2) * BUCKETS_PER_OCTAVE + ((value >> (octave - 3)) & (BUCKETS_PER_OCTAVE - 1));
}

/** The highest latency that belongs to the place. */
export function bucketUpperBound(bucket: number): number {
  if (bucket < BUCKETS_PER_OCTAVE) return bucket;
  const octave = Math.floor(bucket / BUCKETS_PER_OCTAVE) + 2;
  return (BUCKETS_PER_OCTAVE + (bucket % BUCKETS_PER_OCTAVE) + 1) * 2 ** (octave - 3) - 1;
}

/** The latency that `part` percent of `calls` don't exceed; `counts` has one number for each place. */
export function latencyPercentile(counts: ArrayLike<number>, calls: number, percent: number): number {
  let remaining = Math.ceil((calls * percent) / 100);
  for (let bucket = 0; bucket < counts.length; bucket++) {
    remaining -= counts[bucket]!;
    if (remaining <= 0) return bucketUpperBound(bucket);
  }
  return bucketUpperBound(counts.length - 1);
}
