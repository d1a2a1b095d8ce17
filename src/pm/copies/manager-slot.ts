/**
 * The manager's own table has a copy on each of up to five machines, so when a node leaves there may be no other node for its copy. That must not
 * block draining or replacing the node: the table gets fewer copies instead, until machines join (growth.ts). Pure.
 */
import { desiredNodeIds } from '../../cluster/group-members.js';
import { isManagerTable } from '../../cluster/manager-table.js';
import { type Change, type NodeRecord, type State, takesCopies } from '../model.js';
import type { LeaderView } from '../nodes/registry.js';
import { isOnMachineOf, placesOf } from '../plan.js';
import { withMembers } from '../tables.js';
import { copiesFor, wantedCopies, withCopies } from './count.js';
import type { CopiesView } from './quorum.js';
import { missingCopies } from './risks.js';

interface NodesView {
  isAlive(nodeId: number): boolean;
  leaderOf(groupId: number): LeaderView | undefined;
}

/** The table is shrunk only if at least this many other members remain. Otherwise the copy needs another node, as in all tables. */
const COPIES_LEFT_MIN = 3;

/**
 * The change that drops the node's copy, and a second one if an even number would remain. Undefined if the node has none, another node can take it,
 * or too few would remain.
 */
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

/**
 * Whether the manager's slot has fewer working voters than the living machines allow, no leader, or a joint configuration. False if there is no such
 * slot.
 */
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
