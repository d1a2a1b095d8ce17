/**
 * What the metadata begins with where nodes carry the manager and its slot is empty: the topology of the node that leads it. That is the one with
 * which the cluster was founded (node/disk/founding.ts), or its metadata is founded anew (recover.ts). A slot that
 * `talus pm move` has made begins with a mark instead, and waits for the metadata (home/mark.ts). Pure.
 */

import { FEATURE_LEVEL } from '../cluster/features.js';
import { isManagerTable } from '../cluster/manager-table.js';
import type { Topology } from '../cluster/topology.js';
import { maxOf } from '../lists.js';
import { awaitedState } from './home/arrival.js';
import { slotMoveId } from './home/mark.js';
import { emptyState, type State } from './model.js';
import { recovered } from './recovery.js';

/** Epoch of that topology as long as no manager has written. */
const FIRST_EPOCH = 1;

export interface Founder {
  /** Key of the node that begins the manager. */
  readonly registrationKey: string;
  readonly commitId: string;
  readonly nowMs: number;
}

export function foundingState(topology: Topology, founder: Founder): State {
  const { registrationKey, commitId, nowMs } = founder;
  const { clusterId, epoch, nodes, tables } = topology;
  const own = tables.find(isManagerTable);
  if (own?.movedIn) return awaitedState(clusterId, slotMoveId(own.groups[0]!.groupId));
  if (epoch !== FIRST_EPOCH) return recovered(topology, commitId, nowMs);
  const next = (ids: readonly number[]): number => maxOf(ids, 0) + 1;
  const empty = emptyState(clusterId);
  return {
    ...empty,
    cluster: {
      ...empty.cluster,
      nextNodeId: next(nodes.map(({ nodeId }) => nodeId)),
      nextTableId: next(tables.map(({ tableId }) => tableId)),
      nextGroupId: next(tables.flatMap(({ groups }) => groups.map(({ groupId }) => groupId))),
    },
    nodes: nodes.map((node) => ({ ...node, registrationKey, featureLevel: FEATURE_LEVEL })),
    tables,
  };
}
