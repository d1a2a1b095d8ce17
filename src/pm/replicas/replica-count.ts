/**
 * How many copies each slot of a table has: as many as were asked for or, until more machines join, as many as fit on the present ones. Pure.
 *
 * A table can also be made while a node is down. Some members of its slots are then down, but never the majority of any slot.
 */

import type { TableInfo } from '../../cluster/topology.js';
import { invariant } from '../../util/assert.js';
import { acceptsReplicas, allGroups, type NodeRecord, type State } from '../model.js';
import { countMachines, replicasByNode } from '../replica-placement.js';

interface NodeLiveness {
  isAlive(nodeId: number): boolean;
}

/**
 * How many copies fit on these machines. Two machines get two, so that losing one loses no data; more get an odd number, as an even one survives no
 * more failures.
 */
export function feasibleReplicaCount(wanted: number, machines: number): number {
  if (machines >= wanted) return wanted;
  return machines <= 2 ? machines : machines - ((machines + 1) % 2);
}

export interface PlacementCandidates {
  readonly nodes: readonly NodeRecord[];
  readonly replicaCount: number;
}

/**
 * Nodes for a new table's slots: all that are alive and not draining, plus some that are down if those are on too few machines. A node that is down
 * and holds no copy is left out: it may be lost, and have been replaced.
 */
export function placementCandidates(wanted: number, state: State, view: NodeLiveness): PlacementCandidates {
  const { nodes } = state;
  const replicasPerNode = replicasByNode(allGroups(state));
  const candidates = nodes.filter((node) => acceptsReplicas(node, view));
  const downNodes = nodes.filter(
    (node) => node.draining !== true && !view.isAlive(node.nodeId) && replicasPerNode.has(node.nodeId),
  );
  const liveMachines = countMachines(candidates);
  // With at most `2 * here - 1` copies, those on living machines are a majority.
  const replicaCount = feasibleReplicaCount(
    wanted,
    Math.min(countMachines([...candidates, ...downNodes]), 2 * liveMachines - 1),
  );
  for (const node of downNodes) {
    if (countMachines(candidates) >= replicaCount) break;
    if (countMachines([...candidates, node]) > countMachines(candidates)) candidates.push(node);
  }
  invariant(
    countMachines(candidates) >= replicaCount,
    'replica count exceeds the number of candidate machines',
    { copies: replicaCount, homes: candidates.length },
  );
  return { nodes: candidates, replicaCount };
}

/** The desired number of copies. The larger field counts: a PM of an earlier version raises `replicas` and leaves `replicasWanted` as it was. */
export function targetReplicaCount({ replicas, replicasWanted = 0 }: TableInfo): number {
  return Math.max(replicas, replicasWanted);
}

/** The fields of a table's record that hold its numbers of copies. */
export function replicaCountFields(
  wanted: number,
  replicaCount: number,
): Pick<TableInfo, 'replicas' | 'replicasWanted'> {
  return replicaCount < wanted
    ? { replicas: replicaCount, replicasWanted: wanted }
    : { replicas: replicaCount };
}
