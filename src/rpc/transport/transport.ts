/**
 * The peer transport interface, which carries messages between nodes. `grpc-transport.ts` implements it in
 * production, and the simulator replaces it with a lossy network.
 *
 * Each pair of nodes has a separate ordered stream of each kind in each direction:
 * - `control`: votes, heartbeats and ReadIndex messages. It has its own TCP connection, so it never waits
 *   behind bulk data.
 * - `sync`: log entries from a leader to a follower (BinlogSync).
 * - `ack`: the responses to `sync` (BinlogSyncAck).
 * - `request`: forwarded client requests, and the nodes' own requests.
 * - `reply`: the responses to `request`.
 * - `snapshot`: chunks of a slot's state, for a replica that needs compacted entries.
 * - `snapshotAck`: the responses to `snapshot`.
 *
 * `send` never blocks or throws. A message that cannot be sent is dropped, and Raft or a deadline handles the
 * loss. Within one connection, the messages of a stream arrive in order and at most once. After `onDown`,
 * nothing more arrives from the old connection. Each stream's send queue is limited, and `send` returns false
 * when it is full. Control messages are never dropped from a connection that stays up.
 */
import type { StreamKind } from '../../cluster/peer-messages.js';
import type { Boot } from '../../cluster/topology.js';

export type NodeId = number;
export type { StreamKind };
/** The kinds of stream that carry responses, on the gRPC calls that the peer dialed. */
export type ResponseStreamKind = 'ack' | 'reply' | 'snapshotAck';
export type DialedStreamKind = Exclude<StreamKind, ResponseStreamKind>;

export function isResponseStream(streamKind: StreamKind): streamKind is ResponseStreamKind {
  return streamKind === 'ack' || streamKind === 'reply' || streamKind === 'snapshotAck';
}

export interface PeerTransport {
  /**
   * Sends a message. Returns false if it was dropped immediately, because there is no connection or the
   * stream's queue is full.
   */
  send(to: NodeId, streamKind: StreamKind, message: Buffer): boolean;
  /** Returns the size of the send queue of one stream to a peer. */
  unsentBytes(to: NodeId, streamKind: StreamKind): number;
  /**
   * Replaces the set of peers to stay connected to, and closes the connections to all others. Messages from
   * `removed` nodes are rejected. `members` may list additional nodes with unknown addresses, which are
   * dialed once they announce one. `publishedLevel` is the feature level in the topology (`cluster/peer-support.ts`).
   */
  setPeers(
    peers: readonly PeerAddress[],
    removed?: readonly NodeId[],
    members?: readonly NodeId[],
    publishedLevel?: number,
  ): void;
  /** Must be set before the first call to `setPeers`. */
  handlers: TransportHandlers;
  close(): Promise<void>;
}

export interface PeerAddress {
  readonly nodeId: NodeId;
  readonly host: string;
  readonly port: number;
  /** The peer's latest known boot (process start). */
  readonly boot?: Boot;
}

export interface TransportHandlers {
  onMessage(from: NodeId, streamKind: StreamKind, message: Buffer): void;
  /** Called when the streams to `peer` are open, so that requests can be sent. */
  onUp(peer: NodeId): void;
  /**
   * Called when the streams that this node opened to `peer` break. Every outstanding request then has an
   * unknown outcome, and will get no reply. Called once per break, before the `onUp` of the next connection.
   */
  onDown(peer: NodeId): void;
}
