/** Groups of a table whose slots are being split or merged: nothing else is begun with them. */
import type { TableInfo } from './topology.js';

export function changingGroups({ cuts = [], merges = [] }: TableInfo): ReadonlySet<number> {
  return new Set([
    ...cuts.map(({ groupId }) => groupId),
    ...merges.flatMap(({ groupId, guestId }) => [groupId, guestId]),
  ]);
}
