/**
 * The server side of the peer transport: tracks the connections that other nodes have dialed to this node. A
 * connection consists of four gRPC streams, which share the connection ID in their Hello handshake
 * (`handshake.ts`).
 *
 * Invariants:
 * - Each peer has at most one live connection. A newer connection replaces an older one, and an older one is
 *   rejected.
 * - All streams of a connection end together.
 * - No message is delivered from a connection that has ended or been replaced.
 *
 * A peer's last connection is remembered after it ends, so that a stream that arrives late cannot revive it.
 */
import { type ServerDuplexStream, status } from '@grpc/grpc-js';
import type { Boot } from '../../cluster/topology.js';
import type { Env } from '../../runtime/env.js';
import type { Security } from '../security/credentials.js';
import type { Frames, PeerMethodName } from './frames.js';
import {
  type ConnectionId,
  createHelloReply,
  type Hello,
  type PeerIdentity,
  type Rejection,
  validateCallerHello,
} from './handshake.js';
import type { KnownBoots } from './known-boots.js';
import type { TransportLimits } from './limits.js';
import { formatRunMark, type RunMarks } from './run-marks.js';
import { type StreamStats, StreamWriter } from './stream-writer.js';
import type { NodeId, ResponseStreamKind, StreamKind, TransportHandlers } from './transport.js';

export type PeerCall = ServerDuplexStream<Frames, Frames>;

export interface AcceptedPeersOptions {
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
  readonly runMarks: RunMarks | undefined;
  /** Called with the Hello of each new connection, before any of its frames are delivered. */
  readonly onHello: (hello: Hello) => void;
  readonly handlers: () => TransportHandlers;
  readonly stats: StreamStats;
}

const REQUEST_STREAM_BY_METHOD: Readonly<Record<PeerMethodName, StreamKind>> = {
  Control: 'control',
  BinlogSync: 'sync',
  Forward: 'request',
  Snapshot: 'snapshot',
};

const RESPONSE_STREAM_BY_METHOD: Readonly<Partial<Record<PeerMethodName, ResponseStreamKind>>> = {
  BinlogSync: 'ack',
  Forward: 'reply',
  Snapshot: 'snapshotAck',
};

export class AcceptedPeers {
  private readonly options: AcceptedPeersOptions;
  private readonly connections = new Map<NodeId, AcceptedConnection>();
  private closed = false;

  constructor(options: AcceptedPeersOptions) {
    this.options = options;
  }

  /** Validates an incoming call, and either adds it to its connection or rejects it. */
  accept(method: PeerMethodName, call: PeerCall): void {
    // An error event without a listener would be thrown. The end of the call is detected through its other
    // events.
    call.on('error', () => {});
    const { identity, security, boots, publishedLevel } = this.options;
    const checked = validateCallerHello(call.metadata, identity, security, boots, publishedLevel());
    if (checked.kind === 'rejected') {
      this.options.env.log.warn('rejected incoming peer call', {
        from: call.getPeer(),
        why: checked.rejection.details,
      });
      endWithStatus(call, checked.rejection);
      return;
    }
    const connection = this.getOrCreateConnection(checked.hello);
    if ('code' in connection) endWithStatus(call, connection);
    else connection.add(method, call);
  }

  send(to: NodeId, streamKind: ResponseStreamKind, message: Buffer): boolean {
    return this.connections.get(to)?.send(streamKind, message) ?? false;
  }

  unsentBytes(to: NodeId, streamKind: ResponseStreamKind): number {
    return this.connections.get(to)?.unsentBytes(streamKind) ?? 0;
  }

  /** Returns the boot (process start) of the peer if it has a live connection to this node. */
  connectedBoot(nodeId: NodeId): Boot | undefined {
    const connection = this.connections.get(nodeId);
    return connection?.isLive ? connection.hello.boot : undefined;
  }

  sendRunMark(): void {
    for (const connection of this.connections.values()) connection.sendRunMark();
  }

  /**
   * Closes the connections of nodes that were removed from the cluster. They receive the rejection when they
   * reconnect.
   */
  disconnectRemoved(removed: readonly NodeId[]): void {
    for (const nodeId of removed)
      this.connections.get(nodeId)?.end('removed from the cluster', status.ABORTED);
  }

  close(): void {
    this.closed = true;
    for (const connection of this.connections.values())
      connection.end('node is stopping', status.UNAVAILABLE);
    this.connections.clear();
  }

  private getOrCreateConnection(hello: Hello): AcceptedConnection | Rejection {
    if (this.closed) return { code: status.UNAVAILABLE, details: 'node is stopping' };
    const current = this.connections.get(hello.nodeId);
    if (current !== undefined && isSameConnection(current.id, hello.connection)) {
      return current.isLive ? current : aborted('this connection has ended');
    }
    if (current !== undefined && isOlderConnection(hello.connection, current.id))
      return aborted('a newer connection already exists');
    if (current === undefined && !this.ensureCapacity()) {
      return { code: status.RESOURCE_EXHAUSTED, details: 'too many peers' };
    }
    current?.end('replaced by a newer connection', status.ABORTED);
    const connection = new AcceptedConnection(this.options, hello);
    this.connections.set(hello.nodeId, connection);
    this.options.onHello(hello);
    return connection;
  }

  /**
   * Returns true if another peer can be tracked. At the limit it evicts an ended connection, but never a live
   * one.
   */
  private ensureCapacity(): boolean {
    if (this.connections.size < this.options.limits.incomingPeersMax) return true;
    for (const [nodeId, connection] of this.connections) {
      if (connection.isLive) continue;
      this.connections.delete(nodeId);
      return true;
    }
    return false;
  }
}

class AcceptedConnection {
  private readonly options: AcceptedPeersOptions;
  readonly hello: Hello;
  private readonly calls = new Map<PeerMethodName, PeerCall>();
  private readonly writers = new Map<ResponseStreamKind, StreamWriter>();
  private live = true;

  constructor(options: AcceptedPeersOptions, hello: Hello) {
    this.options = options;
    this.hello = hello;
  }

  get id(): ConnectionId {
    return this.hello.connection;
  }

  get isLive(): boolean {
    return this.live;
  }

  add(method: PeerMethodName, call: PeerCall): void {
    if (this.calls.has(method)) {
      endWithStatus(call, aborted(`the ${method} stream is already open`));
      return;
    }
    this.calls.set(method, call);
    const responseKind = RESPONSE_STREAM_BY_METHOD[method];
    if (responseKind !== undefined) this.writers.set(responseKind, this.createWriter(responseKind, call));
    call.on('data', (frames: Frames) => this.onFrames(REQUEST_STREAM_BY_METHOD[method], frames));
    call.on('end', () => this.end('closed by the peer', status.CANCELLED));
    call.on('cancelled', () => this.end('broken', status.CANCELLED));
    call.sendMetadata(createHelloReply(this.options.identity, this.hello));
    if (method === 'Control') this.sendRunMark();
  }

  /**
   * Sends this node's latest *run mark*, a version number of its data directory. The peer echoes the mark in
   * later handshakes, which lets this node detect that its disk was rolled back (`run-marks.ts`). The mark is
   * skipped while the stream is blocked, because the next one supersedes it.
   */
  sendRunMark(): void {
    const mark = this.options.runMarks?.own;
    const call = this.calls.get('Control');
    if (mark === undefined || call === undefined || call.writableNeedDrain) return;
    call.write([Buffer.from(formatRunMark(mark))]);
  }

  send(streamKind: ResponseStreamKind, message: Buffer): boolean {
    return this.writers.get(streamKind)?.send(message) ?? false;
  }

  unsentBytes(streamKind: ResponseStreamKind): number {
    return this.writers.get(streamKind)?.unsentBytes ?? 0;
  }

  end(reason: string, code: status): void {
    if (!this.live) return;
    this.live = false;
    for (const writer of this.writers.values()) writer.close();
    this.writers.clear();
    for (const call of this.calls.values()) {
      if (!call.cancelled) endWithStatus(call, { code, details: reason });
    }
    this.calls.clear();
  }

  private createWriter(streamKind: ResponseStreamKind, sink: PeerCall): StreamWriter {
    const { limits, stats } = this.options;
    const { messageBytesMax, unsentBytesMax } = limits;
    // Responses come in bursts, from one disk callback or one iteration of the Raft scheduler, so a microtask
    // is enough to batch them.
    const scheduleFlush = queueMicrotask;
    return new StreamWriter({
      scheduleFlush,
      sink,
      messageBytesMax,
      unsentBytesMax: unsentBytesMax[streamKind],
      ...(streamKind === 'reply' && { bulkBytesMax: limits.replyBulkBytesMax }),
      stats,
      account: this.options.env.memory.sendQueues,
    });
  }

  private onFrames(streamKind: StreamKind, frames: Frames): void {
    const handlers = this.options.handlers();
    for (const frame of frames) {
      // A handler may close the transport between two frames of the same message.
      if (!this.live) return;
      handlers.onMessage(this.hello.nodeId, streamKind, frame);
    }
  }
}

/** Ends a call with a gRPC status. grpc-js converts the error event into that status. */
function endWithStatus(call: PeerCall, callStatus: Rejection): void {
  call.emit('error', callStatus);
}

function aborted(details: string): Rejection {
  return { code: status.ABORTED, details };
}

function isSameConnection(a: ConnectionId, b: ConnectionId): boolean {
  return a.boot === b.boot && a.sequence === b.sequence;
}

/**
 * Returns true if `a` is older than `b`. Connections from different processes are not ordered, so the one
 * that arrives later wins.
 */
function isOlderConnection(a: ConnectionId, b: ConnectionId): boolean {
  return a.boot === b.boot && a.sequence < b.sequence;
}
