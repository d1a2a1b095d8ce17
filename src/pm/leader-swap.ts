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
const BUSY = 1.25;
/** Below this average, in commands a second and node, no exchange is worth its cost. */
const LOAD_THAT_COUNTS = 500;
/** An exchange must lower the highest load by this part of the average. */
const WORTH = 0.1;
/** Slots of the busiest node that are considered, and slots of other nodes for each of them. */
const CANDIDATES_MAX = 32;

/** Group -> node that should lead it instead, for two groups or none. */
export function loadExchange(groups: readonly LoadedLeadership[]): ReadonlyMap<number, number> {
  const loads = new Map<number, number>();
  for (const { targetNodeIds, leaderNodeId, load } of groups) {
    for (const nodeId of targetNodeIds) loads.set(nodeId, loads.get(nodeId) ?? 0);
    loads.set(leaderNodeId, (loads.get(leaderNodeId) ?? 0) + load);
  }
  const average = [...loads.values()].reduce((sum, load) => sum + load, 0) / Math.max(1, loads.size);
  const [busiest, most] = [...loads].reduce((a, b) => (b[1] > a[1] ? b : a), [0, 0]);
  if (average < LOAD_THAT_COUNTS || most < average * BUSY) return new Map();

  let best: ReadonlyMap<number, number> = new Map();
  let bestMost = most - average * WORTH;
  const own = groups.filter((group) => group.leaderNodeId === busiest && group.targetNodeIds.length > 1);
  for (const given of hottest(own)) {
    for (const taken of coldestFor(given, groups)) {
      const change = given.load - taken.load;
      const after = Math.max(most - change, loads.get(taken.leaderNodeId)! + change);
      if (after >= bestMost) continue;
      bestMost = after;
      best = new Map([
        [given.groupId, taken.leaderNodeId],
        [taken.groupId, given.leaderNodeId],
      ]);
    }
  }
  return best;
}

function hottest(groups: readonly LoadedLeadership[]): readonly LoadedLeadership[] {
  return [...groups].sort((a, b) => b.load - a.load || a.groupId - b.groupId).slice(0, CANDIDATES_MAX);
}

/** The least loaded slots of the same table that could swap leaders with `given`. */
function coldestFor(
  given: LoadedLeadership,
  groups: readonly LoadedLeadership[],
): readonly LoadedLeadership[] {
  return groups
    .filter(
      ({ tableId, leaderNodeId, targetNodeIds }) =>
        tableId === given.tableId &&
        leaderNodeId !== given.leaderNodeId &&
        given.targetNodeIds.includes(leaderNodeId) &&
        targetNodeIds.includes(given.leaderNodeId),
    )
    .sort((a, b) => a.load - b.load || a.groupId - b.groupId)
    .slice(0, CANDIDATES_MAX);
}
