/**
 * Determines how many replicas each slot of a table gets. This is the requested number or, until more
 * machines join, the number that fits on the existing machines.
 *
 * A table can be created while a node is down. Some of its replicas may then be placed on nodes that are
 * down, but never a majority of any slot's replicas.
 */

import type { TableInfo } from '../../cluster/topology.js';
import { invariant } from '../../util/assert.js';
import { acceptsReplicas, allGroups, type NodeRecord, type State } from '../model.js';
import { countMachines, replicasByNode } from '../replica-placement.js';

interface NodeLiveness {
  isAlive(nodeId: number): boolean;
}

/**
 * Returns how many of the `wanted` replicas fit on this many machines. Two machines get two replicas, so that
 * losing one loses no data. With more machines the count is odd, because an even count tolerates no
 * additional failures.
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
 * Returns the nodes that may hold a new table's slots, and the resulting replica count. The candidates are
 * all live nodes that are not draining, plus some nodes that are down if the live nodes span too few
 * machines. A node that is down and holds no replicas is excluded, because it may have failed permanently and
 * been replaced.
 */
export function placementCandidates(wanted: number, state: State, view: NodeLiveness): PlacementCandidates {
  const { nodes } = state;
  const replicasPerNode = replicasByNode(allGroups(state));
  const candidates = nodes.filter((node) => acceptsReplicas(node, view));
  const downNodes = nodes.filter(
    (node) => node.draining !== true && !view.isAlive(node.nodeId) && replicasPerNode.has(node.nodeId),
  );
  const liveMachines = countMachines(candidates);
  // With at most `2 * liveMachines - 1` replicas, the replicas on live machines form a quorum.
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

/**
 * Returns the table's requested replica count. The larger of the two fields applies, because an older PM
 * version raises `replicas` without updating `replicasWanted`.
 */
export function targetReplicaCount({ replicas, replicasWanted = 0 }: TableInfo): number {
  return Math.max(replicas, replicasWanted);
}

/** Returns the fields of a table's record that store its current and requested replica counts. */
export function replicaCountFields(
  wanted: number,
  replicaCount: number,
): Pick<TableInfo, 'replicas' | 'replicasWanted'> {
  return replicaCount < wanted
    ? { replicas: replicaCount, replicasWanted: wanted }
    : { replicas: replicaCount };
}
