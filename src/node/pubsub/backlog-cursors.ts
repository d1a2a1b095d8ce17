/**
 * This node's position in each peer's backlog of Pub/Sub messages (node/pubsub/backlog.ts).
 *
 * From the moment a peer goes down until it has answered the latest `resume` request, its messages are ignored.
 * They may follow a gap, or have been selected by an outdated list of topics, and the peer will send them again.
 */
import type { NodeId } from '../../rpc/transport/transport.js';
import type { BacklogPosition } from './wire.js';

interface Cursor {
  readonly requestId: number;
  readonly backlogId: number;
  seq: number;
  state: 'suspended' | 'resuming' | 'following';
}

export class BacklogCursors {
  private readonly cursors = new Map<NodeId, Cursor>();

  /** `lastRequestId` differs in each process, so that an answer to the previous process matches no request. */
  constructor(private lastRequestId: number) {}

  suspend(peer: NodeId): void {
    const cursor = this.cursors.get(peer);
    if (cursor !== undefined) cursor.state = 'suspended';
  }

  /** Returns the contents of a new `resume` request. */
  resume(peer: NodeId): BacklogPosition {
    const { backlogId = 0, seq = 0 } = this.cursors.get(peer) ?? {};
    const position = { requestId: ++this.lastRequestId, backlogId, seq };
    this.cursors.set(peer, { ...position, state: 'resuming' });
    return position;
  }

  isFollowing(peer: NodeId): boolean {
    return this.cursors.get(peer)?.state === 'following';
  }

  /** Adopts a position that the peer has sent. Returns false if it answers an outdated request. */
  moveTo(peer: NodeId, { requestId, backlogId, seq }: BacklogPosition): boolean {
    const cursor = this.cursors.get(peer);
    if (cursor?.requestId !== requestId || cursor.state === 'suspended') return false;
    this.cursors.set(peer, { requestId, backlogId, seq, state: 'following' });
    return true;
  }

  /** Records the arrival of a message. Returns false if it must be ignored. */
  advance(peer: NodeId, seq: number): boolean {
    const cursor = this.cursors.get(peer);
    if (cursor?.state !== 'following' || seq <= cursor.seq) return false;
    cursor.seq = seq;
    return true;
  }

  remove(peer: NodeId): void {
    this.cursors.delete(peer);
  }
}
