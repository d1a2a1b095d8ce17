/**
 * The client side of the peer transport: maintains this node's outgoing connection to one peer, and redials
 * with capped exponential backoff. If the peer has several candidate addresses, they are tried in rotation. A
 * host name is resolved before the connect deadline starts.
 *
 * A connection consists of two gRPC channels (control and bulk) and four streams (Control, BinlogSync,
 * Forward and Snapshot), which open and close together. It is up once the peer has sent its Hello handshake
 * on all four streams, and down as soon as any of them ends. Each attempt uses new channels, so it is
 * unaffected by the backoff of grpc-js and by data buffered in an old socket.
 *
 * Invariants:
 * - `onUp` and `onDown` alternate.
 * - After a connection breaks, no frame is delivered from it or sent on it.
 * - `onDown` is never called from within `send`.
 */
import type { Socket } from 'node:net';
import { Client, type ClientDuplexStream, type ServiceError, status } from '@grpc/grpc-js';
import type { Env, Timer } from '../../runtime/env.js';
import { type DnsCache, extractHostName, grpcTarget } from '../grpc/dns-cache.js';
import { withoutAddressAsServerName } from '../grpc/server-name.js';
import { tapSocket } from '../grpc/socket-tap.js';
import { hostPort, type Security } from '../security/credentials.js';
import { isSameAddress } from './address-book.js';
import { type Frames, type PeerMethodName, peerMethods } from './frames.js';
import {
  type ConnectionId,
  type Hello,
  type PeerIdentity,
  validateHelloReply,
  writeHello,
} from './handshake.js';
import type { KnownBoots } from './known-boots.js';
import { channelOptions, type TransportLimits } from './limits.js';
import { parseRunMark, type RunMarks } from './run-marks.js';
import { type StreamStats, StreamWriter } from './stream-writer.js';
import type { DialedStreamKind, PeerAddress, StreamKind, TransportHandlers } from './transport.js';

export interface DialedPeerOptions {
  readonly env: Env;
  readonly identity: PeerIdentity;
  readonly security: Security;
  readonly limits: TransportLimits;
  /**
   * The latest known boot (process start) of each peer, used to reject peers with a stale or cloned data
   * directory.
   */
  readonly boots: KnownBoots;
  /** Returns the feature level in the topology (`cluster/peer-support.ts`). */
  readonly publishedLevel: () => number | undefined;
  readonly hostNames: Pick<DnsCache, 'resolve'>;
  /**
   * Stores the peer's *run marks*, the version numbers of its data directory, which arrive as responses on
   * the Control stream. The last one is echoed in each Hello, so that the peer can detect a rollback of its
   * disk.
   */
  readonly runMarks: RunMarks | undefined;
  /** Called with the peer's Hello when the connection comes up. */
  readonly onHello: (hello: Hello) => void;
  /**
   * Called when the peer knows a later boot of this node, which means that this process runs on a stale copy
   * of its data directory.
   */
  readonly onOutdated: (reason: string) => void;
  /** Returns the ID for a new connection. */
  readonly nextConnectionId: () => ConnectionId;
  readonly handlers: () => TransportHandlers;
  readonly stats: StreamStats;
}

const LOGGED_FAILURES_MAX = 16;

export class DialedPeer {
  /** The address of the current or next attempt. */
  private address: PeerAddress;
  private candidates: readonly PeerAddress[];
  private readonly options: DialedPeerOptions;
  private connection: Connection | undefined;
  private retryTimer: Timer | undefined;
  private failures = 0;
  /** The reasons that were logged since the peer was last up. */
  private readonly loggedFailures = new Set<string>();
  private closed = false;

  /** `candidates` must not be empty. */
  constructor(options: DialedPeerOptions, candidates: readonly PeerAddress[]) {
    this.options = options;
    this.candidates = candidates;
    this.address = candidates[0]!;
    this.dial();
  }

  get isUp(): boolean {
    return this.connection?.isUp === true;
  }

  /**
   * Switches to new candidate addresses if the current attempt or connection can continue with them. Returns
   * false if the peer must be redialed instead.
   */
  updateCandidates(candidates: readonly PeerAddress[]): boolean {
    const isKnown = (address: PeerAddress): boolean =>
      this.candidates.some((known) => isSameAddress(known, address));
    if (!candidates.some((address) => isSameAddress(address, this.address))) return false;
    if (!this.isUp && !isKnown(candidates[0]!)) return false;
    this.candidates = candidates;
    return true;
  }

  send(streamKind: DialedStreamKind, message: Buffer): boolean {
    return this.connection?.send(streamKind, message) ?? false;
  }

  unsentBytes(streamKind: DialedStreamKind): number {
    return this.connection?.unsentBytes(streamKind) ?? 0;
  }

  /** Closes the connection, and calls `onDown` if it was up. */
  close(): void {
    if (this.closed) return;
    this.retryTimer?.cancel();
    const { connection } = this;
    this.closed = true;
    this.connection = undefined;
    if (connection?.end()) this.options.handlers().onDown(this.address.nodeId);
  }

  private dial(): void {
    const name = extractHostName(this.at);
    if (name === undefined) return this.connect();
    this.options.hostNames.resolve(name).then(
      () => this.connect(),
      (error: Error) => this.failed(false, `cannot resolve ${name}: ${error.message}`),
    );
  }

  private connect(): void {
    if (this.closed) return;
    const connection: Connection = new Connection(this.options, this.address, {
      onUp: (hello) => this.handleUp(hello),
      onEnd: (wasUp, reason) => this.handleEnd(connection, wasUp, reason),
    });
    this.connection = connection;
  }

  private handleUp(hello: Hello): void {
    this.failures = 0;
    this.loggedFailures.clear();
    this.options.env.log.info('peer is up', { peer: this.address.nodeId, at: this.at });
    this.options.handlers().onUp(this.address.nodeId);
    this.options.onHello(hello);
  }

  private handleEnd(connection: Connection, wasUp: boolean, reason: string): void {
    if (connection !== this.connection) return;
    this.connection = undefined;
    this.failed(wasUp, reason);
  }

  private failed(wasUp: boolean, reason: string): void {
    if (this.closed) return;
    const position = this.candidates.findIndex((address) => isSameAddress(address, this.address));
    // Log each distinct reason only once, because a peer that stays down is redialed every second
    // indefinitely.
    const { loggedFailures } = this;
    if (wasUp || (position === 0 && !loggedFailures.has(reason))) {
      if (loggedFailures.size === LOGGED_FAILURES_MAX) loggedFailures.clear();
      loggedFailures.add(reason);
      this.options.env.log.warn('peer is down', { peer: this.address.nodeId, at: this.at, why: reason });
    }
    this.address = this.candidates[wasUp ? 0 : (position + 1) % this.candidates.length]!;
    this.retryTimer = this.options.env.after(this.nextDelayMs(), () => this.dial());
    if (wasUp) this.options.handlers().onDown(this.address.nodeId);
  }

  /**
   * Returns the backoff delay, which doubles with each consecutive failure up to a limit. Half of it is
   * random jitter, so that nodes do not redial in lockstep.
   */
  private nextDelayMs(): number {
    const { reconnectDelayMinMs, reconnectDelayMaxMs } = this.options.limits;
    const delayMs = Math.min(reconnectDelayMaxMs, reconnectDelayMinMs * 2 ** Math.min(this.failures, 20));
    this.failures++;
    return delayMs * (0.5 + this.options.env.random.float() / 2);
  }

  /** The `host:port` of the current or next attempt. */
  get at(): string {
    return hostPort(this.address.host, this.address.port);
  }
}

interface ConnectionEvents {
  onUp(hello: Hello): void;
  /** Called exactly once. `wasUp` is true if `onUp` was called before. */
  onEnd(wasUp: boolean, reason: string): void;
}

type PeerStream = ClientDuplexStream<Frames, Frames>;

interface Channel {
  readonly client: Client;
  /** The channel's sockets. There is more than one if grpc-js has reconnected. */
  readonly sockets: Socket[];
  readonly streams: PeerStream[];
}

/** A single connection attempt, and the resulting connection if it succeeds. It is never reused. */
class Connection {
  private readonly options: DialedPeerOptions;
  private readonly address: PeerAddress;
  private readonly events: ConnectionEvents;
  private readonly channels: readonly Channel[];
  private readonly writers: Readonly<Record<DialedStreamKind, StreamWriter>>;
  private readonly deadline: Timer;
  private pendingHandshakes: number;
  private state: 'connecting' | 'up' | 'ended' = 'connecting';

  constructor(options: DialedPeerOptions, address: PeerAddress, events: ConnectionEvents) {
    this.options = options;
    this.address = address;
    this.events = events;
    const id = options.nextConnectionId();
    const control = this.openChannel();
    const bulk = this.openChannel();
    this.channels = [control, bulk];
    const controlStream = this.openStream(control, 'Control', id);
    const syncStream = this.openStream(bulk, 'BinlogSync', id, 'ack');
    const forwardStream = this.openStream(bulk, 'Forward', id, 'reply');
    const snapshotStream = this.openStream(bulk, 'Snapshot', id, 'snapshotAck');
    this.pendingHandshakes = control.streams.length + bulk.streams.length;
    this.writers = {
      control: this.createWriter('control', controlStream),
      sync: this.createWriter('sync', syncStream),
      request: this.createWriter('request', forwardStream),
      snapshot: this.createWriter('snapshot', snapshotStream),
    };
    this.deadline = options.env.after(options.limits.connectTimeoutMs, () =>
      this.fail('connection attempt timed out'),
    );
  }

  get isUp(): boolean {
    return this.state === 'up';
  }

  send(streamKind: DialedStreamKind, message: Buffer): boolean {
    if (this.state !== 'up') return false;
    if (this.writers[streamKind].send(message)) return true;
    // A live connection never drops control messages, so it is closed if the control stream's queue is full.
    // The writer is closed first, so that no later message can be sent after the dropped one.
    if (streamKind === 'control') {
      this.writers.control.close();
      this.options.env.defer(() => this.fail('the send queue of the control stream is full'));
    }
    return false;
  }

  unsentBytes(streamKind: DialedStreamKind): number {
    return this.writers[streamKind].unsentBytes;
  }

  /** Closes the connection without calling any handlers. Returns true if it was up. */
  end(): boolean {
    const wasUp = this.state === 'up';
    if (this.state === 'ended') return false;
    this.state = 'ended';
    this.deadline.cancel();
    for (const writer of Object.values(this.writers)) writer.close();
    for (const channel of this.channels) destroyChannel(channel);
    return wasUp;
  }

  private fail(reason: string): void {
    if (this.state === 'ended') return;
    const wasUp = this.end();
    this.events.onEnd(wasUp, reason);
  }

  private openChannel(): Channel {
    const { security, limits } = this.options;
    const { address } = this;
    const sockets: Socket[] = [];
    const credentials = tapSocket(withoutAddressAsServerName(security.channelCredentials), (socket) => {
      sockets.push(socket);
      if (this.state === 'ended') socket.destroy();
    });
    const client = new Client(
      grpcTarget(hostPort(address.host, address.port)),
      credentials,
      channelOptions(limits),
    );
    return { client, sockets, streams: [] };
  }

  private openStream(
    channel: Channel,
    name: PeerMethodName,
    id: ConnectionId,
    responseKind?: StreamKind,
  ): PeerStream {
    const { identity, security, boots, runMarks, publishedLevel } = this.options;
    const { nodeId } = this.address;
    const { path, requestSerialize, responseDeserialize } = peerMethods[name];
    const hello = writeHello(security.callMetadata(), identity, id, nodeId, runMarks?.lastSeen(nodeId));
    const stream = channel.client.makeBidiStreamRequest(path, requestSerialize, responseDeserialize, hello);
    channel.streams.push(stream);
    stream.on('metadata', (metadata) => {
      const helloOrError = validateHelloReply(metadata, identity, nodeId, boots, publishedLevel());
      if (typeof helloOrError === 'string') this.fail(helloOrError);
      else this.handleHandshakeReply(helloOrError);
    });
    stream.on('data', (frames: Frames) => this.onFrames(frames, responseKind));
    stream.on('error', (error: ServiceError) => {
      if (error.code === status.DATA_LOSS) this.options.onOutdated(describeError(error));
      this.fail(describeError(error));
    });
    stream.on('end', () => this.fail('closed by the peer'));
    return stream;
  }

  private createWriter(streamKind: DialedStreamKind, sink: PeerStream): StreamWriter {
    const { env, limits, stats } = this.options;
    const { messageBytesMax, unsentBytesMax } = limits;
    // Client requests arrive one at a time, so they are batched over an event loop iteration. Messages from
    // replicas are already batched.
    const scheduleFlush = streamKind === 'request' ? (run: () => void) => env.defer(run) : queueMicrotask;
    return new StreamWriter({
      scheduleFlush,
      sink,
      messageBytesMax,
      unsentBytesMax: unsentBytesMax[streamKind],
      stats,
      account: env.memory.sendQueues,
    });
  }

  private handleHandshakeReply(hello: Hello): void {
    if (this.state !== 'connecting' || --this.pendingHandshakes > 0) return;
    this.state = 'up';
    this.deadline.cancel();
    this.events.onUp(hello);
  }

  private onFrames(frames: Frames, streamKind: StreamKind | undefined): void {
    if (streamKind === undefined) return this.onRunMarkFrames(frames);
    const handlers = this.options.handlers();
    for (const frame of frames) {
      // A handler may close the transport between two frames of the same message.
      if (this.state !== 'up') return;
      handlers.onMessage(this.address.nodeId, streamKind, frame);
    }
  }

  private onRunMarkFrames(frames: Frames): void {
    for (const frame of frames) {
      const mark = parseRunMark(frame.toString());
      if (mark !== undefined && this.state !== 'ended')
        this.options.runMarks?.recordSeen(this.address.nodeId, mark);
    }
  }
}

/**
 * Closes a channel by destroying its sockets (see `rpc/grpc/socket-tap.ts` for the reason). If it has no
 * socket yet, its calls are canceled.
 */
function destroyChannel({ client, sockets, streams }: Channel): void {
  for (const socket of sockets) socket.destroy();
  if (sockets.length === 0) for (const stream of streams) stream.cancel();
  client.close();
}

/**
 * Returns the error's message without the timestamp that grpc-js adds, so that repeated failures compare
 * equal and are logged only once.
 */
function describeError(error: ServiceError): string {
  return (error.details || error.message).replace(/ \(\d{4}-\d\d-\d\dT[^)]*\)/g, '');
}
