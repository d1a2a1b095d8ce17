/** The current time according to the wall clocks of the cluster's machines. A node measures it in node/peers/cluster-clock.ts. */

/**
 * A majority of the machines' clocks has reached `earliestMs`, and a majority has not passed `latestMs`. As long as fewer than half of the clocks are
 * wrong, neither bound is further from the true time than a correct clock on its side.
 */
export interface TimeBounds {
  readonly earliestMs: number;
  readonly latestMs: number;
}

/**
 * - `local`: the cluster has nodes of an older release, which don't report their clocks. A leader goes by its own clock.
 * - `pending`: this node has just started or its clock has jumped, and it is still waiting for the other nodes' clocks.
 * - `unknown`: no majority of the machines answers.
 */
export type ClusterTime = TimeBounds | 'local' | 'pending' | 'unknown';

/** Slot time that is further outside the bounds is stepped. A smaller difference is slewed away. */
export const STEP_THRESHOLD_MS = 2000;

/** Returns the time within the bounds that is closest to `timeMs`. */
export function clampTime(timeMs: number, { earliestMs, latestMs }: TimeBounds): number {
  return Math.max(earliestMs, Math.min(latestMs, timeMs));
}
