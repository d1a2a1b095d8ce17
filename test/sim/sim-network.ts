/**
 * The simulated network between nodes. It provides the guarantees of `src/rpc/transport/transport.ts`, and no
 * others.
 *
 * Like the real transport, it models two connections per pair of nodes, each with several streams:
 * - Each node dials each peer. `control`, `sync`, `request` and `snapshot` use the dialed connection. `ack`,
 *   `reply` and `snapshotAck` use the newest connection accepted from that peer.
 * - A blocked link initially loses nothing: messages wait, and arrive when the link heals. If it does not
 *   heal in time, the connection breaks and the messages are lost. A new connection is then dialed.
 * - After a connection breaks, the acceptor may still receive a prefix of each stream until it accepts the
 *   dialer's next connection. The dialer receives nothing after `onDown`.
 * - When a process dies, its connections close immediately. When a machine loses power, they go silent.
 * - For some seeds the network is unreliable for Raft messages, beyond what a real transport does. It drops,
 *   duplicates and reorders them, and delivers them after their connection broke. Requests and replies keep
 *   the guarantees above.
 */
import { crc32c } from '@node-rs/crc32';
import {
  isResponseStream,
  type NodeId,
  type PeerAddress,
  type PeerTransport,
  type StreamKind,
  type TransportHandlers,
} from '../../src/rpc/transport/transport.js';
import type { Random } from '../../src/runtime/random.js';
import type { Owner, Scheduler } from './scheduler.js';
import { Connection, STREAM_CODES } from './sim-connection.js';
import { type StreamFault, StreamFaults } from './stream-faults.js';

/** Streams whose messages may be reordered, duplicated or dropped. */
const RAFT_STREAMS: ReadonlySet<StreamKind> = new Set(['control', 'sync', 'ack']);

export interface NetworkSettings {
  /** Range of the one-way delay. Each message gets a random delay. */
  readonly delayUsMin: number;
  readonly delayUsMax: number;
  /** One in this many messages takes up to `slowUsMax`. 0 disables slow messages. */
  readonly slowEvery: number;
  readonly slowUsMax: number;
  readonly reconnectUsMax: number;
  /** Maximum time until a blocked link breaks its connections. */
  readonly keepaliveUsMax: number;
  /** Maximum unsent bytes per stream. */
  readonly streamBytesMax: number;
  readonly unreliable: UnreliableSettings | undefined;
}

/**
 * Faults for Raft messages. Each `...Every` field affects one in that many messages; 0 disables the fault.
 */
export interface UnreliableSettings {
  readonly lostEvery: number;
  readonly repeatedEvery: number;
  readonly strayEvery: number;
  /** Maximum extra delay of a reordered message. */
  readonly strayUsMax: number;
}

export interface NetworkTap {
  sent(from: NodeId, to: NodeId, stream: StreamKind, message: Buffer): void;
  counted(what: string): void;
  /** Called before a send. Returns true if the sender crashed at this point. */
  effect(from: Owner): boolean;
}

export class SimNetwork {
  private readonly listening = new Map<NodeId, SimTransport>();
  /** Blocked directed links. Maps `from * 1000 + to` to a number that identifies the blockage. */
  private readonly blockedLinks = new Map<number, number>();
  private blockNumber = 0;
  private isHealed = false;
  private readonly connections = new Set<Connection>();
  readonly streamFaults = new StreamFaults((from, to) => this.resume(from, to));

  constructor(
    readonly scheduler: Scheduler,
    readonly random: Random,
    readonly settings: NetworkSettings,
    readonly tap: NetworkTap,
  ) {}

  /** Registers a newly started process and returns its transport. */
  listen(nodeId: NodeId, owner: Owner): SimTransport {
    const transport = new SimTransport(this, nodeId, owner);
    this.listening.set(nodeId, transport);
    return transport;
  }

  /** Removes a dead process. If `silent` is true, its peers only find out through a keepalive timeout. */
  died(transport: SimTransport, silent: boolean): void {
    if (this.listening.get(transport.nodeId) === transport) this.listening.delete(transport.nodeId);
    for (const connection of [...this.connections]) {
      if (connection.dialer !== transport && connection.acceptor !== transport) continue;
      const noticeUs = silent ? this.random.below(this.settings.keepaliveUsMax) : this.delayUs();
      this.scheduler.after(noticeUs, 'net peer gone', undefined, () => this.break(connection));
    }
  }

  isBlocked(from: NodeId, to: NodeId): boolean {
    return this.blockedLinks.has(from * 1000 + to);
  }

  /** Blocks one direction. Its connections break unless it heals in time. */
  partition(from: NodeId, to: NodeId): void {
    if (this.isBlocked(from, to)) return;
    const number = this.hold(from, to);
    for (const connection of this.connections) {
      if (!connection.uses(from, to)) continue;
      this.breakLater(connection, () => this.blockedLinks.get(from * 1000 + to) === number);
    }
  }

  /** Blocks one direction without breaking connections. All messages arrive when it heals. */
  clog(from: NodeId, to: NodeId): void {
    if (!this.isBlocked(from, to)) this.hold(from, to);
  }

  /** Makes a process miss its keepalives for `forUs`. Connections with a shorter keepalive timeout break. */
  silence(nodeId: NodeId, forUs: number): void {
    const transport = this.listening.get(nodeId);
    if (transport === undefined) return;
    const untilUs = this.scheduler.nowUs + forUs;
    for (const connection of this.connections) {
      if (connection.dialer !== transport && connection.acceptor !== transport) continue;
      this.breakLater(connection, () => this.scheduler.nowUs < untilUs && transport.owner.alive);
    }
  }

  private hold(from: NodeId, to: NodeId): number {
    const number = ++this.blockNumber;
    this.blockedLinks.set(from * 1000 + to, number);
    return number;
  }

  private breakLater(connection: Connection, still: () => boolean): void {
    const afterUs = this.random.below(this.settings.keepaliveUsMax);
    this.scheduler.after(afterUs, 'net keepalive', undefined, () => {
      if (still()) this.break(connection);
    });
  }

  heal(from: NodeId, to: NodeId): void {
    if (this.blockedLinks.delete(from * 1000 + to)) this.resume(from, to);
  }

  private resume(from: NodeId, to: NodeId): void {
    for (const connection of this.connections) connection.resume(from, to);
  }

  /** Heals all links, and disables stream limits, slow messages and unreliable delivery. */
  healAll(): void {
    this.isHealed = true;
    for (const link of [...this.blockedLinks.keys()]) this.heal(Math.floor(link / 1000), link % 1000);
  }

  /** Resets the connections that `dialer` has opened to `acceptor`. */
  reset(dialer: NodeId, acceptor: NodeId): void {
    for (const connection of [...this.connections]) {
      if (connection.dialer.nodeId === dialer && connection.acceptor.nodeId === acceptor)
        this.break(connection);
    }
  }

  /**
   * Returns one delay for each out-of-order delivery of a message (none if it is dropped), or undefined for
   * normal delivery.
   */
  strayDelaysUs(stream: StreamKind, fault: StreamFault | undefined): readonly number[] | undefined {
    if (!RAFT_STREAMS.has(stream)) return undefined;
    if (fault === 'drop') return this.strays('message lost', 0, 0);
    if (fault === 'duplicate') return this.strays('message repeated', 2, this.settings.delayUsMax);
    const { unreliable } = this.settings;
    if (unreliable === undefined || this.isHealed) return undefined;
    const { lostEvery, repeatedEvery, strayEvery, strayUsMax } = unreliable;
    const chance = (every: number): boolean => every > 0 && this.random.below(every) === 0;
    if (chance(lostEvery)) return this.strays('message lost', 0, 0);
    if (chance(repeatedEvery)) return this.strays('message repeated', 2, strayUsMax);
    return chance(strayEvery) ? this.strays('message out of order', 1, strayUsMax) : undefined;
  }

  private strays(what: string, count: number, lateUsMax: number): readonly number[] {
    this.tap.counted(what);
    return Array.from({ length: count }, () => this.delayUs() + this.random.below(lateUsMax));
  }

  streamFull(): false {
    this.tap.counted('stream full');
    return false;
  }

  get streamBytesMax(): number {
    return this.isHealed ? Number.POSITIVE_INFINITY : this.settings.streamBytesMax;
  }

  delayUs(): number {
    const { delayUsMin, delayUsMax, slowEvery, slowUsMax } = this.settings;
    const slow = slowEvery > 0 && !this.isHealed && this.random.below(slowEvery) === 0;
    return delayUsMin + this.random.below((slow ? slowUsMax : delayUsMax) - delayUsMin + 1);
  }

  dial(dialer: SimTransport, to: NodeId, attempt: object): void {
    this.scheduler.after(this.delayUs() + this.delayUs(), 'net dial', dialer.owner, () => {
      if (!dialer.wants(to, attempt)) return;
      const acceptor = this.listening.get(to);
      const reachable =
        acceptor !== undefined && !this.isBlocked(dialer.nodeId, to) && !this.isBlocked(to, dialer.nodeId);
      if (!reachable || this.random.below(16) === 0) return dialer.dialAgain(to, attempt);
      this.accept(dialer, acceptor, attempt);
    });
  }

  /** The acceptor may be paused or may die before it responds. The dialer then retries. */
  private accept(dialer: SimTransport, acceptor: SimTransport, attempt: object): void {
    let replied = false;
    let late = false;
    this.scheduler.after(this.settings.keepaliveUsMax, 'net no answer', dialer.owner, () => {
      late = true;
      if (!replied) dialer.dialAgain(acceptor.nodeId, attempt);
    });
    this.scheduler.after(1, 'net accept', acceptor.owner, () => {
      if (late || !dialer.owner.alive) return;
      const connection = new Connection(this, dialer, acceptor);
      this.connections.add(connection);
      acceptor.accepted.get(dialer.nodeId)?.replace();
      acceptor.accepted.set(dialer.nodeId, connection);
      this.scheduler.after(this.delayUs(), 'net up', dialer.owner, () => {
        if (late) return this.break(connection);
        replied = true;
        if (connection.broken) return dialer.dialAgain(acceptor.nodeId, attempt);
        if (!dialer.wants(acceptor.nodeId, attempt)) return this.break(connection);
        connection.up = true;
        dialer.connected(acceptor.nodeId, connection);
      });
    });
  }

  break(connection: Connection): void {
    if (connection.broken) return;
    connection.break();
    this.connections.delete(connection);
    const { dialer, acceptor } = connection;
    if (!connection.up) return;
    this.scheduler.after(1, 'net down', dialer.owner, () => dialer.disconnected(acceptor.nodeId, connection));
  }
}

/** The transport of one process. */
export class SimTransport implements PeerTransport {
  handlers: TransportHandlers = { onMessage: () => {}, onUp: () => {}, onDown: () => {} };
  /** The newest connection accepted from each peer. */
  readonly accepted = new Map<NodeId, Connection>();
  private readonly dialed = new Map<NodeId, Connection>();
  /** The peers to stay connected to, each with a token that identifies the current attempt. */
  private attempts = new Map<NodeId, object>();

  constructor(
    private readonly network: SimNetwork,
    readonly nodeId: NodeId,
    readonly owner: Owner,
  ) {}

  send(to: NodeId, stream: StreamKind, message: Buffer): boolean {
    if (!this.owner.alive || this.network.tap.effect(this.owner)) return false;
    const connection = isResponseStream(stream) ? this.accepted.get(to) : this.dialed.get(to);
    if (connection === undefined || connection.broken) return false;
    this.network.scheduler.trace.fold(STREAM_CODES[stream] + message.length * 8);
    this.network.scheduler.trace.fold(crc32c(message));
    this.network.tap.sent(this.nodeId, to, stream, message);
    return connection.send(stream, message);
  }

  /** Always 0, because the simulated network accepts messages immediately. */
  unsentBytes(): number {
    return 0;
  }

  setPeers(peers: readonly PeerAddress[]): void {
    const wanted = new Map<NodeId, object>();
    for (const { nodeId } of peers) wanted.set(nodeId, this.attempts.get(nodeId) ?? {});
    const before = this.attempts;
    this.attempts = wanted;
    for (const nodeId of before.keys()) if (!wanted.has(nodeId)) this.drop(nodeId);
    for (const [nodeId, attempt] of wanted) if (!before.has(nodeId)) this.network.dial(this, nodeId, attempt);
  }

  async close(): Promise<void> {
    this.setPeers([]);
    for (const connection of this.accepted.values()) this.network.break(connection);
    this.network.died(this, false);
  }

  wants(to: NodeId, attempt: object): boolean {
    return this.attempts.get(to) === attempt;
  }

  dialAgain(to: NodeId, attempt: object): void {
    const delayUs = this.network.random.below(this.network.settings.reconnectUsMax);
    this.network.scheduler.after(delayUs, 'net redial', this.owner, () => {
      if (this.wants(to, attempt)) this.network.dial(this, to, attempt);
    });
  }

  connected(to: NodeId, connection: Connection): void {
    this.dialed.set(to, connection);
    this.handlers.onUp(to);
  }

  disconnected(from: NodeId, connection: Connection): void {
    if (this.dialed.get(from) !== connection) return;
    this.dialed.delete(from);
    const attempt = this.attempts.get(from);
    if (attempt !== undefined) this.dialAgain(from, attempt);
    this.handlers.onDown(from);
  }

  private drop(nodeId: NodeId): void {
    const connection = this.dialed.get(nodeId);
    this.dialed.delete(nodeId);
    if (connection === undefined) return;
    this.network.break(connection);
    this.handlers.onDown(nodeId);
  }
}
