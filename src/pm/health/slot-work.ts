/**
 * Lists the unfinished work on slots, whether requested or automatic: splits, merges, membership changes and
 * rebuilds of corrupt replicas. `pm/health/stalled-operations.ts` uses the list to detect stalls. It is
 * derived from the metadata and the nodes' reports, so it also includes work that no node has started.
 */
import { desiredMembers, hasMember, matchesDesiredMembers } from '../../cluster/group-members.js';
import type { GroupInfo, TableInfo } from '../../cluster/topology.js';
import { maxOf } from '../../util/lists.js';
import type { State } from '../model.js';
import type { ReplicasView } from '../replicas/quorum.js';

export interface SlotWork {
  readonly kind: 'split' | 'merge' | 'membership change' | 'rebuild';
  readonly table: TableInfo;
  readonly slot: number;
  /** The slot's Raft group, or both groups of a merge. */
  readonly groupIds: readonly number[];
  /**
   * An opaque value that changes with each completed step. Undefined while the group has no leader to report
   * it.
   */
  readonly stage: string | undefined;
  /** The number of log entries that the new members are still missing. */
  readonly backlog: number;
  /** The nodes that send and receive snapshots for this work. */
  readonly nodeIds: readonly number[];
}

/**
 * Returns the unfinished work of all slots. `table.cuts` lists the pending splits, in which `sisterId` is the
 * Raft group of the new right-hand side. In a merge, `guestId` is the group that is absorbed.
 */
export function unfinishedWork({ tables }: State, view: ReplicasView): readonly SlotWork[] {
  return tables.flatMap((table) => {
    const splits = new Map(table.cuts?.map((split) => [split.groupId, split]));
    const merges = new Map(table.merges?.map((merge) => [merge.groupId, merge]));
    return table.groups.flatMap((group, slot) => {
      const { groupId } = group;
      const [split, merge, members] = [splits.get(groupId), merges.get(groupId), membershipWork(group, view)];
      if (split === undefined && merge === undefined && members === undefined) return [];
      const base = { table, slot, groupIds: [groupId], backlog: 0, nodeIds: [] };
      const work: SlotWork[] = members === undefined ? [] : [{ ...base, ...members }];
      if (split !== undefined) work.push({ ...base, kind: 'split', stage: `${split.sisterId}` });
      if (merge !== undefined)
        work.push({ ...base, kind: 'merge', groupIds: [groupId, merge.guestId], stage: `${merge.guestId}` });
      return work;
    });
  });
}

/**
 * Returns the work that remains until the group has the members that the placement manager assigned to it and
 * none of them is corrupt, or undefined if there is none. A group without a leader gets an entry without a
 * `stage`, because its progress is unknown.
 */
function membershipWork(
  group: GroupInfo,
  view: ReplicasView,
): Pick<SlotWork, 'kind' | 'stage' | 'backlog' | 'nodeIds'> | undefined {
  const { groupId } = group;
  const desired = desiredMembers(group);
  const isCorrupt = desired.some(({ nodeId }) => view.getCorruption(nodeId, groupId) && view.isAlive(nodeId));
  const kind = isCorrupt ? 'rebuild' : 'membership change';
  const leader = view.leaderOf(groupId);
  const configuration = leader?.report.configuration;
  if (leader === undefined || configuration === undefined)
    return { kind, stage: undefined, backlog: 0, nodeIds: [] };
  if (!isCorrupt && matchesDesiredMembers(group, configuration)) return undefined;
  const joining = desired.filter((member) => !hasMember(configuration.voters, member));
  const backlogs = joining.map(
    ({ nodeId }) => leader.report.commitIndex - (view.replicaOf(nodeId, groupId)?.lastIndex ?? 0),
  );
  return {
    kind,
    stage: JSON.stringify([desired, configuration]),
    backlog: maxOf(backlogs, 0),
    nodeIds: joining.length === 0 ? [] : [leader.nodeId, ...joining.map(({ nodeId }) => nodeId)],
  };
}
