/**
 * Gives slots the copies that they lack as soon as there are machines for them. Copies are lacking where a table was made with too few machines
 * (replica-count.ts), and where a slot was recovered from a single copy (unsafe-recovery.ts).
 */

import { changingGroups } from '../../cluster/changing-groups.js';
import { desiredNodeIds } from '../../cluster/group-members.js';
import type { TableInfo } from '../../cluster/topology.js';
import { invariant } from '../../util/assert.js';
import { type Change, groupsOf, type State, takesCopies } from '../model.js';
import type { Planner } from '../planner-loop.js';
import { placesOf, replicasByNode } from '../replica-placement.js';
import { withMembers } from '../tables.js';
import { type CopiesView, quorumOf } from './quorum.js';
import { copiesFor, wantedCopies, withCopies } from './replica-count.js';
import { planResize } from './resize.js';

export function copyGrowth(view: CopiesView): Planner {
  return {
    waiting: 'slots do not get their other copies yet',
    isUrgent: false,
    next(state) {
      const change = moreCopies(state, view);
      const name = change?.putTable?.name;
      return (
        change && { change, done: ['a table gets more copies, as there are machines for them', { name }] }
      );
    },
  };
}

/** The change for the first table with slots that can have more copies than they have. Pure. */
export function moreCopies(state: State, view: CopiesView): Change | undefined {
  const machines = placesOf(state.nodes.filter((node) => takesCopies(node, view)));
  for (const table of state.tables) {
    const copies = copiesFor(wantedCopies(table), machines);
    // Slots that are split or merged keep their members until that is done.
    const putTable = changingGroups(table).size > 0 ? undefined : grown(state, table, copies, view);
    if (putTable !== undefined) return { putTable };
  }
  return undefined;
}

/** The table with more desired members, or undefined. Slots without a leader or a majority are skipped: they can't add members. */
function grown(state: State, table: TableInfo, copies: number, view: CopiesView): TableInfo | undefined {
  const short = table.groups.filter(
    (group) =>
      desiredNodeIds(group).length < copies &&
      view.leaderOf(group.groupId) !== undefined &&
      quorumOf(group, view).hasMajority,
  );
  if (short.length === 0) return undefined;
  const places = new Map(short.map((group, at) => [group, at]));
  const held = replicasByNode(groupsOf(state).filter((group) => !places.has(group)));
  const sets = planResize({
    nodes: state.nodes.map((node) => ({
      ...node,
      alive: takesCopies(node, view),
      replicas: held.get(node.nodeId) ?? 0,
    })),
    sets: short.map((group) => ({ nodeIds: desiredNodeIds(group), absent: [] })),
    replicas: copies,
  });
  const groups = table.groups.map((group) => {
    const set = sets[places.get(group) ?? -1];
    if (set === undefined) return group;
    const keepsAll = desiredNodeIds(group).every((nodeId) => set.includes(nodeId));
    invariant(keepsAll, 'a slot loses a member while it gets more', { groupId: group.groupId, set });
    return withMembers(group, set);
  });
  const fewest = groups.reduce((least, group) => Math.min(least, desiredNodeIds(group).length), copies);
  // The table records how many copies all its slots have reached, and how many it still wants.
  const { replicasWanted: _before, ...rest } = table;
  return { ...rest, ...withCopies(wantedCopies(table), Math.max(table.replicas, fewest)), groups };
}
