/**
 * How nodes register. PM recognizes a node by its key, and an older copy of its data folder by its start number.
 */

import { FIRST_LEVEL, SPLITS_LEVEL, USERS_LEVEL } from '../../cluster/features.js';
import { isManagerTable } from '../../cluster/manager-table.js';
import type { Boot, NodeInfo } from '../../cluster/topology.js';
import { invariant } from '../../util/assert.js';
import { PmError } from '../errors.js';
import { type Change, isReshaped, type NodeRecord, type RemovedNode, type State } from '../model.js';

export interface Registration {
  readonly registrationKey: string;
  /** What an earlier registration gave, if any. */
  readonly nodeId?: number;
  readonly clusterId?: string;
  readonly address: Omit<NodeInfo, 'nodeId' | 'boot' | 'registeredEpoch'>;
  /** Number and id of the data folder's present start. */
  readonly boot?: Boot;
  /** Feature level of the node's build. Absent: the first. */
  readonly featureLevel?: number;
  /** Addresses of all PMs that the node knows. */
  readonly pmAddresses?: readonly string[];
}

/**
 * The record of the node that registers; undefined for a new one. Throws when it can't be that node. Recovered metadata (pm/initial-metadata.ts) has no
 * keys: there a node is recognized by its id, and its first registration supplies the key.
 */
export function knownNode(state: State, from: Omit<Registration, 'address'>): NodeRecord | undefined {
  const { clusterId } = state.cluster;
  if (from.clusterId && from.clusterId !== clusterId) {
    const why = `the node belongs to cluster ${from.clusterId}, this is ${clusterId}`;
    throw new PmError('FAILED_PRECONDITION', why);
  }
  const { registrationKey, nodeId } = from;
  const isThis = (node: { readonly nodeId: number; readonly registrationKey: string }): boolean =>
    node.registrationKey === registrationKey || (node.registrationKey === '' && node.nodeId === nodeId);
  const removed = state.removedNodes.find(isThis);
  if (removed !== undefined) throw removedError(removed);
  const byKey = state.nodes.find(isThis);
  if (from.nodeId && byKey?.nodeId !== from.nodeId) {
    const why = `node ${from.nodeId} is not known here under this registration key`;
    throw new PmError('FAILED_PRECONDITION', why);
  }
  if (byKey !== undefined) refuseOlderCopy(byKey, from.boot);
  return byKey;
}

/** The change that saves a new node, or a known node's new address, feature level or start number; undefined when nothing is new. */
export function registered(state: State, registration: Registration): Change | undefined {
  const { address, registrationKey } = registration;
  const node = knownNode(state, registration);
  if (node && isSameNode(node, registration) && hasBoot(node, registration.boot)) return undefined;
  const nodeId = node?.nodeId ?? state.cluster.nextNodeId;
  const isGiven = [...state.nodes, ...state.removedNodes].some((other) => other.nodeId === nodeId);
  invariant(node !== undefined || !isGiven, "a node's id is to be given twice", { nodeId });
  const boot = registration.boot ?? node?.boot;
  const registeredEpoch = state.cluster.epoch + 1;
  const { featureLevel = FIRST_LEVEL } = registration;
  if (state.users.length > 0 && featureLevel < USERS_LEVEL) {
    const why = 'the cluster has users (ACL), of whom this version of the node knows nothing';
    throw new PmError('FAILED_PRECONDITION', why);
  }
  if (state.tables.some(isReshaped) && featureLevel < SPLITS_LEVEL) {
    const why = 'slots of the cluster were split, which this version of the node knows nothing of';
    throw new PmError('FAILED_PRECONDITION', why);
  }
  if (state.tables.some(isManagerTable) && address.managerPort === undefined) {
    const why = 'the nodes of this cluster carry the placement manager, and this one does not';
    throw new PmError('FAILED_PRECONDITION', `${why}: set manager to true, and upgrade an older version`);
  }
  const known = { nodeId, registrationKey, registeredEpoch, featureLevel };
  const putNode = {
    ...address,
    ...known,
    ...(boot && { boot }),
    ...(node?.draining && { draining: true as const }),
  };
  return node ? { putNode } : { putNode, cluster: { nextNodeId: nodeId + 1 } };
}

/** Whether the registration matches the record. Only the start number (`boot`) may differ. */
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
    'zone',
    'machine',
  ] as const;
  const isSameBuild = (node.featureLevel ?? FIRST_LEVEL) === featureLevel;
  return isSameBuild && fields.every((field) => node[field] === address[field]);
}

export function hasBoot(node: NodeRecord, boot: Boot | undefined): boolean {
  return boot === undefined || boot.number === node.boot?.number;
}

/** DATA_LOSS makes the node stop: its replicas have been given to others. */
function removedError({ nodeId, name, removedAtMs }: RemovedNode): PmError {
  const when = new Date(removedAtMs).toISOString();
  const why = `node ${nodeId} (${name}) was removed from the cluster at ${when}; with an empty data-dir it joins as a new node`;
  return new PmError('DATA_LOSS', why);
}

/** An older copy of a data folder lacks the votes and entries that the node has acknowledged since. */
export function refuseOlderCopy({ nodeId, name, boot: seen }: NodeRecord, boot: Boot | undefined): void {
  if (seen === undefined || boot === undefined || boot.number > seen.number) return;
  if (boot.number === seen.number && boot.id === seen.id) return;
  const what = boot.number < seen.number ? 'an older copy' : 'another copy';
  const why = `the data folder of node ${nodeId} (${name}) is ${what}: it has been started ${boot.number} times, the node ${seen.number}`;
  throw new PmError('DATA_LOSS', why);
}
