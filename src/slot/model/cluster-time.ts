/**
 * Cluster time: the current time according to the wall clocks of a majority of hosts. Each node estimates it
 * in `node/peers/cluster-clock.ts`.
 *
 * `SlotClock` uses it to correct *slot time*, the time that the leader of a slot (a shard) stamps on log
 * entries and that decides when keys expire. Relying on a majority keeps one host with a wrong clock from
 * expiring keys early or late.
 */

/**
 * A majority of the hosts' clocks have reached `earliestMs`, and a majority have not passed `latestMs`. As
 * long as fewer than half of the clocks are wrong, neither bound is further from the true time than a correct
 * clock on the same side.
 */
export interface TimeBounds {
  readonly earliestMs: number;
  readonly latestMs: number;
}

/**
 * Either bounds on the current time, or the reason why there are none:
 *
 * - `local`: this node does not know the other nodes yet, so it uses its own clock.
 * - `pending`: this node has just started or its clock has jumped, and it is still waiting for clock reports
 *   from the other nodes.
 * - `unknown`: a majority of the hosts cannot be reached.
 */
export type ClusterTime = TimeBounds | 'local' | 'pending' | 'unknown';

/**
 * Slot time is stepped (set at once) if it is further than this outside the bounds. Smaller differences are
 * slewed (corrected gradually).
 */
export const STEP_THRESHOLD_MS = 2000;

/** Returns the time within the bounds that is closest to `timeMs`. */
export function clampTime(timeMs: number, { earliestMs, latestMs }: TimeBounds): number {
  return Math.max(earliestMs, Math.min(latestMs, timeMs));
}
