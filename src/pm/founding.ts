/**
 * The initial metadata for an empty manager's slot, built from the topology of the node that leads the slot. Pure.
 *
 * That topology is either the first one of a new cluster (node/disk/founding.ts), or one from which lost metadata is recovered (recover.ts). A slot
 * made by `talus pm move` gets only a mark instead, and waits for the metadata (home/mark.ts).
 */

import { FEATURE_LEVEL } from '../cluster/features.js';
import { isManagerTable } from '../cluster/manager-table.js';
import type { Topology } from '../cluster/topology.js';
import { maxOf } from '../lists.js';
import { awaitedState } from './home/arrival.js';
import { slotMoveId } from './home/mark.js';
import { emptyState, type State } from './model.js';
import { recovered } from './recovery.js';

/** Epoch of a new cluster's topology before any manager has written. */
const FIRST_EPOCH = 1;

export interface Founder {
  /** Registration key of the node whose manager writes the initial metadata. */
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
