/** Computes the progress of an operation that splits or merges slots. */

import { splittingOrMergingGroups } from '../../cluster/changing-groups.js';
import type { TableInfo } from '../../cluster/topology.js';
import type { Operation } from '../operations/operation.js';

/**
 * Returns the number of slots that remain to be created or removed. A `split` or `merge` operation concerns
 * one slot. A `slots` operation brings the table to a requested number of slots, and is not finished while
 * any split or merge is pending.
 */
export function remainingSlotChanges({ kind, groupId, slots }: Operation, table: TableInfo): number {
  if (kind !== 'slots') return splittingOrMergingGroups(table).has(groupId!) ? 1 : 0;
  return Math.max(Math.abs(slots! - table.slots), splittingOrMergingGroups(table).size > 0 ? 1 : 0);
}
