/**
 * Chooses the replicas whose key ranges `talus pm recover` may trust (`pm/slots/recovered-layout.ts`).
 *
 * A node that was down may still have replicas that were removed, merged away, or abandoned by an unsafe
 * recovery. Their logs can contain splits and merges that the rest of the group has undone or never had.
 */

import { desiredMembers, hasMember, isAbandoned } from '../../cluster/group-members.js';
import type { ReplicaRange } from '../../cluster/replica-range.js';
import type { Topology } from '../../cluster/topology.js';
import { isSameInterval } from '../../slot/model/position.js';
import { newestGroupIdOf } from '../../slot/model/table-layout.js';
import { maxOf } from '../../util/lists.js';

/** The replicas of each node that has reported them, by node id. */
export type RangesByNode = ReadonlyMap<number, readonly ReplicaRange[]>;

export interface ChosenReplica extends ReplicaRange {
  /** False if no desired member reports this range, so that it may come from a replica that was removed long ago. */
  readonly isDesired: boolean;
  /** True if the group has too few replicas for an election, and a node that has responded must create another. */
  readonly needsVoter: boolean;
}

/** The most advanced replica of each of a table's groups, by group id. */
export type TableReplicas = ReadonlyMap<number, ChosenReplica>;

export function chooseReplicas(topology: Topology, ranges: RangesByNode): ReadonlyMap<number, TableReplicas> {
  const byTable = new Map<number, Map<number, ChosenReplica>>();
  // The source of a merge is emptied without a log entry of its own.
  const progress = ({ isMergedAway, appliedIndex }: ReplicaRange): number =>
    isMergedAway ? Number.MAX_SAFE_INTEGER : appliedIndex;
  for (const replica of usableReplicas(topology, ranges).sort((a, b) => progress(b) - progress(a))) {
    const replicas = byTable.getOrInsertComputed(replica.tableId, () => new Map<number, ChosenReplica>());
    const ahead = replicas.get(replica.groupId);
    if (ahead === undefined) replicas.set(replica.groupId, replica);
    // A replica that has applied less may still have a longer log, and therefore a pending change.
    else if (replica.isDesired && isSameInterval(ahead.range, replica.range))
      replicas.set(replica.groupId, { ...replica, ...ahead, isDesired: true });
  }
  return byTable;
}

/** Returns the replicas of the topology's groups that were not abandoned, and those that later splits have created. */
function usableReplicas(topology: Topology, ranges: RangesByNode): ChosenReplica[] {
  const { tables } = topology;
  const groupsById = new Map(tables.flatMap(({ groups }) => groups).map((group) => [group.groupId, group]));
  const plannedIds = new Set(tables.flatMap(({ cuts = [] }) => cuts).map(({ sisterId }) => sisterId));
  const firstNewId = firstUnusedGroupId(topology);
  const groupIdsByNode = new Map(
    [...ranges].map(([nodeId, replicas]) => [nodeId, new Set(replicas.map(({ groupId }) => groupId))]),
  );
  const needsVoter = ({ groupId, voters }: ReplicaRange): boolean => {
    const hasReplica = voters.map(({ nodeId }) => groupIdsByNode.get(nodeId)?.has(groupId));
    return hasReplica.includes(false) && 2 * hasReplica.filter(Boolean).length <= voters.length;
  };
  return [...ranges].flatMap(([nodeId, replicas]) =>
    replicas.flatMap((replica): ChosenReplica[] => {
      const { groupId, incarnation } = replica;
      const group = groupsById.get(groupId);
      if (group === undefined) {
        const isNew = groupId >= firstNewId || plannedIds.has(groupId);
        return isNew ? [{ ...replica, isDesired: true, needsVoter: needsVoter(replica) }] : [];
      }
      if (isAbandoned(group.recovery, { nodeId, incarnation })) return [];
      return [
        {
          ...replica,
          isDesired: hasMember(desiredMembers(group), { nodeId, incarnation }),
          needsVoter: false,
        },
      ];
    }),
  );
}

export function firstUnusedGroupId({ tables, nextGroupId = 1 }: Topology): number {
  return Math.max(nextGroupId, maxOf(tables.map(newestGroupIdOf), 0) + 1);
}
