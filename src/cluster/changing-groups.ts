/** Groups of a table whose slots are being split or merged: no other split, merge or balancing of leaders begins for them. */
import type { TableInfo } from './topology.js';

export function splittingOrMergingGroups({ cuts: splits = [], merges = [] }: TableInfo): ReadonlySet<number> {
  return new Set([
    ...splits.map(({ groupId }) => groupId),
    ...merges.flatMap(({ groupId, guestId: sourceId }) => [groupId, sourceId]),
  ]);
}
