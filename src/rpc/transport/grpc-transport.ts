/**
 * The peer transport over gRPC: what `transport.ts` promises, on two TCP connections for each pair of nodes and direction.
 *
 * Every node dials every peer (dialed-peer.ts) and is dialled by it (accepted-peers.ts). `control`, `sync`, `request` and
 * `snapshot` go out on the streams that this node dialled; `ack`, `reply` and `snapshotAck` go back on the streams that the peer dialled. The calls that come in
 * arrive through the node's one gRPC server (rpc/services/peer-server.ts), which hands them to `accept`.
 *
 * What a caller must know:
 * - `setPeers` and `close` call `onDown` of peers that were up before they return; `send` calls no handler.
 * - An `ack`, `reply` or `snapshotAck` goes to the peer's present connection, which may be newer than the one that brought the request, and may
 *   belong to another process. The sender has given that request up by then, so it must use request ids that none of its later connections or
 *   processes uses again.
 * - Peers that dial this node are recognized by their Hello (cluster, token), not by `setPeers`: they may have a newer topology.
 * - A peer is dialed at the address that it announces in its Hello, if that is newer than the one given to `setPeers`.
 * - A full control lane breaks the connection instead of dropping messages.
 */
import type { Env } from '../../runtime/env.js';
import { type HostNames, hostNames } from '../grpc/dns-cache.js';
import type { Security } from '../security/credentials.js';
import { AcceptedPeers, type PeerCall } from './accepted-peers.js';
import { AddressBook } from './address-book.js';
import { DialledPeer, type DialledPeerOptions } from './dialed-peer.js';
import type { PeerMethodName } from './frames.js';
import type { ConnectionId, Hello, PeerIdentity } from './handshake.js';
import { KnownBoots } from './known-boots.js';
import { defaultLimits, type TransportLimits } from './limits.js';
import type { RunMarks } from './run-marks.js';
import type { LaneFigures } from './stream-writer.js';
import {
  isAnswer,
  type Lane,
  type NodeId,
  type PeerAddress,
  type PeerTransport,
  type TransportHandlers,
} from './transport.js';

export interface GrpcTransportOptions {
  readonly env: Env;
  readonly identity: PeerIdentity;
  readonly security: Security;
  readonly limits?: Partial<TransportLimits>;
  /** Called when a peer proves that this node's data folder is an older copy: the node must stop. */
  readonly outdated?: (why: string) => void;
  readonly book?: AddressBook;
  readonly runMarks?: RunMarks;
  readonly hostNames?: Pick<HostNames, 'resolve'>;
}

export class GrpcTransport implements PeerTransport {
  handlers: TransportHandlers = { onMessage: () => {}, onUp: () => {}, onDown: () => {} };
  readonly limits: TransportLimits;
  readonly figures: LaneFigures = { messages: 0, frames: 0, bytes: 0 };
  private readonly options: GrpcTransportOptions;
  private readonly dialled = new Map<NodeId, DialledPeer>();
  private readonly accepted: AcceptedPeers;
  /** A random name of this process, as later ones may have the same node id. */
  private readonly boot: string;
  private connections = 0;
  private readonly boots = new KnownBoots((nodeId) => this.accepted.connectedBoot(nodeId));
  private readonly book: AddressBook;
  /** The peers to dial, each with its address in the topology. */
  private wanted = new Map<NodeId, PeerAddress | undefined>();
  private closed = false;

  constructor(options: GrpcTransportOptions) {
    const { env, identity, security, runMarks } = options;
    this.options = options;
    this.book = options.book ?? new AddressBook();
    this.book.onChange = (nodeId) => this.redial(nodeId);
    if (runMarks !== undefined) runMarks.onAdvance = () => this.accepted.sendRunMark();
    this.limits = { ...defaultLimits, ...options.limits };
    this.boot = `${env.random.u32().toString(16)}${env.random.u32().toString(16).padStart(8, '0')}`;
    this.accepted = new AcceptedPeers({
      env,
      identity,
      security,
      limits: this.limits,
      boots: this.boots,
      runMarks,
      greeted: (hello) => this.greeted(hello),
      handlers: () => this.handlers,
      figures: this.figures,
    });
  }

  send(to: NodeId, lane: Lane, message: Buffer): boolean {
    if (isAnswer(lane)) return this.accepted.send(to, lane, message);
    return this.dialled.get(to)?.send(lane, message) ?? false;
  }

  unsentBytes(to: NodeId, lane: Lane): number {
    if (isAnswer(lane)) return this.accepted.unsentBytes(to, lane);
    return this.dialled.get(to)?.unsentBytes(lane) ?? 0;
  }

  setPeers(
    peers: readonly PeerAddress[],
    removed: readonly NodeId[] = [],
    members: readonly NodeId[] = [],
  ): void {
    if (this.closed) return;
    this.boots.setRemoved(removed);
    this.accepted.drop(removed);
    for (const nodeId of removed) this.book.forget(nodeId);
    this.wanted = new Map(members.map((nodeId) => [nodeId, undefined]));
    for (const peer of peers) this.wanted.set(peer.nodeId, peer);
    this.wanted.delete(this.options.identity.nodeId);
    for (const [nodeId, stored] of this.wanted) this.boots.learn(nodeId, stored?.boot);
    for (const nodeId of new Set([...this.dialled.keys(), ...this.wanted.keys()])) this.redial(nodeId);
  }

  /** Whether there is a connection to every peer. */
  get areAllUp(): boolean {
    return [...this.wanted.keys()].every((nodeId) => this.dialled.get(nodeId)?.isUp);
  }

  /** `host:port` of each peer, as it is dialed now. */
  get dialledAddresses(): readonly string[] {
    return [...this.dialled.values()].map(({ at }) => at);
  }

  /** Called by the gRPC server for each call of the peer service. */
  accept(method: PeerMethodName, call: PeerCall): void {
    this.accepted.accept(method, call);
  }

  async close(): Promise<void> {
    this.closed = true;
    const peers = [...this.dialled.values()];
    this.dialled.clear();
    for (const peer of peers) peer.close();
    this.accepted.close();
  }

  private greeted({ nodeId, location, seen }: Hello): void {
    if (seen !== undefined) this.options.runMarks?.checkOwn(nodeId, seen);
    if (location !== undefined) this.book.noteGreeting(location);
  }

  /** Brings the connection to a node in line with what is known of its address. */
  private redial(nodeId: NodeId): void {
    if (this.closed) return;
    const candidates = this.wanted.has(nodeId) ? this.book.candidates(nodeId, this.wanted.get(nodeId)) : [];
    const peer = this.dialled.get(nodeId);
    if (peer?.adopt(candidates)) return;
    this.dialled.delete(nodeId);
    peer?.close();
    if (candidates.length > 0) this.dialled.set(nodeId, this.dial(candidates));
  }

  private dial(candidates: readonly PeerAddress[]): DialledPeer {
    const { env, identity, security, runMarks } = this.options;
    const options: DialledPeerOptions = {
      env,
      identity,
      security,
      limits: this.limits,
      boots: this.boots,
      hostNames: this.options.hostNames ?? hostNames,
      runMarks,
      greeted: (hello) => this.greeted(hello),
      outdated: (why) => this.options.outdated?.(why),
      nextConnection: () => this.nextConnection(),
      handlers: () => this.handlers,
      figures: this.figures,
    };
    return new DialledPeer(options, candidates);
  }

  private nextConnection(): ConnectionId {
    this.connections++;
    return { boot: this.boot, sequence: this.connections };
  }
}
