/**
 * Up-replication: the planner that adds missing replicas to slots as soon as there are machines for them.
 * Slots are under-replicated if their table was created with too few machines
 * (`pm/replicas/replica-count.ts`), or if they were recovered from a single replica
 * (`pm/replicas/unsafe-recovery.ts`).
 */

import { splittingOrMergingGroups } from '../../cluster/changing-groups.js';
import { desiredNodeIds } from '../../cluster/group-members.js';
import type { TableInfo } from '../../cluster/topology.js';
import { invariant } from '../../util/assert.js';
import { acceptsReplicas, allGroups, type Change, type State } from '../model.js';
import type { Planner } from '../planner-loop.js';
import { countMachines, replicasByNode } from '../replica-placement.js';
import { withMembers } from '../tables.js';
import { quorumStatus, type ReplicasView } from './quorum.js';
import { feasibleReplicaCount, replicaCountFields, targetReplicaCount } from './replica-count.js';
import { planResize } from './resize.js';

export function upReplicationPlanner(view: ReplicasView): Planner {
  return {
    failureMessage: 'cannot add missing replicas yet; will retry',
    isUrgent: false,
    next(state) {
      const change = planUpReplication(state, view);
      const name = change?.putTable?.name;
      return change && { change, successLog: ['adding replicas to an under-replicated table', { name }] };
    },
  };
}

/**
 * Returns the change that adds replicas to the first table whose slots can have more, or undefined if there
 * is no such table.
 */
export function planUpReplication(state: State, view: ReplicasView): Change | undefined {
  const machines = countMachines(state.nodes.filter((node) => acceptsReplicas(node, view)));
  for (const table of state.tables) {
    const replicaCount = feasibleReplicaCount(targetReplicaCount(table), machines);
    // Slots keep their members while a split or merge is in progress in their table.
    const putTable =
      splittingOrMergingGroups(table).size > 0
        ? undefined
        : withAddedReplicas(state, table, replicaCount, view);
    if (putTable !== undefined) return { putTable };
  }
  return undefined;
}

/**
 * Returns the table with additional desired members, or undefined if none can be added. Skips slots without a
 * leader or a quorum, which cannot change their membership.
 */
function withAddedReplicas(
  state: State,
  table: TableInfo,
  replicaCount: number,
  view: ReplicasView,
): TableInfo | undefined {
  const underReplicated = table.groups.filter(
    (group) =>
      desiredNodeIds(group).length < replicaCount &&
      view.leaderOf(group.groupId) !== undefined &&
      quorumStatus(group, view).hasMajority,
  );
  if (underReplicated.length === 0) return undefined;
  const indexByGroup = new Map(underReplicated.map((group, at) => [group, at]));
  const replicasPerNode = replicasByNode(allGroups(state).filter((group) => !indexByGroup.has(group)));
  const sets = planResize({
    nodes: state.nodes.map((node) => ({
      ...node,
      alive: acceptsReplicas(node, view),
      replicas: replicasPerNode.get(node.nodeId) ?? 0,
    })),
    sets: underReplicated.map((group) => ({ nodeIds: desiredNodeIds(group), nonVoters: [] })),
    replicas: replicaCount,
  });
  const groups = table.groups.map((group) => {
    const set = sets[indexByGroup.get(group) ?? -1];
    if (set === undefined) return group;
    const keepsAll = desiredNodeIds(group).every((nodeId) => set.includes(nodeId));
    invariant(keepsAll, 'up-replication must not remove a member', { groupId: group.groupId, set });
    return withMembers(group, set);
  });
  const minReplicas = groups.reduce(
    (min, group) => Math.min(min, desiredNodeIds(group).length),
    replicaCount,
  );
  // The table records the replica count that all of its slots have reached, and the count that was requested.
  const { replicasWanted: _before, ...rest } = table;
  return {
    ...rest,
    ...replicaCountFields(targetReplicaCount(table), Math.max(table.replicas, minReplicas)),
    groups,
  };
}
