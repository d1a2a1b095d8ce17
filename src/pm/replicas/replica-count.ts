/**
 * How many copies each slot of a table has: as many as were asked for or, until more machines join, as many as fit on the present ones. Pure.
 *
 * A table can also be made while a node is down. Some members of its slots are then down, but never the majority of any slot.
 */

import type { TableInfo } from '../../cluster/topology.js';
import { invariant } from '../../util/assert.js';
import { groupsOf, type NodeRecord, type State, takesCopies } from '../model.js';
import { placesOf, replicasByNode } from '../replica-placement.js';

interface NodesAlive {
  isAlive(nodeId: number): boolean;
}

/**
 * How many copies fit on these machines. Two machines get two, so that losing one loses no data; more get an odd number, as an even one survives no
 * more failures.
 */
export function copiesFor(wanted: number, machines: number): number {
  if (machines >= wanted) return wanted;
  return machines <= 2 ? machines : machines - ((machines + 1) % 2);
}

export interface Homes {
  readonly nodes: readonly NodeRecord[];
  readonly copies: number;
}

/**
 * Nodes for a new table's slots: all that are alive and not draining, plus some that are down if those are on too few machines. A node that is down
 * and holds no copy is left out: it may be lost, and have been replaced.
 */
export function homesFor(wanted: number, state: State, view: NodesAlive): Homes {
  const { nodes } = state;
  const held = replicasByNode(groupsOf(state));
  const homes = nodes.filter((node) => takesCopies(node, view));
  const away = nodes.filter(
    (node) => node.draining !== true && !view.isAlive(node.nodeId) && held.has(node.nodeId),
  );
  const here = placesOf(homes);
  // With at most `2 * here - 1` copies, those on living machines are a majority.
  const copies = copiesFor(wanted, Math.min(placesOf([...homes, ...away]), 2 * here - 1));
  for (const node of away) {
    if (placesOf(homes) >= copies) break;
    if (placesOf([...homes, node]) > placesOf(homes)) homes.push(node);
  }
  invariant(placesOf(homes) >= copies, 'more copies than machines for them', { copies, homes: homes.length });
  return { nodes: homes, copies };
}

/** The desired number of copies. The larger field counts: a PM of an earlier version raises `replicas` and leaves `replicasWanted` as it was. */
export function wantedCopies({ replicas, replicasWanted = 0 }: TableInfo): number {
  return Math.max(replicas, replicasWanted);
}

/** The fields of a table's record that hold its numbers of copies. */
export function withCopies(wanted: number, copies: number): Pick<TableInfo, 'replicas' | 'replicasWanted'> {
  return copies < wanted ? { replicas: copies, replicasWanted: wanted } : { replicas: copies };
}
