/**
 * Flat, or not: the rule by which a series of samples is judged.
 *
 * A straight line through all samples of the run's last half (what it takes to get going left out), and how much that line rises over
 * the half, as a share of the mean. Flat is what rises by no more than FLAT_SHARE_MAX; falling is no fault.
 *
 * All samples, and not the median of each minute: LevelDB's tables double within one to three minutes until they are merged, in steps,
 * and a median is one step or the next. Chance alone made of them a rise beyond a tenth in one run of six; a mean hardly moves.
 */
export const GROWTH_MAX = 0.1;
const HALF_SECONDS_MIN = 180;

export interface Sample {
  readonly atSeconds: number;
  readonly value: number;
}

/** The rise as a share of the mean; NaN where the half is too short for a line. */
export function relativeGrowth(samples: readonly Sample[]): number {
  const endSeconds = samples.at(-1)?.atSeconds ?? 0;
  const half = samples.filter(({ atSeconds }) => atSeconds >= endSeconds / 2);
  const lengthSeconds = endSeconds - (half[0]?.atSeconds ?? 0);
  if (lengthSeconds < HALF_SECONDS_MIN) return Number.NaN;
  const mean = (of: (sample: Sample) => number): number =>
    half.reduce((sum, sample) => sum + of(sample), 0) / half.length;
  const [x, y] = [mean(({ atSeconds }) => atSeconds), mean(({ value }) => value)];
  const slope =
    mean(({ atSeconds, value }) => (atSeconds - x) * (value - y)) /
    mean(({ atSeconds }) => (atSeconds - x) ** 2);
  return y === 0 ? 0 : (slope * lengthSeconds) / y;
}
