/**
 * Recognizes a slot whose log lacks a split or merge that the metadata records. That is the case after an unsafe
 * recovery from a replica that had fallen behind.
 */
import { splittingOrMergingGroups } from '../../cluster/changing-groups.js';
import type { Merge, ReplicaReport, TableInfo } from '../../cluster/topology.js';
import { formatInterval } from '../../slot/model/position.js';
import { intervalOf, slotOfGroup } from '../../slot/model/table-layout.js';
import { PmError } from '../errors.js';
import type { ReplicasView } from '../replicas/quorum.js';

export type RangesView = Pick<ReplicasView, 'leaderOf' | 'replicaOf' | 'nodesWithReplica'>;

/**
 * Returns true if the merged range does not prove the merge, because the target may have missed the split of the two
 * slots instead. Only an unsafe recovery can cause that. The doubt ends once a replica of the source no longer reports
 * that it owns its keys.
 */
export function isMergeInDoubt(
  table: TableInfo,
  { groupId, guestId: sourceId }: Merge,
  view: RangesView,
): boolean {
  return table.groups[slotOfGroup(table, groupId)!]!.recovery !== undefined && mayOwnKeys(sourceId, view);
}

function mayOwnKeys(groupId: number, view: RangesView): boolean {
  return view.nodesWithReplica(groupId).every((nodeId) => view.replicaOf(nodeId, groupId)?.ownsKeys);
}

/**
 * Returns true if the reported range differs from the metadata, and no pending split or merge explains that. A report
 * describes the applied state, so the missing change may still be in the replica's log.
 */
export function reportsOtherRange(
  table: TableInfo,
  slot: number,
  report: ReplicaReport | undefined,
  view: RangesView,
): boolean {
  if (!report?.keysOf || report.keysOf === formatInterval(intervalOf(table, slot))) return false;
  const merge = table.merges?.find(({ groupId }) => groupId === report.groupId);
  return merge ? mayOwnKeys(merge.guestId, view) : !splittingOrMergingGroups(table).has(report.groupId);
}

/**
 * Returns a slot whose voters all have another range than the metadata. Its table must not be split or merged: a split
 * would create overlapping slots, and a merge could not complete.
 */
export function findSlotWithOtherRange(table: TableInfo, view: RangesView): number | undefined {
  const slot = table.groups.findIndex(({ groupId }, at) =>
    view
      .leaderOf(groupId)
      ?.report.configuration?.voters.every(({ nodeId }) =>
        reportsOtherRange(table, at, view.replicaOf(nodeId, groupId), view),
      ),
  );
  return slot < 0 ? undefined : slot;
}

export function requireRecordedRanges(table: TableInfo, view: RangesView): void {
  const slot = findSlotWithOtherRange(table, view);
  if (slot === undefined) return;
  throw new PmError(
    'FAILED_PRECONDITION',
    `the replicas of slot ${slot} of table ${table.name} disagree with the metadata about its key range, so the table cannot be split or merged; restore an earlier backup of it under another name (talus restore --table --as)`,
  );
}
