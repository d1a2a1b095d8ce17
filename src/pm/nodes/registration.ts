/**
 * Node registration in the placement manager (PM). A node registers when it starts, to obtain its id and to
 * record its address and feature level (the version of the cluster protocol that its build supports).
 *
 * The node's data directory holds a registration key, a secret by which PM recognizes the node, and a boot
 * counter that increases with each start. PM records the counter, so that it can detect a node that was
 * started from a stale copy of the directory.
 */

import { FIRST_LEVEL } from '../../cluster/features.js';
import { isManagerTable } from '../../cluster/manager-table.js';
import type { Boot, NodeInfo } from '../../cluster/topology.js';
import type { TopologyCounters } from '../../cluster/topology-counters.js';
import { invariant } from '../../util/assert.js';
import { PmError } from '../errors.js';
import type { Change, NodeRecord, RemovedNode, State } from '../model.js';

export interface Registration {
  readonly registrationKey: string;
  /** The identity assigned by a previous registration, if any. */
  readonly nodeId?: number;
  readonly clusterId?: string;
  readonly address: Omit<NodeInfo, 'nodeId' | 'boot' | 'registeredEpoch'>;
  /** The boot counter and random id of the node's current start. */
  readonly boot?: Boot;
  /** The feature level of the node's build. Defaults to `FIRST_LEVEL`. */
  readonly featureLevel?: number;
  /** The counters of the node's topology. */
  readonly counters?: TopologyCounters;
  /** The addresses of all PMs that the node knows. */
  readonly pmAddresses?: readonly string[];
}

/**
 * Returns the record of the registering node, or undefined for a new node. Throws if the node cannot be the
 * one that it claims to be. Recovered metadata (`pm/initial-metadata.ts`) has no registration keys, so a node
 * is then recognized by its id, and its first registration supplies the key.
 */
export function lookupRegisteredNode(
  state: State,
  request: Omit<Registration, 'address'>,
): NodeRecord | undefined {
  const { clusterId } = state.cluster;
  if (request.clusterId && request.clusterId !== clusterId) {
    const reason = `the node belongs to cluster ${request.clusterId}, but this PM manages cluster ${clusterId}`;
    throw new PmError('FAILED_PRECONDITION', reason);
  }
  const { registrationKey, nodeId } = request;
  const matches = (node: { readonly nodeId: number; readonly registrationKey: string }): boolean =>
    node.registrationKey === registrationKey || (node.registrationKey === '' && node.nodeId === nodeId);
  const removed = state.removedNodes.find(matches);
  if (removed !== undefined) throw removedError(removed);
  const byKey = state.nodes.find(matches);
  if (request.nodeId && byKey?.nodeId !== request.nodeId) {
    const reason = `node ${request.nodeId} is not registered in this cluster with the given registration key`;
    throw new PmError('FAILED_PRECONDITION', reason);
  }
  if (byKey !== undefined) rejectStaleDataDirectory(byKey, request.boot);
  return byKey;
}

/**
 * Returns the change that saves a new node, or a known node's new address, feature level or boot counter.
 * Returns undefined if nothing has changed.
 */
export function planRegistration(state: State, registration: Registration): Change | undefined {
  const { address, registrationKey } = registration;
  const node = lookupRegisteredNode(state, registration);
  if (node && isSameNode(node, registration) && isBootRecorded(node, registration.boot)) return undefined;
  const nodeId = node?.nodeId ?? state.cluster.nextNodeId;
  const isIdInUse = [...state.nodes, ...state.removedNodes].some((other) => other.nodeId === nodeId);
  invariant(node !== undefined || !isIdInUse, 'node id is already in use', { nodeId });
  const boot = registration.boot ?? node?.boot;
  const registeredEpoch = state.cluster.epoch + 1;
  const { featureLevel = FIRST_LEVEL } = registration;
  if (state.tables.some(isManagerTable) && address.managerPort === undefined) {
    const reason =
      'every node in this cluster must run the built-in placement manager, but this node does not';
    throw new PmError('FAILED_PRECONDITION', `${reason}; set manager: true in its configuration`);
  }
  const identity = { nodeId, registrationKey, registeredEpoch, featureLevel };
  const putNode = {
    ...address,
    ...identity,
    ...(boot && { boot }),
    ...(node?.draining && { draining: true as const }),
  };
  return node ? { putNode } : { putNode, cluster: { nextNodeId: nodeId + 1 } };
}

/** Returns whether the registration matches the record, ignoring the boot counter. */
export function isSameNode(node: NodeRecord, registration: Registration): boolean {
  const { address, registrationKey, featureLevel = FIRST_LEVEL } = registration;
  if (node.registrationKey !== registrationKey) return false;
  const fields = [
    'name',
    'host',
    'peerPort',
    'respPort',
    'clusterPort',
    'httpPort',
    'managerPort',
    'sentinelPort',
    'replicaPort',
    'zone',
    'machine',
  ] as const;
  const isSameBuild = (node.featureLevel ?? FIRST_LEVEL) === featureLevel;
  return isSameBuild && fields.every((field) => node[field] === address[field]);
}

export function isBootRecorded(node: NodeRecord, boot: Boot | undefined): boolean {
  return boot === undefined || boot.number === node.boot?.number;
}

/**
 * Returns the error for a removed node. `DATA_LOSS` makes the node stop, because its replicas have been
 * reassigned to other nodes.
 */
function removedError({ nodeId, name, removedAtMs }: RemovedNode): PmError {
  const when = new Date(removedAtMs).toISOString();
  const reason = `node ${nodeId} (${name}) was removed from the cluster at ${when}; to join as a new node, start it with an empty data-dir`;
  return new PmError('DATA_LOSS', reason);
}

/**
 * Throws if the node started from a stale copy of its data directory. Such a copy lacks the votes and log
 * entries that the node has acknowledged since.
 */
export function rejectStaleDataDirectory(
  { nodeId, name, boot: recorded }: NodeRecord,
  boot: Boot | undefined,
): void {
  if (recorded === undefined || boot === undefined || boot.number > recorded.number) return;
  if (boot.number === recorded.number && boot.id === recorded.id) return;
  const copyKind = boot.number < recorded.number ? 'an outdated copy' : 'a duplicate of the original';
  const reason = `the data directory of node ${nodeId} (${name}) is ${copyKind}: its boot counter is ${boot.number}, but PM has already recorded boot ${recorded.number} for this node`;
  throw new PmError('DATA_LOSS', reason);
}
