/**
 * The gRPC implementation of `PeerTransport`, which carries all messages between nodes. It uses two TCP
 * connections per pair of nodes in each direction.
 *
 * Every node dials every peer (`dialed-peer.ts`) and is dialed by it (`accepted-peers.ts`). `control`,
 * `sync`, `request` and `snapshot` messages are sent on the streams that this node dialed. `ack`, `reply` and
 * `snapshotAck` messages are returned on the streams that the peer dialed. The node's gRPC server
 * (`rpc/services/peer-server.ts`) passes incoming calls to `accept`.
 *
 * Notes for callers:
 * - Before they return, `setPeers` and `close` call `onDown` for each connected peer that they disconnect.
 *   `send` never calls a handler.
 * - An `ack`, `reply` or `snapshotAck` goes to the peer's current connection, which may be newer than the one
 *   that carried the request, and may even belong to another process. The sender has abandoned the request by
 *   then, so it must never reuse request IDs across connections or restarts.
 * - Incoming connections are authorized by their handshake (cluster ID and token), not by `setPeers`, because
 *   the peer may have a newer topology.
 * - A peer is dialed at the address announced in its handshake, if that is newer than the one passed to
 *   `setPeers`.
 * - If the control stream's queue is full, the connection is closed instead of dropping messages.
 */
import type { Env } from '../../runtime/env.js';
import { type DnsCache, dnsCache } from '../grpc/dns-cache.js';
import type { Security } from '../security/credentials.js';
import { AcceptedPeers, type PeerCall } from './accepted-peers.js';
import { AddressBook } from './address-book.js';
import { DialedPeer, type DialedPeerOptions } from './dialed-peer.js';
import type { PeerMethodName } from './frames.js';
import type { ConnectionId, Hello, PeerIdentity } from './handshake.js';
import { KnownBoots } from './known-boots.js';
import { defaultLimits, type TransportLimits } from './limits.js';
import type { RunMarks } from './run-marks.js';
import type { StreamStats } from './stream-writer.js';
import {
  isResponseStream,
  type NodeId,
  type PeerAddress,
  type PeerTransport,
  type StreamKind,
  type TransportHandlers,
} from './transport.js';

export interface GrpcTransportOptions {
  readonly env: Env;
  readonly identity: PeerIdentity;
  readonly security: Security;
  readonly limits?: Partial<TransportLimits>;
  /** Called when a peer proves that this node's data directory is a stale copy. The node must then stop. */
  readonly onOutdated?: (reason: string) => void;
  readonly addressBook?: AddressBook;
  /**
   * The *run marks*, or data directory versions, of this node and its peers. A peer's handshake echoes the
   * last mark that it saw from this node, which reveals a rollback of this node's disk.
   */
  readonly runMarks?: RunMarks;
  readonly hostNames?: Pick<DnsCache, 'resolve'>;
}

export class GrpcTransport implements PeerTransport {
  handlers: TransportHandlers = { onMessage: () => {}, onUp: () => {}, onDown: () => {} };
  readonly limits: TransportLimits;
  readonly stats: StreamStats = { messages: 0, frames: 0, bytes: 0 };
  private readonly options: GrpcTransportOptions;
  private readonly dialedPeers = new Map<NodeId, DialedPeer>();
  private readonly acceptedPeers: AcceptedPeers;
  /**
   * A random identifier of this process, which distinguishes it from other processes with the same node ID.
   */
  private readonly processToken: string;
  private connectionCount = 0;
  /**
   * The latest known boot (process start) of each peer, used to reject peers with a stale or cloned data
   * directory.
   */
  private readonly boots = new KnownBoots((nodeId) => this.acceptedPeers.connectedBoot(nodeId));
  private readonly addressBook: AddressBook;
  /** The peers to dial, each with its address in the topology if it has one. */
  private desiredPeers = new Map<NodeId, PeerAddress | undefined>();
  private publishedLevel: number | undefined;
  private closed = false;

  constructor(options: GrpcTransportOptions) {
    const { env, identity, security, runMarks } = options;
    this.options = options;
    this.addressBook = options.addressBook ?? new AddressBook();
    this.addressBook.onChange = (nodeId) => this.redial(nodeId);
    if (runMarks !== undefined) runMarks.onAdvance = () => this.acceptedPeers.sendRunMark();
    this.limits = { ...defaultLimits, ...options.limits };
    this.processToken = `${env.random.u32().toString(16)}${env.random.u32().toString(16).padStart(8, '0')}`;
    this.acceptedPeers = new AcceptedPeers({
      env,
      identity,
      security,
      limits: this.limits,
      boots: this.boots,
      publishedLevel: () => this.publishedLevel,
      runMarks,
      onHello: (hello) => this.onHello(hello),
      handlers: () => this.handlers,
      stats: this.stats,
    });
  }

  send(to: NodeId, streamKind: StreamKind, message: Buffer): boolean {
    if (isResponseStream(streamKind)) return this.acceptedPeers.send(to, streamKind, message);
    return this.dialedPeers.get(to)?.send(streamKind, message) ?? false;
  }

  unsentBytes(to: NodeId, streamKind: StreamKind): number {
    if (isResponseStream(streamKind)) return this.acceptedPeers.unsentBytes(to, streamKind);
    return this.dialedPeers.get(to)?.unsentBytes(streamKind) ?? 0;
  }

  setPeers(
    peers: readonly PeerAddress[],
    removed: readonly NodeId[] = [],
    members: readonly NodeId[] = [],
    publishedLevel?: number,
  ): void {
    if (this.closed) return;
    this.publishedLevel = publishedLevel;
    this.boots.setRemoved(removed);
    this.acceptedPeers.disconnectRemoved(removed);
    for (const nodeId of removed) this.addressBook.forget(nodeId);
    this.desiredPeers = new Map(members.map((nodeId) => [nodeId, undefined]));
    for (const peer of peers) this.desiredPeers.set(peer.nodeId, peer);
    this.desiredPeers.delete(this.options.identity.nodeId);
    for (const [nodeId, stored] of this.desiredPeers) this.boots.recordFromTopology(nodeId, stored?.boot);
    for (const nodeId of new Set([...this.dialedPeers.keys(), ...this.desiredPeers.keys()]))
      this.redial(nodeId);
  }

  /** True if this node is connected to every peer. */
  get areAllPeersUp(): boolean {
    return [...this.desiredPeers.keys()].every((nodeId) => this.dialedPeers.get(nodeId)?.isUp);
  }

  /** The `host:port` at which each peer is currently dialed. */
  get dialedAddresses(): readonly string[] {
    return [...this.dialedPeers.values()].map(({ at }) => at);
  }

  /** Accepts an incoming call of the peer service from the gRPC server. */
  accept(method: PeerMethodName, call: PeerCall): void {
    this.acceptedPeers.accept(method, call);
  }

  async close(): Promise<void> {
    this.closed = true;
    const peers = [...this.dialedPeers.values()];
    this.dialedPeers.clear();
    for (const peer of peers) peer.close();
    this.acceptedPeers.close();
  }

  private onHello({ nodeId, location, lastSeenRunMark }: Hello): void {
    if (lastSeenRunMark !== undefined) this.options.runMarks?.checkOwn(nodeId, lastSeenRunMark);
    if (location !== undefined) this.addressBook.recordAnnounced(location);
  }

  /** Dials, redials or disconnects a node according to its currently known addresses. */
  private redial(nodeId: NodeId): void {
    if (this.closed) return;
    const candidates = this.desiredPeers.has(nodeId)
      ? this.addressBook.candidates(nodeId, this.desiredPeers.get(nodeId))
      : [];
    const peer = this.dialedPeers.get(nodeId);
    if (peer?.updateCandidates(candidates)) return;
    this.dialedPeers.delete(nodeId);
    peer?.close();
    if (candidates.length > 0) this.dialedPeers.set(nodeId, this.dial(candidates));
  }

  private dial(candidates: readonly PeerAddress[]): DialedPeer {
    const { env, identity, security, runMarks } = this.options;
    const options: DialedPeerOptions = {
      env,
      identity,
      security,
      limits: this.limits,
      boots: this.boots,
      publishedLevel: () => this.publishedLevel,
      hostNames: this.options.hostNames ?? dnsCache,
      runMarks,
      onHello: (hello) => this.onHello(hello),
      onOutdated: (reason) => this.options.onOutdated?.(reason),
      nextConnectionId: () => this.nextConnectionId(),
      handlers: () => this.handlers,
      stats: this.stats,
    };
    return new DialedPeer(options, candidates);
  }

  private nextConnectionId(): ConnectionId {
    this.connectionCount++;
    return { boot: this.processToken, sequence: this.connectionCount };
  }
}
