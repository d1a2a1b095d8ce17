/**
 * Latencies told apart in eighths of each power of two, in microseconds: 256 places for all that a command may take.
 */
const STEPS = 8;
const OCTAVES = 32;

export const LATENCY_PLACES = OCTAVES * STEPS;

/** Up to 7 microseconds each has a place of its own. */
export function placeOf(micros: number): number {
  const value = Math.min(micros, 2 ** 31 - 1);
  if (value < STEPS) return value;
  const octave = 31 - Math.clz32(value);
  return (octave - 2) * STEPS + ((value >> (octave - 3)) & (STEPS - 1));
}

/** The highest latency that belongs to the place. */
export function latencyAt(place: number): number {
  if (place < STEPS) return place;
  const octave = Math.floor(place / STEPS) + 2;
  return (STEPS + (place % STEPS) + 1) * 2 ** (octave - 3) - 1;
}

/** The latency that `part` percent of `calls` don't exceed; `counts` has one number for each place. */
export function percentileOf(counts: ArrayLike<number>, calls: number, part: number): number {
  let left = Math.ceil((calls * part) / 100);
  for (let place = 0; place < counts.length; place++) {
    left -= counts[place]!;
    if (left <= 0) return latencyAt(place);
  }
  return latencyAt(counts.length - 1);
}
