/**
 * Computes the metadata changes that decommission a node. First its replicas are reassigned to other nodes,
 * and then its record is replaced with a tombstone.
 *
 * The placement manager (PM) changes only the desired members. As in any membership change, each group's
 * leader adds the new member, waits for it to catch up, and removes the old one. A group that has lost quorum
 * cannot do that, so such a request is rejected (`pm/replicas/quorum.ts`).
 */

import { desiredNodeIds } from '../../cluster/group-members.js';
import { isManagerTable, userTables } from '../../cluster/manager-table.js';
import type { GroupInfo, NodeInfo, TableInfo } from '../../cluster/topology.js';
import { invariant } from '../../util/assert.js';
import { plural } from '../../util/plural.js';
import { PmError } from '../errors.js';
import { acceptsReplicas, allGroups, type Change, type State } from '../model.js';
import { countMachines, replicasByNode, sharesMachineWithAny } from '../replica-placement.js';
import { planMetadataDownReplication } from '../replicas/metadata-replicas.js';
import { type ReplicasView, rejectIfQuorumLost, survivingReplicas } from '../replicas/quorum.js';
import { planResize } from '../replicas/resize.js';
import { withMembers } from '../tables.js';

/** The state of nodes, replicas and load according to the nodes' reports. */
export interface NodesView extends ReplicasView {
  /** Returns the node's process id, or 0 if the node has not reported to this PM. */
  pidOf(nodeId: number): number;
  /** Returns a slot's load in commands per second, averaged over several minutes. */
  loadOf(groupId: number): number;
}

/** The maximum number of slots that an error message lists. */
const LISTED_SLOTS_MAX = 8;
const LISTED_TABLES_MAX = 3;

/**
 * Returns whether the group may still need the node, because the node is a desired or actual member, or PM
 * cannot rule that out.
 */
export function dependsOnNode(group: GroupInfo, nodeId: number, view: NodesView): boolean {
  return nodesNeededBy(group, view.pidOf(nodeId) === 0 ? [nodeId] : [], view).has(nodeId);
}

/**
 * Returns all nodes that the group may still need (see `dependsOnNode`). `unreported` lists the nodes that
 * have not reported to this PM.
 */
export function nodesNeededBy(
  group: GroupInfo,
  unreported: readonly number[],
  view: Pick<NodesView, 'leaderOf' | 'nodesWithReplica'>,
): ReadonlySet<number> {
  const needed = new Set(desiredNodeIds(group));
  const configuration = view.leaderOf(group.groupId)?.report.configuration;
  if (configuration !== undefined && !configuration.joint) {
    const { voters, learners } = configuration;
    for (const { nodeId } of [...voters, ...learners]) needed.add(nodeId);
    return needed;
  }
  // Without a leader, or during a membership change, rely on each node's own last report. A node that has not
  // reported to this PM might hold any replica.
  for (const nodeId of [...unreported, ...view.nodesWithReplica(group.groupId)]) needed.add(nodeId);
  return needed;
}

/**
 * Returns the change that replaces the node's record with a tombstone. Throws if the node is alive or some
 * slot still depends on it.
 */
export function planNodeRemoval(state: State, node: NodeInfo, view: NodesView, removedAtMs: number): Change {
  const { nodeId, name } = node;
  const label = `node ${nodeId} (${name})`;
  const record = state.nodes.find((candidate) => candidate.nodeId === nodeId);
  if (record === undefined) throw new PmError('NOT_FOUND', `${label} has already been removed`);
  if (view.isAlive(nodeId)) {
    const reason = `${label} is still running; drain it (talus node drain ${name}) and stop it before removing it`;
    throw new PmError('FAILED_PRECONDITION', reason);
  }
  rejectIfQuorumLost(state, view, (group) => dependsOnNode(group, nodeId, view));
  const slots = state.tables.flatMap((table) =>
    table.groups.flatMap((group, slot) =>
      dependsOnNode(group, nodeId, view) ? [`${table.name}/${slot}`] : [],
    ),
  );
  if (slots.length > 0) {
    const slotList = `${slots.slice(0, LISTED_SLOTS_MAX).join(', ')}${slots.length > LISTED_SLOTS_MAX ? ', ...' : ''}`;
    const reason = `cannot remove ${label}: ${plural(slots.length, 'slot')} would lose a replica (${slotList})`;
    if (holdsLastReplica(state, nodeId, view))
      throw new PmError(
        'FAILED_PRECONDITION',
        `${reason}, and at least one slot has no other surviving replica. Restart the node. If it is permanently lost, the data in those slots is lost too; drop the affected tables with talus table drop`,
      );
    throw new PmError(
      'FAILED_PRECONDITION',
      `${reason}; first move its replicas to other nodes with: talus node replace ${name}`,
    );
  }
  return { removeNode: { nodeId, name, registrationKey: record.registrationKey, removedAtMs } };
}

/** Returns whether some slot depends on this node and has no surviving replica on any other node. */
function holdsLastReplica(state: State, nodeId: number, view: NodesView): boolean {
  return allGroups(state).some(
    (group) => survivingReplicas(group, view).length === 0 && dependsOnNode(group, nodeId, view),
  );
}

/**
 * Returns the change that reassigns the node's replicas in the first table that is still placed on it. The
 * replicas go to `replacementId` where possible, and otherwise to nodes that the planner chooses. Call this
 * again after each commit, until it returns undefined.
 */
export function planNextReplacement(
  state: State,
  nodeId: number,
  replacementId: number | undefined,
  view: NodesView,
): Change | undefined {
  const [table] = tablesPlacedOn(state, nodeId);
  return table && planReplacementInTable(table, state, nodeId, replacementId, view);
}

export function tablesPlacedOn({ tables }: State, nodeId: number): readonly TableInfo[] {
  return tables.filter(({ groups }) => groups.some((group) => desiredNodeIds(group).includes(nodeId)));
}

/**
 * Returns the end of the error message for a node whose replicas cannot be placed anywhere else. It suggests
 * the commands that lower the replica counts to fit a smaller cluster.
 */
export function shrinkAdvice(state: State, nodeId: number): string {
  const machineCount = countMachines(state.nodes.filter((node) => node.nodeId !== nodeId && !node.draining));
  const overReplicated = userTables(state.tables).filter(({ replicas }) => replicas > machineCount);
  if (machineCount === 0 || overReplicated.length === 0) return '';
  const replicas = machineCount - ((machineCount + 1) % 2);
  const commands = overReplicated
    .slice(0, LISTED_TABLES_MAX)
    .map(({ name }) => `talus table replicas ${name} ${replicas} --wait`);
  const more =
    overReplicated.length > LISTED_TABLES_MAX ? `, and so on for all ${overReplicated.length} tables` : '';
  return `, or lower the replica count to fit a smaller cluster: ${commands.join('; ')}${more}`;
}

/**
 * Returns the change that reassigns the node's replicas in one table. Throws if some slot has no machine
 * available for its replica.
 */
export function planReplacementInTable(
  table: TableInfo,
  state: State,
  nodeId: number,
  replacementId: number | undefined,
  view: NodesView,
): Change {
  const downReplication = isManagerTable(table)
    ? planMetadataDownReplication(state, nodeId, view)
    : undefined;
  if (downReplication !== undefined) return downReplication;
  const nodes = state.nodes.map((node) => ({
    ...node,
    alive: node.nodeId !== nodeId && acceptsReplicas(node, view),
  }));
  const others = state.tables.filter((other) => other !== table);
  const replicasPerNode = replicasByNode(others.flatMap(({ groups }) => groups));
  const members = planResize({
    nodes: nodes.map((node) => ({ ...node, replicas: replicasPerNode.get(node.nodeId) ?? 0 })),
    sets: table.groups.map((group, slot) => ({
      nodeIds:
        replicaSetWithout(group, nodeId, replacementId, nodes) ??
        rejectNoTargetNode(state, table, slot, nodeId),
      nonVoters: [],
      // Slots that are under-replicated because there are too few machines keep their current replica count.
      replicas: desiredNodeIds(group).length,
    })),
    replicas: table.replicas,
  });
  // Callers loop until no table is placed on the node, so this change must remove it from the table
  // completely.
  const isRemoved = members.every((set) => !set.includes(nodeId));
  invariant(isRemoved, 'replaced node is still a desired member', { nodeId, table: table.name });
  return { putTable: withReplicaSets(table, members) };
}

function withReplicaSets(table: TableInfo, members: readonly (readonly number[])[]): TableInfo {
  const groups = table.groups.map((group, slot) => {
    const isSame = desiredNodeIds(group).every((nodeId) => members[slot]!.includes(nodeId));
    return isSame ? group : withMembers(group, members[slot]!);
  });
  return { ...table, groups };
}

/**
 * Returns the group's nodes without the departing node, and with `replacementId` in its place if that node is
 * eligible. Returns undefined if no node can take the replica.
 */
function replicaSetWithout(
  group: GroupInfo,
  nodeId: number,
  replacementId: number | undefined,
  nodes: readonly (NodeInfo & { readonly alive: boolean })[],
): readonly number[] | undefined {
  const desired = desiredNodeIds(group);
  if (!desired.includes(nodeId)) return desired;
  const remaining = nodes.filter((node) => node.nodeId !== nodeId && desired.includes(node.nodeId));
  const eligible = nodes.filter(
    (node) => node.alive && !remaining.includes(node) && !sharesMachineWithAny(node, remaining),
  );
  if (eligible.length === 0) return undefined;
  const remainingIds = desired.filter((member) => member !== nodeId);
  return eligible.some((node) => node.nodeId === replacementId)
    ? [...remainingIds, replacementId!]
    : remainingIds;
}

function rejectNoTargetNode(state: State, table: TableInfo, slot: number, nodeId: number): never {
  const subject = isManagerTable(table)
    ? "the placement manager's metadata"
    : `slot ${slot} of table ${table.name}`;
  const reason = `cannot move the replica of ${subject} off node ${nodeId}: all other live nodes are on machines that already have a replica`;
  throw new PmError(
    'FAILED_PRECONDITION',
    `${reason}; add a node on another machine${shrinkAdvice(state, nodeId)}`,
  );
}
