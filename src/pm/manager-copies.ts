/**
 * The manager's own table has a copy on each of up to five machines, so a node that goes may leave no other place for its copy. Then the table has fewer,
 * until machines come (copy-growth.ts): it must not keep a node from being drained or replaced. Pure.
 */
import { desiredNodeIds } from '../cluster/group-members.js';
import { isManagerTable } from '../cluster/manager-table.js';
import { copiesFor, wantedCopies, withCopies } from './copies.js';
import { type Change, type NodeRecord, type State, takesCopies } from './model.js';
import type { LeaderView } from './node-registry.js';
import { isOnMachineOf, placesOf } from './plan.js';
import type { CopiesView } from './quorum.js';
import { missingCopies } from './risks.js';
import { withMembers } from './tables.js';

interface NodesView {
  isAlive(nodeId: number): boolean;
  leaderOf(groupId: number): LeaderView | undefined;
}

/** Fewer than these are no choice: a copy that goes needs another place then, as in all tables. */
const COPIES_LEFT_MIN = 3;

/** The change that takes the node's copy away; undefined where the node has none, or another node can take it. */
export function fewerManagerCopies(state: State, nodeId: number, view: NodesView): Change | undefined {
  const table = state.tables.find(isManagerTable);
  const group = table?.groups[0];
  if (table === undefined || group === undefined) return undefined;
  const desired = desiredNodeIds(group);
  const others = state.nodes.filter((node) => node.nodeId !== nodeId);
  const staying = others.filter((node) => desired.includes(node.nodeId));
  const isPlace = (node: NodeRecord): boolean =>
    takesCopies(node, view) && !staying.includes(node) && !isOnMachineOf(node, staying);
  if (!desired.includes(nodeId) || staying.length < COPIES_LEFT_MIN || others.some(isPlace)) return undefined;
  const leader = view.leaderOf(group.groupId)?.nodeId;
  const rank = (node: NodeRecord): number => (node.nodeId === leader ? 0 : takesCopies(node, view) ? 1 : 2);
  const wanted = wantedCopies(table);
  const kept = [...staying]
    .sort((one, other) => rank(one) - rank(other) || one.nodeId - other.nodeId)
    .slice(0, copiesFor(wanted, staying.length))
    .map((node) => node.nodeId);
  const { replicasWanted: _before, ...rest } = table;
  return { putTable: { ...rest, ...withCopies(wanted, kept.length), groups: [withMembers(group, kept)] } };
}

/** Whether the manager's slot has fewer voters than the living machines allow. False where the manager is a process of its own. */
export function lacksManagerCopies(state: State, view: CopiesView): boolean {
  const table = state.tables.find(isManagerTable);
  const group = table?.groups[0];
  if (table === undefined || group === undefined) return false;
  const machines = placesOf(state.nodes.filter((node) => takesCopies(node, view)));
  const copies = desiredNodeIds(group).length - missingCopies(group, view).length;
  const configuration = view.leaderOf(group.groupId)?.report.configuration;
  return (
    configuration === undefined || configuration.joint || copies < copiesFor(wantedCopies(table), machines)
  );
}
