/**
 * Load-based leader balancing. When all nodes lead the same number of slots but one node has much more load,
 * this picks two slots whose leaders should trade places. `pm/home-nodes.ts` calls it.
 *
 * A swap does not change any node's leader count, so it never conflicts with `pm/leader-balance-plan.ts`.
 * Because a swap briefly interrupts both slots, it is proposed only if it significantly relieves the busiest
 * node. Each call returns at most one swap.
 */
import type { GroupLeadership } from './leader-balance-plan.js';

export interface LoadedLeadership extends GroupLeadership {
  /**
   * The sustained load in commands per second (`pm/nodes/slot-loads.ts`). Bursts are ignored, because they
   * end before the slot has a new leader.
   */
  readonly load: number;
}

/** A node is overloaded when its load is this multiple of the average. */
const OVERLOAD_FACTOR = 1.25;
/** Below this average load, in commands per second per node, no swap is worth its cost. */
const AVERAGE_LOAD_MIN = 500;
/** A swap must lower the highest node load by this fraction of the average. */
const IMPROVEMENT_MIN = 0.1;
/**
 * The number of slots considered on the busiest node, and the number of swap partners considered for each of
 * them.
 */
const CANDIDATES_MAX = 32;

/** Returns a map from group id to new leader node. The map has either two entries or none. */
export function planLeaderSwap(groups: readonly LoadedLeadership[]): ReadonlyMap<number, number> {
  const loads = new Map<number, number>();
  for (const { targetNodeIds, leaderNodeId, load } of groups) {
    for (const nodeId of targetNodeIds) loads.set(nodeId, loads.get(nodeId) ?? 0);
    loads.set(leaderNodeId, (loads.get(leaderNodeId) ?? 0) + load);
  }
  const average = [...loads.values()].reduce((sum, load) => sum + load, 0) / Math.max(1, loads.size);
  const [busiest, peakLoad] = [...loads].reduce((a, b) => (b[1] > a[1] ? b : a), [0, 0]);
  if (average < AVERAGE_LOAD_MIN || peakLoad < average * OVERLOAD_FACTOR) return new Map();

  let best: ReadonlyMap<number, number> = new Map();
  let bestPeakLoad = peakLoad - average * IMPROVEMENT_MIN;
  const movable = groups.filter((group) => group.leaderNodeId === busiest && group.targetNodeIds.length > 1);
  for (const hot of hottest(movable)) {
    for (const cold of swapCandidates(hot, groups)) {
      const change = hot.load - cold.load;
      const peakAfterSwap = Math.max(peakLoad - change, loads.get(cold.leaderNodeId)! + change);
      if (peakAfterSwap >= bestPeakLoad) continue;
      bestPeakLoad = peakAfterSwap;
      best = new Map([
        [hot.groupId, cold.leaderNodeId],
        [cold.groupId, hot.leaderNodeId],
      ]);
    }
  }
  return best;
}

function hottest(groups: readonly LoadedLeadership[]): readonly LoadedLeadership[] {
  return [...groups].sort((a, b) => b.load - a.load || a.groupId - b.groupId).slice(0, CANDIDATES_MAX);
}

/** Returns the least loaded slots of the same table that could swap leaders with `hot`. */
function swapCandidates(
  hot: LoadedLeadership,
  groups: readonly LoadedLeadership[],
): readonly LoadedLeadership[] {
  return groups
    .filter(
      ({ tableId, leaderNodeId, targetNodeIds }) =>
        tableId === hot.tableId &&
        leaderNodeId !== hot.leaderNodeId &&
        hot.targetNodeIds.includes(leaderNodeId) &&
        targetNodeIds.includes(hot.leaderNodeId),
    )
    .sort((a, b) => a.load - b.load || a.groupId - b.groupId)
    .slice(0, CANDIDATES_MAX);
}
