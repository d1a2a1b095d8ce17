/**
 * The fourth seam: bytes between nodes. `grpc-transport` for real, a lossy network in the simulator.
 *
 * Lanes, each an ordered stream of its own for each direction of a node pair:
 *   control   votes, heartbeats, read index. Small, never behind bulk (its own TCP connection).
 *   sync      a leader's entries to a follower: BinlogSync.
 *   ack       what comes back on that same stream: BinlogSyncAck.
 *   request   forwarded client requests, and nodes' own requests.
 *   reply     what comes back on that same stream.
 *   snapshot  a slot's whole state to a member that lacks what the log no longer holds: in chunks, beside sync.
 *   snapshotAck  what comes back on that same stream.
 *
 * `send` never blocks and never fails: what cannot be sent is dropped, and Raft or a deadline deals with it. Messages of one
 * lane of one connection arrive in order, at most once. After a break (onDown) nothing of the old connection arrives
 * any more. A lane's unsent bytes are bounded; past the bound `send` answers false and drops (never for control).
 */
import type { Boot } from '../../cluster/topology.js';

export type NodeId = number;
export type StreamKind = 'control' | 'sync' | 'ack' | 'request' | 'reply' | 'snapshot' | 'snapshotAck';
/** Lanes for answers, on the streams that the peer dialled. */
export type ResponseStreamKind = 'ack' | 'reply' | 'snapshotAck';
export type DialedStreamKind = Exclude<StreamKind, ResponseStreamKind>;

export function isResponseStream(streamKind: StreamKind): streamKind is ResponseStreamKind {
  return streamKind === 'ack' || streamKind === 'reply' || streamKind === 'snapshotAck';
}

export interface PeerTransport {
  /** False when the message was dropped at once: no connection, or the lane is full. */
  send(to: NodeId, streamKind: StreamKind, message: Buffer): boolean;
  /** Bytes queued in a lane to this peer that the connection has not taken yet. */
  unsentBytes(to: NodeId, streamKind: StreamKind): number;
  /**
   * Sets the peers to keep connections with; others are closed. Replaces the former list. Messages of `removed` nodes are refused.
   * `members` may name further nodes, whose addresses are unknown: they are dialed once they have announced one.
   */
  setPeers(peers: readonly PeerAddress[], removed?: readonly NodeId[], members?: readonly NodeId[]): void;
  /** Set before the first setPeers. */
  handlers: TransportHandlers;
  close(): Promise<void>;
}

export interface PeerAddress {
  readonly nodeId: NodeId;
  readonly host: string;
  readonly port: number;
  /** The peer's newest start that is known. */
  readonly boot?: Boot;
}

export interface TransportHandlers {
  onMessage(from: NodeId, streamKind: StreamKind, message: Buffer): void;
  /** The streams to `peer` are open: requests may be sent. */
  onUp(peer: NodeId): void;
  /**
   * The streams that this node opened to `peer` broke: every request without a reply has an unknown outcome, and no reply to it
   * will come. Called once a break, before any onUp of the next connection.
   */
  onDown(peer: NodeId): void;
}
