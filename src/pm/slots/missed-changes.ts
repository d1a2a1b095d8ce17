/**
 * Recognizes a slot whose log lacks a split or merge that the metadata records. That is the case after an unsafe
 * recovery from a replica that had fallen behind.
 */
import { splittingOrMergingGroups } from '../../cluster/changing-groups.js';
import type { ReplicaReport, TableInfo } from '../../cluster/topology.js';
import { formatInterval } from '../../slot/model/position.js';
import { intervalOf } from '../../slot/model/table-layout.js';
import { PmError } from '../errors.js';
import type { ReplicasView } from '../replicas/quorum.js';

/**
 * Returns true if the reported range differs from the metadata, and no pending split or merge explains that. A report
 * describes the applied state, so the missing change may still be in the replica's log.
 */
export function reportsOtherRange(
  table: TableInfo,
  slot: number,
  report: ReplicaReport | undefined,
): boolean {
  if (!report?.keysOf || report.keysOf === formatInterval(intervalOf(table, slot))) return false;
  return !splittingOrMergingGroups(table).has(report.groupId);
}

/**
 * Throws if all voters of one of the table's slots have another range than the metadata. A split would then create
 * overlapping slots. A merge would seem to be complete at once, and its source would be discarded.
 */
export function requireRecordedRanges(table: TableInfo, view: ReplicasView): void {
  const slot = table.groups.findIndex(({ groupId }, at) =>
    view
      .leaderOf(groupId)
      ?.report.configuration?.voters.every(({ nodeId }) =>
        reportsOtherRange(table, at, view.replicaOf(nodeId, groupId)),
      ),
  );
  if (slot < 0) return;
  throw new PmError(
    'FAILED_PRECONDITION',
    `the replicas of slot ${slot} of table ${table.name} disagree with the metadata about its key range, so the table cannot be split or merged; restore an earlier backup of it under another name (talus restore --table --as)`,
  );
}
