/**
 * Returns the ids of the table's Raft groups that are being split or merged. No other split, merge or leader
 * balancing may start for these groups. `cuts` lists the pending splits. A merge involves two groups: the one
 * that remains (`groupId`) and the one that it absorbs (`guestId`).
 */
import type { TableInfo } from './topology.js';

export function splittingOrMergingGroups({ cuts: splits = [], merges = [] }: TableInfo): ReadonlySet<number> {
  return new Set([
    ...splits.map(({ groupId }) => groupId),
    ...merges.flatMap(({ groupId, guestId: sourceId }) => [groupId, sourceId]),
  ]);
}
