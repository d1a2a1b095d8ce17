/**
 * Decides which replica moves start next, given the running operations (an operator's requests to move a
 * replica, drain a node or rebalance) and the current metadata. The moves start a few at a time, so that no
 * node has to receive many replicas at once. These functions perform no I/O, and
 * `pm/operations/replica-mover.ts` commits their results.
 *
 * A move only replaces one of a Raft group's desired members (the members that the metadata assigns to it)
 * with another. As in any membership change, the group's leader adds the new member, waits for it to catch
 * up, and then removes the old one. A group therefore never has fewer replicas during a move, and a group
 * that has lost quorum is left unchanged.
 */
import {
  desiredMembers,
  desiredNodeIds,
  hasMember,
  matchesDesiredMembers,
} from '../../cluster/group-members.js';
import type { GroupInfo, TableInfo } from '../../cluster/topology.js';
import { acceptsReplicas, allGroups, type Change, type NodeRecord, type State } from '../model.js';
import { dependsOnNode, type NodesView } from '../nodes/removal.js';
import { sharesMachineWithAny } from '../replica-placement.js';
import { quorumStatus } from '../replicas/quorum.js';
import { withMembers } from '../tables.js';
import { type Move, type MoveGroup, type MoveNode, type MovePlan, planMoves } from './move-plan.js';
import type { Operation } from './operation.js';

/** The maximum number of replicas that a node receives concurrently. */
const INCOMING_REPLICAS_MAX = 2;
/**
 * A metadata change is one store transaction, which limits the number of records that it can write. It may
 * therefore start moves in one table of any size, and in additional tables with at most this many slots in
 * total.
 */
const ADDITIONAL_SLOTS_MAX = 64;
/**
 * While the average slot is smaller than this, size contributes little to a replica's weight (see
 * `normalize`).
 */
const SIGNIFICANT_BYTES = 16 * 1024 * 1024;
/**
 * While the average slot serves fewer commands per second than this, load contributes little to a replica's
 * weight.
 */
const SIGNIFICANT_LOAD = 100;

/** Returns all moves that these operations still require. */
export function planOperationMoves(
  operations: readonly Operation[],
  state: State,
  view: NodesView,
): MovePlan {
  const leaving = new Set(operations.flatMap(({ kind, nodeId }) => (kind === 'drain' ? [nodeId!] : [])));
  const nodes = state.nodes.map((node): MoveNode => {
    const role = acceptsReplicas(node, view)
      ? 'accepting'
      : leaving.has(node.nodeId)
        ? 'leaving'
        : 'inactive';
    return { ...node, role };
  });
  const even = operations.some(({ kind }) => kind === 'rebalance');
  const groups = withoutManualMoves(operations, movableGroups(state, even));
  const plan = planMoves(nodes, withWeights(groups, view), { even });
  const movable = new Set(movableGroups(state, false).map(({ groupId }) => groupId));
  const single = operations
    .flatMap((operation) => singleMove(operation, state))
    .filter(({ groupId }) => movable.has(groupId));
  return { moves: [...single, ...plan.moves], stuck: plan.stuck };
}

/** Returns whether the operation is complete, according to the leaders' reports. */
export function isOperationDone(operation: Operation, state: State, view: NodesView): boolean {
  const groups = allGroups(state);
  if (operation.kind === 'drain')
    return !groups.some((group) => dependsOnNode(group, operation.nodeId!, view));
  if (operation.kind === 'rebalance') {
    return (
      groups.every((group) => isStable(group, view)) &&
      planOperationMoves([operation], state, view).moves.length === 0
    );
  }
  const group = groups.find(({ groupId }) => groupId === operation.groupId);
  return group === undefined || (isStable(group, view) && singleMove(operation, state).length === 0);
}

/** Returns the planned moves that have not started and are still possible. */
export function pendingMoves(moves: readonly Move[], state: State, view: NodesView): readonly Move[] {
  if (moves.length === 0) return moves;
  const locations = locationsByGroup(state);
  const nodes = nodesById(state);
  return moves.filter((move) => {
    const group = locations.get(move.groupId)?.group;
    return group !== undefined && isPossible(move, group, nodes, view);
  });
}

/** Returns the change that starts every move that can start now, or undefined if all of them must wait. */
export function startMoves(moves: readonly Move[], state: State, view: NodesView): Change | undefined {
  const incoming = incomingReplicasByNode(allGroups(state), view);
  const nodes = nodesById(state);
  const locations = locationsByGroup(state);
  const started = new Map<TableInfo, Map<number, GroupInfo>>();
  let slotsLeft = ADDITIONAL_SLOTS_MAX;
  for (const move of moves) {
    const incomingCount = incoming.get(move.toNodeId) ?? 0;
    const location = locations.get(move.groupId);
    if (location === undefined || incomingCount >= INCOMING_REPLICAS_MAX) continue;
    const { table, group } = location;
    const startedInTable = started.get(table);
    const slots = startedInTable === undefined && started.size > 0 ? table.slots : 0;
    if (slots > slotsLeft || startedInTable?.has(move.groupId)) continue;
    if (!isStable(group, view) || !isPossible(move, group, nodes, view)) continue;
    slotsLeft -= slots;
    incoming.set(move.toNodeId, incomingCount + 1);
    started.set(table, (startedInTable ?? new Map()).set(move.groupId, applyMove(group, move)));
  }
  if (started.size === 0) return undefined;
  return { putTables: [...started].map(([table, groups]) => withGroups(table, groups)) };
}

function locationsByGroup({ tables }: State): ReadonlyMap<number, { table: TableInfo; group: GroupInfo }> {
  const locations = new Map<number, { table: TableInfo; group: GroupInfo }>();
  for (const table of tables)
    for (const group of table.groups) locations.set(group.groupId, { table, group });
  return locations;
}

function nodesById({ nodes }: State): ReadonlyMap<number, NodeRecord> {
  return new Map(nodes.map((node) => [node.nodeId, node]));
}

/** Returns whether the move is still possible. Nodes and members may have changed since it was planned. */
function isPossible(
  { fromNodeId, toNodeId }: Move,
  group: GroupInfo,
  nodes: ReadonlyMap<number, NodeRecord>,
  view: NodesView,
): boolean {
  const desired = desiredNodeIds(group);
  const to = nodes.get(toNodeId);
  if (to === undefined || !acceptsReplicas(to, view)) return false;
  const staying = desired.flatMap((nodeId) => (nodeId === fromNodeId ? [] : (nodes.get(nodeId) ?? [])));
  return desired.includes(fromNodeId) && !desired.includes(toNodeId) && !sharesMachineWithAny(to, staying);
}

/** Returns whether the group has a leader, exactly the desired members, and a live quorum. */
function isStable(group: GroupInfo, view: NodesView): boolean {
  const configuration = view.leaderOf(group.groupId)?.report.configuration;
  return (
    configuration !== undefined &&
    matchesDesiredMembers(group, configuration) &&
    quorumStatus(group, view).hasMajority
  );
}

function singleMove({ kind, groupId, nodeId, toNodeId }: Operation, state: State): readonly Move[] {
  if (kind !== 'move') return [];
  const group = allGroups(state).find((candidate) => candidate.groupId === groupId);
  const isPending =
    group !== undefined &&
    desiredNodeIds(group).includes(nodeId!) &&
    !desiredNodeIds(group).includes(toNodeId!);
  return isPending ? [{ groupId: groupId!, fromNodeId: nodeId!, toNodeId: toNodeId! }] : [];
}

/**
 * Returns the groups whose replicas may move. Excludes the source of each merge, whose replicas follow the
 * target's (`pm/slots/merges.ts`). A rebalance (`even`) excludes the target too.
 */
function movableGroups(state: State, even: boolean): readonly GroupInfo[] {
  const merges = state.tables.flatMap((table) => table.merges ?? []);
  if (merges.length === 0) return allGroups(state);
  const excluded = new Set(
    merges.flatMap(({ groupId, guestId: sourceId }) => (even ? [groupId, sourceId] : [sourceId])),
  );
  return allGroups(state).filter(({ groupId }) => !excluded.has(groupId));
}

/** Excludes the groups for which an operator has requested an individual move. */
function withoutManualMoves(
  operations: readonly Operation[],
  groups: readonly GroupInfo[],
): readonly GroupInfo[] {
  const manuallyMoved = new Set(
    operations.flatMap(({ kind, groupId }) => (kind === 'move' ? [groupId] : [])),
  );
  return manuallyMoved.size === 0 ? groups : groups.filter(({ groupId }) => !manuallyMoved.has(groupId));
}

/**
 * Gives each replica a weight of 1, plus its normalized size and load. If all slots are small and idle, every
 * node gets the same number of replicas.
 */
function withWeights(groups: readonly GroupInfo[], view: NodesView): readonly MoveGroup[] {
  const bytes = normalize(
    groups.map(({ groupId }) => view.leaderOf(groupId)?.report.bytes ?? 0),
    SIGNIFICANT_BYTES,
  );
  const loads = normalize(
    groups.map(({ groupId }) => view.loadOf(groupId)),
    SIGNIFICANT_LOAD,
  );
  return groups.map((group, at) => ({
    groupId: group.groupId,
    nodeIds: desiredNodeIds(group),
    weight: 1 + bytes[at]! + loads[at]!,
  }));
}

/** Expresses each amount as a multiple of the average, or of `minUnit` if that is larger. */
function normalize(amounts: readonly number[], minUnit: number): readonly number[] {
  const average = amounts.reduce((sum, value) => sum + value, 0) / Math.max(1, amounts.length);
  const unit = Math.max(average, minUnit);
  return amounts.map((amount) => amount / unit);
}

/**
 * Returns the number of replicas that each node is receiving, that is, its desired members that are not
 * voters yet.
 */
function incomingReplicasByNode(groups: readonly GroupInfo[], view: NodesView): Map<number, number> {
  const incoming = new Map<number, number>();
  for (const group of groups) {
    const voters = view.leaderOf(group.groupId)?.report.configuration?.voters;
    if (voters === undefined) continue;
    for (const member of desiredMembers(group)) {
      if (!hasMember(voters, member)) incoming.set(member.nodeId, (incoming.get(member.nodeId) ?? 0) + 1);
    }
  }
  return incoming;
}

function applyMove(group: GroupInfo, { fromNodeId, toNodeId }: Move): GroupInfo {
  const nodeIds = desiredNodeIds(group).map((nodeId) => (nodeId === fromNodeId ? toNodeId : nodeId));
  return withMembers(group, nodeIds);
}

function withGroups(table: TableInfo, changed: ReadonlyMap<number, GroupInfo>): TableInfo {
  return { ...table, groups: table.groups.map((group) => changed.get(group.groupId) ?? group) };
}
