/**
 * Decides whether a metric is growing.
 *
 * A least-squares line is fitted to the second half of the run, which excludes the ramp-up. The metric is
 * flat if the line rises by at most `GROWTH_MAX` of the mean over that half.
 *
 * The fit uses all samples rather than per-minute medians. LevelDB's tables double in steps over one to three
 * minutes until they are compacted, and medians of that pattern gave a false alarm in one run out of six.
 */
export const GROWTH_MAX = 0.1;
const HALF_SECONDS_MIN = 180;
/** Spans several garbage collections. */
const COLLECTION_WINDOW_SECONDS = 300;

export interface Sample {
  readonly atSeconds: number;
  readonly value: number;
}

/** Returns the growth as a fraction of the mean, or NaN if the run is too short. */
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

/**
 * Estimates live memory by replacing each sample with the minimum over a centered window. The amount of
 * uncollected garbage depends on how often V8 collects, so it can hide a leak or look like one.
 */
export function withoutGarbage(samples: readonly Sample[]): Sample[] {
  return samples.map(({ atSeconds: center }) => {
    const window = samples.filter(
      ({ atSeconds }) => Math.abs(atSeconds - center) <= COLLECTION_WINDOW_SECONDS / 2,
    );
    return { atSeconds: center, value: Math.min(...window.map(({ value }) => value)) };
  });
}
