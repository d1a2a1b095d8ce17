/**
 * Which copies move next, for the running operations and the present state. Pure.
 *
 * A move only replaces a desired member: the group's leader adds the new one, lets it catch up and removes the old one, as for any other change of
 * members. So a group never has fewer copies during a move, and one that has lost its majority stays as it is.
 */
import { desiredMembers, desiredNodeIds, hasMember, isAsDesired } from '../../cluster/group-members.js';
import type { GroupInfo, TableInfo } from '../../cluster/topology.js';
import { type Change, groupsOf, type NodeRecord, type State, takesCopies } from '../model.js';
import { countsOn, type NodesView } from '../nodes/removal.js';
import { isOnMachineOf } from '../replica-placement.js';
import { quorumOf } from '../replicas/quorum.js';
import { withMembers } from '../tables.js';
import { type Move, type MoveGroup, type MoveNode, type MovePlan, planMoves } from './move-plan.js';
import type { Operation } from './operation.js';

/** Copies that a node receives at once. */
const ARRIVALS_MAX = 2;
/** A change covers one table of any size, plus further tables with at most this many slots in all: their records must fit into one transaction. */
const FURTHER_SLOTS_MAX = 64;
/** While the average slot is smaller than this, size adds little to a copy's weight (see `shares`). */
const BYTES_THAT_COUNT = 16 * 1024 * 1024;
/** While the average slot runs fewer commands a second than this, load adds little to a copy's weight. */
const LOAD_THAT_COUNTS = 100;

/** All moves that these operations still need. */
export function movesFor(operations: readonly Operation[], state: State, view: NodesView): MovePlan {
  const leaving = new Set(operations.flatMap(({ kind, nodeId }) => (kind === 'drain' ? [nodeId!] : [])));
  const nodes = state.nodes.map((node): MoveNode => {
    const role = takesCopies(node, view) ? 'takes' : leaving.has(node.nodeId) ? 'leaves' : 'stays';
    return { ...node, role };
  });
  const even = operations.some(({ kind }) => kind === 'rebalance');
  const groups = withSingleMoves(operations, movableGroups(state, even));
  const plan = planMoves(nodes, weighed(groups, view), { even });
  const single = operations.flatMap((operation) => singleMove(operation, state));
  return { moves: [...single, ...plan.moves], stuck: plan.stuck };
}

/** Whether nothing is left to do for the operation, by what the leaders report. */
export function isDone(operation: Operation, state: State, view: NodesView): boolean {
  const groups = groupsOf(state);
  if (operation.kind === 'drain') return !groups.some((group) => countsOn(group, operation.nodeId!, view));
  if (operation.kind === 'rebalance') {
    return (
      groups.every((group) => isSettled(group, view)) && movesFor([operation], state, view).moves.length === 0
    );
  }
  const group = groups.find(({ groupId }) => groupId === operation.groupId);
  return group === undefined || (isSettled(group, view) && singleMove(operation, state).length === 0);
}

/** The planned moves that have not begun and are still possible. */
export function notBegun(moves: readonly Move[], state: State, view: NodesView): readonly Move[] {
  if (moves.length === 0) return moves;
  const places = placesByGroup(state);
  const nodes = nodesById(state);
  return moves.filter((move) => {
    const group = places.get(move.groupId)?.group;
    return group !== undefined && isPossible(move, group, nodes, view);
  });
}

/** The change that begins the moves that can begin now. Undefined if all must wait. */
export function beginMoves(moves: readonly Move[], state: State, view: NodesView): Change | undefined {
  const arrivals = arrivalsByNode(groupsOf(state), view);
  const nodes = nodesById(state);
  const places = placesByGroup(state);
  const begun = new Map<TableInfo, Map<number, GroupInfo>>();
  let slotsLeft = FURTHER_SLOTS_MAX;
  for (const move of moves) {
    const coming = arrivals.get(move.toNodeId) ?? 0;
    const place = places.get(move.groupId);
    if (place === undefined || coming >= ARRIVALS_MAX) continue;
    const { table, group } = place;
    const ofTable = begun.get(table);
    const slots = ofTable === undefined && begun.size > 0 ? table.slots : 0;
    if (slots > slotsLeft || ofTable?.has(move.groupId)) continue;
    if (!isSettled(group, view) || !isPossible(move, group, nodes, view)) continue;
    slotsLeft -= slots;
    arrivals.set(move.toNodeId, coming + 1);
    begun.set(table, (ofTable ?? new Map()).set(move.groupId, moved(group, move)));
  }
  if (begun.size === 0) return undefined;
  return { putTables: [...begun].map(([table, groups]) => withGroups(table, groups)) };
}

function placesByGroup({ tables }: State): ReadonlyMap<number, { table: TableInfo; group: GroupInfo }> {
  const places = new Map<number, { table: TableInfo; group: GroupInfo }>();
  for (const table of tables) for (const group of table.groups) places.set(group.groupId, { table, group });
  return places;
}

function nodesById({ nodes }: State): ReadonlyMap<number, NodeRecord> {
  return new Map(nodes.map((node) => [node.nodeId, node]));
}

/** Whether the move is still possible: nodes and members may have changed since it was planned. */
function isPossible(
  { fromNodeId, toNodeId }: Move,
  group: GroupInfo,
  nodes: ReadonlyMap<number, NodeRecord>,
  view: NodesView,
): boolean {
  const desired = desiredNodeIds(group);
  const to = nodes.get(toNodeId);
  if (to === undefined || !takesCopies(to, view)) return false;
  const staying = desired.flatMap((nodeId) => (nodeId === fromNodeId ? [] : (nodes.get(nodeId) ?? [])));
  return desired.includes(fromNodeId) && !desired.includes(toNodeId) && !isOnMachineOf(to, staying);
}

/** Whether the group has a leader, exactly the desired members, and a majority of them alive. */
function isSettled(group: GroupInfo, view: NodesView): boolean {
  const configuration = view.leaderOf(group.groupId)?.report.configuration;
  return (
    configuration !== undefined && isAsDesired(group, configuration) && quorumOf(group, view).hasMajority
  );
}

function singleMove({ kind, groupId, nodeId, toNodeId }: Operation, state: State): readonly Move[] {
  if (kind !== 'move') return [];
  const group = groupsOf(state).find((one) => one.groupId === groupId);
  const isOpen =
    group !== undefined &&
    desiredNodeIds(group).includes(nodeId!) &&
    !desiredNodeIds(group).includes(toNodeId!);
  return isOpen ? [{ groupId: groupId!, fromNodeId: nodeId!, toNodeId: toNodeId! }] : [];
}

/** Leaves out the source of each merge, whose copies follow the target's (slots/merges.ts). A rebalance (`even`) leaves out the target, too. */
function movableGroups(state: State, even: boolean): readonly GroupInfo[] {
  const merges = state.tables.flatMap((table) => table.merges ?? []);
  if (merges.length === 0) return groupsOf(state);
  const bound = new Set(merges.flatMap(({ groupId, guestId }) => (even ? [groupId, guestId] : [guestId])));
  return groupsOf(state).filter(({ groupId }) => !bound.has(groupId));
}

/** Leaves out groups whose copies an operator moves one by one. */
function withSingleMoves(
  operations: readonly Operation[],
  groups: readonly GroupInfo[],
): readonly GroupInfo[] {
  const byHand = new Set(operations.flatMap(({ kind, groupId }) => (kind === 'move' ? [groupId] : [])));
  return byHand.size === 0 ? groups : groups.filter(({ groupId }) => !byHand.has(groupId));
}

/** Each copy weighs 1, plus its share of bytes and of load. Where all slots are small and quiet, nodes get equally many copies. */
function weighed(groups: readonly GroupInfo[], view: NodesView): readonly MoveGroup[] {
  const bytes = shares(
    groups.map(({ groupId }) => view.leaderOf(groupId)?.report.bytes ?? 0),
    BYTES_THAT_COUNT,
  );
  const loads = shares(
    groups.map(({ groupId }) => view.loadOf(groupId)),
    LOAD_THAT_COUNTS,
  );
  return groups.map((group, at) => ({
    groupId: group.groupId,
    nodeIds: desiredNodeIds(group),
    weight: 1 + bytes[at]! + loads[at]!,
  }));
}

/** Each amount as a multiple of the average, or of `thatCounts` where that is more. */
function shares(amounts: readonly number[], thatCounts: number): readonly number[] {
  const average = amounts.reduce((sum, one) => sum + one, 0) / Math.max(1, amounts.length);
  const unit = Math.max(average, thatCounts);
  return amounts.map((amount) => amount / unit);
}

/** How many copies each node is receiving: its desired members that are not voters yet. */
function arrivalsByNode(groups: readonly GroupInfo[], view: NodesView): Map<number, number> {
  const arrivals = new Map<number, number>();
  for (const group of groups) {
    const voters = view.leaderOf(group.groupId)?.report.configuration?.voters;
    if (voters === undefined) continue;
    for (const member of desiredMembers(group)) {
      if (!hasMember(voters, member)) arrivals.set(member.nodeId, (arrivals.get(member.nodeId) ?? 0) + 1);
    }
  }
  return arrivals;
}

function moved(group: GroupInfo, { fromNodeId, toNodeId }: Move): GroupInfo {
  const nodeIds = desiredNodeIds(group).map((nodeId) => (nodeId === fromNodeId ? toNodeId : nodeId));
  return withMembers(group, nodeIds);
}

function withGroups(table: TableInfo, changed: ReadonlyMap<number, GroupInfo>): TableInfo {
  return { ...table, groups: table.groups.map((group) => changed.get(group.groupId) ?? group) };
}
