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
import { PmError } from '../errors.js';
import { type Change, groupsOf, type State, takesCopies } from '../model.js';
import { isOnMachineOf, placesOf, replicasByNode } from '../replica-placement.js';
import { fewerManagerCopies } from '../replicas/metadata-replicas.js';
import { type CopiesView, copiesLeft, refuseWithoutMajority } from '../replicas/quorum.js';
import { planResize } from '../replicas/resize.js';
import { withMembers } from '../tables.js';

/** What nodes have reported. */
export interface NodesView extends CopiesView {
  /** The node's process id; 0 if it has not reported to this PM. */
  pidOf(nodeId: number): number;
  /** A slot's commands a second, averaged over some minutes. */
  loadOf(groupId: number): number;
}

/** The most slots that an error message lists. */
const SLOTS_NAMED_MAX = 8;
const TABLES_NAMED_MAX = 3;

/** Whether the group may still need the node: it is a desired or an actual member, or may be one for all that PM knows. */
export function countsOn(group: GroupInfo, nodeId: number, view: NodesView): boolean {
  return countedOn(group, view.pidOf(nodeId) === 0 ? [nodeId] : [], view).has(nodeId);
}

/** All nodes that the group may still need (see `countsOn`). `unheard` lists the nodes that have not reported to this PM. */
export function countedOn(
  group: GroupInfo,
  unheard: readonly number[],
  view: Pick<NodesView, 'leaderOf' | 'holdersOf'>,
): ReadonlySet<number> {
  const counted = new Set(desiredNodeIds(group));
  const configuration = view.leaderOf(group.groupId)?.report.configuration;
  if (configuration !== undefined && !configuration.joint) {
    const { voters, learners } = configuration;
    for (const { nodeId } of [...voters, ...learners]) counted.add(nodeId);
    return counted;
  }
  // Without a leader, or in the middle of a change, the nodes' own last reports count. A node that has not reported to this PM may hold anything.
  for (const nodeId of [...unheard, ...view.holdersOf(group.groupId)]) counted.add(nodeId);
  return counted;
}

export function removalOf(state: State, node: NodeInfo, view: NodesView, removedAtMs: number): Change {
  const { nodeId, name } = node;
  const who = `node ${nodeId} (${name})`;
  const record = state.nodes.find((one) => one.nodeId === nodeId);
  if (record === undefined) throw new PmError('NOT_FOUND', `${who} is gone already`);
  if (view.isAlive(nodeId)) {
    const why = `${who} lives: empty it (talus node drain ${name}), then stop it`;
    throw new PmError('FAILED_PRECONDITION', why);
  }
  refuseWithoutMajority(state, view, (group) => countsOn(group, nodeId, view));
  const slots = state.tables.flatMap((table) =>
    table.groups.flatMap((group, slot) => (countsOn(group, nodeId, view) ? [`${table.name}/${slot}`] : [])),
  );
  if (slots.length > 0) {
    const named = `${slots.slice(0, SLOTS_NAMED_MAX).join(', ')}${slots.length > SLOTS_NAMED_MAX ? ', ...' : ''}`;
    const why = `${slots.length} slots count on ${who} and would have a copy less (${named})`;
    if (isAllThatIsLeft(state, nodeId, view))
      throw new PmError(
        'FAILED_PRECONDITION',
        `${why}: of some no other is left. Start it again; if it is lost for good, so is what they held: talus table drop`,
      );
    throw new PmError(
      'FAILED_PRECONDITION',
      `${why}: give its replicas to others first, talus node replace ${name}`,
    );
  }
  return { removeNode: { nodeId, name, registrationKey: record.registrationKey, removedAtMs } };
}

/** Whether some slot needs this node and has no living copy elsewhere. */
function isAllThatIsLeft(state: State, nodeId: number, view: NodesView): boolean {
  return groupsOf(state).some(
    (group) => copiesLeft(group, view).length === 0 && countsOn(group, nodeId, view),
  );
}

/**
 * The change for the first table in which the node is desired: its copies go to the replacement `by` where that can hold them, else to nodes
 * that the planner picks. Undefined when no table is left: call it again after each change.
 */
export function replacementOf(
  state: State,
  nodeId: number,
  by: number | undefined,
  view: NodesView,
): Change | undefined {
  const [table] = tablesDesiring(state, nodeId);
  return table && replacementIn(table, state, nodeId, by, view);
}

export function tablesDesiring({ tables }: State, nodeId: number): readonly TableInfo[] {
  return tables.filter(({ groups }) => groups.some((group) => desiredNodeIds(group).includes(nodeId)));
}

/** The end of an error message for a node whose replicas have no other place: the commands that make room by shrinking the cluster. */
export function shrinkAdvice(state: State, nodeId: number): string {
  const places = placesOf(state.nodes.filter((node) => node.nodeId !== nodeId && !node.draining));
  const tooWide = userTables(state.tables).filter(({ replicas }) => replicas > places);
  if (places === 0 || tooWide.length === 0) return '';
  const replicas = places - ((places + 1) % 2);
  const commands = tooWide
    .slice(0, TABLES_NAMED_MAX)
    .map(({ name }) => `talus table replicas ${name} ${replicas} --wait`);
  const more = tooWide.length > TABLES_NAMED_MAX ? `, and so on for ${tooWide.length} tables` : '';
  return `, or shrink the cluster: ${commands.join('; ')}${more}`;
}

/** The same change for one table. Throws when one of its slots has no machine for the copy. */
export function replacementIn(
  table: TableInfo,
  state: State,
  nodeId: number,
  by: number | undefined,
  view: NodesView,
): Change {
  const fewer = isManagerTable(table) ? fewerManagerCopies(state, nodeId, view) : undefined;
  if (fewer !== undefined) return fewer;
  const nodes = state.nodes.map((node) => ({
    ...node,
    alive: node.nodeId !== nodeId && takesCopies(node, view),
  }));
  const others = state.tables.filter((other) => other !== table);
  const held = replicasByNode(others.flatMap(({ groups }) => groups));
  const members = planResize({
    nodes: nodes.map((node) => ({ ...node, replicas: held.get(node.nodeId) ?? 0 })),
    sets: table.groups.map((group, slot) => ({
      nodeIds: setWithout(group, nodeId, by, nodes) ?? rejectNoPlace(state, table, slot, nodeId),
      absent: [],
      // Slots that lack copies for want of machines keep as many as they have.
      replicas: desiredNodeIds(group).length,
    })),
    replicas: table.replicas,
  });
  // Callers repeat until no table desires the node.
  const isGone = members.every((set) => !set.includes(nodeId));
  invariant(isGone, 'a replaced node is still desired', { nodeId, table: table.name });
  return { putTable: withSets(table, members) };
}

function withSets(table: TableInfo, members: readonly (readonly number[])[]): TableInfo {
  const groups = table.groups.map((group, slot) => {
    const isSame = desiredNodeIds(group).every((nodeId) => members[slot]!.includes(nodeId));
    return isSame ? group : withMembers(group, members[slot]!);
  });
  return { ...table, groups };
}

/** The group's nodes without the one that goes, and with `by` in its place where that can be. Undefined if no node can take the replica. */
function setWithout(
  group: GroupInfo,
  nodeId: number,
  by: number | undefined,
  nodes: readonly (NodeInfo & { readonly alive: boolean })[],
): readonly number[] | undefined {
  const desired = desiredNodeIds(group);
  if (!desired.includes(nodeId)) return desired;
  const staying = nodes.filter((node) => node.nodeId !== nodeId && desired.includes(node.nodeId));
  const able = nodes.filter((node) => node.alive && !staying.includes(node) && !isOnMachineOf(node, staying));
  if (able.length === 0) return undefined;
  const stayingIds = desired.filter((member) => member !== nodeId);
  return able.some((node) => node.nodeId === by) ? [...stayingIds, by!] : stayingIds;
}

function rejectNoPlace(state: State, table: TableInfo, slot: number, nodeId: number): never {
  const where = isManagerTable(table)
    ? "the placement manager's metadata"
    : `slot ${slot} of table ${table.name}`;
  const why = `${where}: no living node can take the replica of node ${nodeId}, as each has one already or shares a machine with one`;
  throw new PmError('FAILED_PRECONDITION', `${why}; start another node first${shrinkAdvice(state, nodeId)}`);
}
