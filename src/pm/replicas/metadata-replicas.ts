/**
 * The manager's own table has a copy on each of up to five machines, so when a node leaves there may be no other node for its copy. That must not
 * block draining or replacing the node: the table gets fewer copies instead, until machines join (up-replicate.ts). Pure.
 */
import { desiredNodeIds } from '../../cluster/group-members.js';
import { isManagerTable, userTables } from '../../cluster/manager-table.js';
import { maxOf } from '../../util/lists.js';
import { missingCopies } from '../health/risks.js';
import { type Change, type NodeRecord, type State, takesCopies } from '../model.js';
import type { LeaderView } from '../nodes/registry.js';
import { isOnMachineOf, placesOf } from '../replica-placement.js';
import { withMembers } from '../tables.js';
import type { CopiesView } from './quorum.js';
import { copiesFor, wantedCopies, withCopies } from './replica-count.js';

interface NodesView {
  isAlive(nodeId: number): boolean;
  leaderOf(groupId: number): LeaderView | undefined;
}

const COPIES_LEFT_MIN = 3;

/** How many other members must remain for the table to shrink: three, or fewer once the operator has reduced all tables to fewer replicas. */
function minimumCopies({ tables }: State): number {
  const replicas = userTables(tables).map((table) => table.replicas);
  return replicas.length === 0 ? COPIES_LEFT_MIN : Math.min(COPIES_LEFT_MIN, maxOf(replicas, 1));
}

/**
 * The change that drops the node's copy, and a second one if an even number would remain. Undefined if the node has none, another node can take it,
 * too few would remain, or the remaining members would lack a running majority.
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
  if (!desired.includes(nodeId) || staying.length < minimumCopies(state) || others.some(isPlace))
    return undefined;
  const leader = view.leaderOf(group.groupId)?.nodeId;
  const rank = (node: NodeRecord): number => (node.nodeId === leader ? 0 : takesCopies(node, view) ? 1 : 2);
  const wanted = wantedCopies(table);
  const kept = [...staying]
    .sort((one, other) => rank(one) - rank(other) || one.nodeId - other.nodeId)
    .slice(0, copiesFor(wanted, staying.length))
    .map((node) => node.nodeId);
  if (kept.filter((id) => view.isAlive(id)).length * 2 <= kept.length) return undefined;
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
