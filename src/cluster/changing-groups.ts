/** Groups of a table whose slots are being split or merged: no other split, merge or balancing of leaders begins for them. */
import type { TableInfo } from './topology.js';

export function changingGroups({ cuts = [], merges = [] }: TableInfo): ReadonlySet<number> {
  return new Set([
    ...cuts.map(({ groupId }) => groupId),
    ...merges.flatMap(({ groupId, guestId }) => [groupId, guestId]),
  ]);
}
