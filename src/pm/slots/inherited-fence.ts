/**
 * Extends the fence of an unsafe recovery to the new slot of a split that was pending at the time. The abandoned members
 * may have performed that split as well, and their version of the new group has the same id.
 */
import type { GroupInfo, GroupMember, TableInfo } from '../../cluster/topology.js';
import { slotOfGroup } from '../../slot/model/table-layout.js';

/** Returns the new group, fenced if necessary so that only `spared` remain. `table` must still list the split. */
export function withInheritedFence(
  table: TableInfo,
  group: GroupInfo,
  spared: readonly GroupMember[],
): GroupInfo {
  const split = table.cuts?.find(({ sisterId }) => sisterId === group.groupId);
  const fence = split && table.groups[slotOfGroup(table, split.groupId)!]!.recovery?.fence;
  const [survivor] = spared;
  if (fence === undefined || group.groupId >= fence.groupId || survivor === undefined) return group;
  return { ...group, recovery: { survivor, givenUp: [], fence: { ...fence, incarnation: 1, spared } } };
}
