/**
 * Lists the unfinished work on slots, requested or automatic: splits, merges, membership changes and rebuilds of damaged replicas. It is derived
 * from the metadata and the nodes' reports, so it also covers work that no node has picked up.
 */
import { desiredMembers, hasMember, isAsDesired } from '../../cluster/group-members.js';
import type { GroupInfo, TableInfo } from '../../cluster/topology.js';
import { maxOf } from '../../util/lists.js';
import type { State } from '../model.js';
import type { CopiesView } from '../replicas/quorum.js';

export interface SlotWork {
  readonly kind: 'split' | 'merge' | 'membership change' | 'rebuild';
  readonly table: TableInfo;
  readonly slot: number;
  /** The slot's group; for a merge, both groups. */
  readonly groupIds: readonly number[];
  /** Changes with each completed step. Undefined while the group has no leader to report it. */
  readonly stage: string | undefined;
  /** Log entries that the new members still lack. */
  readonly backlog: number;
  /** The nodes that send and receive snapshots for this work. */
  readonly nodeIds: readonly number[];
}

export function unfinishedWork({ tables }: State, view: CopiesView): readonly SlotWork[] {
  return tables.flatMap((table) => {
    const cuts = new Map(table.cuts?.map((cut) => [cut.groupId, cut]));
    const merges = new Map(table.merges?.map((merge) => [merge.groupId, merge]));
    return table.groups.flatMap((group, slot) => {
      const { groupId } = group;
      const [cut, merge, members] = [cuts.get(groupId), merges.get(groupId), memberWork(group, view)];
      if (cut === undefined && merge === undefined && members === undefined) return [];
      const base = { table, slot, groupIds: [groupId], backlog: 0, nodeIds: [] };
      const work: SlotWork[] = members === undefined ? [] : [{ ...base, ...members }];
      if (cut !== undefined) work.push({ ...base, kind: 'split', stage: `${cut.sisterId}` });
      if (merge !== undefined)
        work.push({ ...base, kind: 'merge', groupIds: [groupId, merge.guestId], stage: `${merge.guestId}` });
      return work;
    });
  });
}

function memberWork(
  group: GroupInfo,
  view: CopiesView,
): Pick<SlotWork, 'kind' | 'stage' | 'backlog' | 'nodeIds'> | undefined {
  const { groupId } = group;
  const desired = desiredMembers(group);
  const isDamaged = desired.some(({ nodeId }) => view.damageOf(nodeId, groupId) && view.isAlive(nodeId));
  const kind = isDamaged ? 'rebuild' : 'membership change';
  const leader = view.leaderOf(groupId);
  const configuration = leader?.report.configuration;
  if (leader === undefined || configuration === undefined)
    return { kind, stage: undefined, backlog: 0, nodeIds: [] };
  if (!isDamaged && isAsDesired(group, configuration)) return undefined;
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
