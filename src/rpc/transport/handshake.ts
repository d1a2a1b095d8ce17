/**
 * The handshake between peers, called Hello. It is sent in the gRPC metadata of each call and of its
 * response, and identifies the sender and the node that the caller wants to reach. Both sides validate it
 * before any frame is exchanged.
 *
 * The handshake detects other clusters on the same network, nodes that have taken over an address, and
 * incompatible releases, and it distinguishes the connections of one peer. It also announces the
 * sender's address (`address-book.ts`), and echoes the callee's last run mark for disk rollback detection
 * (`run-marks.ts`).
 */

import { Metadata, type StatusObject, status } from '@grpc/grpc-js';
import { FEATURE_LEVEL } from '../../cluster/features.js';
import { describeUnsupportedPeer, isSupportedPeer } from '../../cluster/peer-support.js';
import type { Boot } from '../../cluster/topology.js';
import type { Security } from '../security/credentials.js';
import { isValidLocation, type NodeLocation } from './address-book.js';
import type { KnownBoots } from './known-boots.js';
import { formatRunMark, parseRunMark, type RunMark } from './run-marks.js';
import type { NodeId } from './transport.js';

/** Version of the peer service and its frames. Increment it for any change that older nodes cannot read. */
export const PEER_PROTOCOL_VERSION = 2;

export interface PeerIdentity {
  readonly clusterId: string;
  readonly nodeId: NodeId;
  /** The boot (process start) as recorded in the node's data directory. */
  readonly boot?: Boot;
  /** The address at which the process listens. */
  readonly location?: NodeLocation;
}

/**
 * Distinguishes the connections of one node. `boot` identifies the process, and `sequence` increases with
 * each connection that it dials.
 */
export interface ConnectionId {
  readonly boot: string;
  readonly sequence: number;
}

export interface Hello extends PeerIdentity {
  readonly connection: ConnectionId;
  /**
   * The callee's latest run mark that the caller has seen. A run mark is an increasing version of a node's
   * data directory, so a callee whose disk has only an earlier mark was rolled back.
   */
  readonly lastSeenRunMark?: RunMark;
}

export type Rejection = Pick<StatusObject, 'code' | 'details'>;

const METADATA_KEYS = {
  protocol: 'talus-protocol',
  featureLevel: 'talus-feature-level',
  clusterId: 'talus-cluster-id',
  nodeId: 'talus-node-id',
  connection: 'talus-connection',
  boot: 'talus-boot',
  to: 'talus-to',
  location: 'talus-address',
  seen: 'talus-seen',
} as const;

/**
 * Adds the Hello to `metadata` and returns it. `to` is the node that the caller wants to reach. Cluster IDs
 * are printable ASCII, as headers require.
 */
export function writeHello(
  metadata: Metadata,
  identity: PeerIdentity,
  connection: ConnectionId,
  to?: NodeId,
  lastSeenRunMark?: RunMark,
): Metadata {
  metadata.set(METADATA_KEYS.protocol, String(PEER_PROTOCOL_VERSION));
  metadata.set(METADATA_KEYS.featureLevel, String(FEATURE_LEVEL));
  metadata.set(METADATA_KEYS.clusterId, identity.clusterId);
  metadata.set(METADATA_KEYS.nodeId, String(identity.nodeId));
  metadata.set(METADATA_KEYS.connection, `${connection.boot}.${connection.sequence}`);
  const { boot, location } = identity;
  if (boot !== undefined) metadata.set(METADATA_KEYS.boot, `${boot.number}.${boot.id}`);
  if (to !== undefined) metadata.set(METADATA_KEYS.to, String(to));
  // Headers must be ASCII. A node with a non-ASCII host name can be found only through the topology.
  if (location !== undefined && /^[!-~]+$/.test(location.host))
    metadata.set(METADATA_KEYS.location, `${location.host} ${location.peerPort} ${location.managerPort}`);
  if (lastSeenRunMark !== undefined) metadata.set(METADATA_KEYS.seen, formatRunMark(lastSeenRunMark));
  return metadata;
}

/** Returns the metadata of the response, which echoes the caller's connection ID. */
export function createHelloReply(identity: PeerIdentity, hello: Hello): Metadata {
  return writeHello(new Metadata(), identity, hello.connection);
}

/**
 * Returns the caller's Hello, or the reason for rejecting it. The token is checked first, so that an
 * unauthenticated caller learns nothing else.
 *
 * The caller's boot is checked last. If an earlier boot of the same node is still connected, the caller may
 * be a clone, and must retry (`UNAVAILABLE`). If its boot is outdated or the node was removed, it must stop
 * (`DATA_LOSS`).
 */
export function validateCallerHello(
  metadata: Metadata,
  identity: PeerIdentity,
  security: Security,
  boots: KnownBoots,
  publishedLevel: number | undefined,
):
  | { readonly kind: 'hello'; readonly hello: Hello }
  | { readonly kind: 'rejected'; readonly rejection: Rejection } {
  if (!security.isAuthorized(metadata)) {
    return {
      kind: 'rejected',
      rejection: { code: status.UNAUTHENTICATED, details: 'wrong or missing cluster token' },
    };
  }
  const hello = readHello(metadata, identity, publishedLevel);
  if (typeof hello === 'string') return preconditionFailed(hello);
  if (hello.nodeId === identity.nodeId)
    return preconditionFailed(`the connecting node has the same ID as this node (${hello.nodeId})`);
  // Reject a call that is intended for another node, because it would replace the caller's live connection to
  // this node.
  const to = metadataText(metadata, METADATA_KEYS.to);
  if (to !== '' && to !== String(identity.nodeId))
    return preconditionFailed(wrongNodeMessage(identity.nodeId, to));
  const concurrentBootReason = boots.checkConcurrentBoot(hello.nodeId, hello.boot);
  if (concurrentBootReason !== undefined)
    return { kind: 'rejected', rejection: { code: status.UNAVAILABLE, details: concurrentBootReason } };
  const staleBootReason = boots.checkAndRecordBoot(hello.nodeId, hello.boot);
  if (staleBootReason !== undefined)
    return { kind: 'rejected', rejection: { code: status.DATA_LOSS, details: staleBootReason } };
  return { kind: 'hello', hello };
}

/**
 * Returns the Hello in the response to a call to the node `expected`, or a message that describes why it is
 * invalid.
 */
export function validateHelloReply(
  metadata: Metadata,
  identity: PeerIdentity,
  expected: NodeId,
  boots: KnownBoots,
  publishedLevel: number | undefined,
): Hello | string {
  const hello = readHello(metadata, identity, publishedLevel);
  if (typeof hello === 'string') return hello;
  if (hello.nodeId !== expected) return wrongNodeMessage(hello.nodeId, expected);
  return (
    boots.checkConcurrentBoot(hello.nodeId, hello.boot) ??
    boots.checkAndRecordBoot(hello.nodeId, hello.boot) ??
    hello
  );
}

function readHello(
  metadata: Metadata,
  identity: PeerIdentity,
  publishedLevel: number | undefined,
): Hello | string {
  const protocol = metadataText(metadata, METADATA_KEYS.protocol);
  if (protocol !== String(PEER_PROTOCOL_VERSION)) {
    return `peer protocol version mismatch: got ${protocol || 'unknown'}, expected ${PEER_PROTOCOL_VERSION}`;
  }
  const clusterId = metadataText(metadata, METADATA_KEYS.clusterId);
  if (clusterId !== identity.clusterId)
    return `cluster ID mismatch: got ${clusterId || 'unknown'}, expected ${identity.clusterId}`;
  const nodeId = Number(metadataText(metadata, METADATA_KEYS.nodeId));
  const connection = /^([0-9a-f]{1,32})\.(\d{1,15})$/.exec(metadataText(metadata, METADATA_KEYS.connection));
  if (!Number.isSafeInteger(nodeId) || nodeId <= 0 || connection === null) return 'malformed hello';
  if (!isSupportedPeer(Number(metadataText(metadata, METADATA_KEYS.featureLevel)), publishedLevel))
    return describeUnsupportedPeer(`node ${nodeId} or another node`);
  const [, number, id] =
    /^(\d{1,15})\.([0-9a-f]{1,32})$/.exec(metadataText(metadata, METADATA_KEYS.boot)) ?? [];
  const location = number === undefined ? undefined : readLocation(metadata, nodeId, Number(number));
  const lastSeenRunMark = parseRunMark(metadataText(metadata, METADATA_KEYS.seen));
  return {
    ...{ clusterId, nodeId, connection: { boot: connection[1]!, sequence: Number(connection[2]) } },
    ...(number !== undefined && { boot: { number: Number(number), id: id! } }),
    ...(location && { location }),
    ...(lastSeenRunMark && { lastSeenRunMark }),
  };
}

function readLocation(metadata: Metadata, nodeId: NodeId, bootNumber: number): NodeLocation | undefined {
  const [host = '', peerPort, managerPort] = metadataText(metadata, METADATA_KEYS.location).split(' ');
  const location = { nodeId, bootNumber, host, peerPort: Number(peerPort), managerPort: Number(managerPort) };
  return isValidLocation(location) ? location : undefined;
}

function wrongNodeMessage(actual: NodeId, expected: NodeId | string): string {
  return `expected node ${expected} at this address, but found node ${actual}`;
}

function preconditionFailed(details: string) {
  return { kind: 'rejected', rejection: { code: status.FAILED_PRECONDITION, details } } as const;
}

function metadataText(metadata: Metadata, key: string): string {
  const [value] = metadata.get(key);
  return typeof value === 'string' ? value : '';
}
