/**
 * Picks two slots to exchange their leaders, when all nodes lead equally many slots but one node has much more load. Pure; used by leader-balancer.ts.
 *
 * An exchange leaves the numbers of leaderships as they are, so it never works against leader-balance-plan.ts; and since it briefly interrupts both slots, it is
 * made only if it relieves the busiest node by much. Each call returns one exchange at most.
 */
import type { GroupLeadership } from './leader-balance-plan.js';

export interface LoadedLeadership extends GroupLeadership {
  /** Sustained commands a second (pm/nodes/slot-loads.ts). Bursts don't count: they are over before the slot has a new leader. */
  readonly load: number;
}

/** A node is relieved when its load is this many times the average. */
const OVERLOAD_FACTOR = 1.25;
/** Below this average, in commands a second and node, no exchange is worth its cost. */
const AVERAGE_LOAD_MIN = 500;
/** An exchange must lower the highest load by this part of the average. */
const IMPROVEMENT_MIN = 0.1;
/** Slots of the busiest node that are considered, and slots of other nodes for each of them. */
const CANDIDATES_MAX = 32;

/** Group -> node that should lead it instead, for two groups or none. */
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

/** The least loaded slots of the same table that could swap leaders with `given`. */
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
