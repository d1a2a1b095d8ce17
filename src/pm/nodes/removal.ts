/**
 * Taking a node out of the cluster: first its replicas go to others, then its record is marked as removed. Pure.
 *
 * PM changes only the desired members: the groups' leaders add the new ones, fill them and remove the old ones, as for any other
 * change of members. A group that has lost its majority could not follow: that is refused (pm/replicas/quorum.ts).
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

/** What nodes have reported. */
export interface NodesView extends ReplicasView {
  /** The node's process id; 0 if it has not reported to this PM. */
  pidOf(nodeId: number): number;
  /** A slot's commands a second, averaged over some minutes. */
  loadOf(groupId: number): number;
}

/** The most slots that an error message lists. */
const LISTED_SLOTS_MAX = 8;
const LISTED_TABLES_MAX = 3;

/** Whether the group may still need the node: it is a desired or an actual member, or may be one for all that PM knows. */
export function dependsOnNode(group: GroupInfo, nodeId: number, view: NodesView): boolean {
  return nodesNeededBy(group, view.pidOf(nodeId) === 0 ? [nodeId] : [], view).has(nodeId);
}

/** All nodes that the group may still need (see `dependsOnNode`). `unreported` lists the nodes that have not reported to this PM. */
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
  // Without a leader, or in the middle of a change, the nodes' own last reports count. A node that has not reported to this PM may hold anything.
  for (const nodeId of [...unreported, ...view.nodesWithReplica(group.groupId)]) needed.add(nodeId);
  return needed;
}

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

/** Whether some slot needs this node and has no living copy elsewhere. */
function holdsLastReplica(state: State, nodeId: number, view: NodesView): boolean {
  return allGroups(state).some(
    (group) => survivingReplicas(group, view).length === 0 && dependsOnNode(group, nodeId, view),
  );
}

/**
 * The change for the first table in which the node is desired: its copies go to the replacement `by` where that can hold them, else to nodes
 * that the planner picks. Undefined when no table is left: call it again after each change.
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

/** The end of an error message for a node whose replicas have no other place: the commands that make room by shrinking the cluster. */
export function shrinkAdvice(state: State, nodeId: number): string {
  const machineCount = countMachines(state.nodes.filter((node) => node.nodeId !== nodeId && !node.draining));
  const overReplicated = userTables(state.tables).filter(({ replicas }) => replicas > machineCount);
  if (machineCount === 0 || overReplicated.length === 0) return '';
  const replicas = machineCount - ((machineCount + 1) % 2);
  const commands = overReplicated
    .slice(0, LISTED_TABLES_MAX)
    .map(({ name }) => `talus table replicas ${name} ${replicas} --wait`);
  const more =
    overReplicated.length > LISTED_TABLES_MAX
      ? `, and likewise for the other tables (${overReplicated.length} in total)`
      : '';
  return `, or lower the replica count to fit a smaller cluster: ${commands.join('; ')}${more}`;
}

/** The same change for one table. Throws when one of its slots has no machine for the copy. */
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
      // Slots that lack copies for want of machines keep as many as they have.
      replicas: desiredNodeIds(group).length,
    })),
    replicas: table.replicas,
  });
  // Callers repeat until no table desires the node.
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

/** The group's nodes without the one that goes, and with `by` in its place where that can be. Undefined if no node can take the replica. */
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
  const reason = `${subject}: no live node can take over the replica from node ${nodeId}, because each one already has a replica or shares a machine with one`;
  throw new PmError(
    'FAILED_PRECONDITION',
    `${reason}; start another node first${shrinkAdvice(state, nodeId)}`,
  );
}
