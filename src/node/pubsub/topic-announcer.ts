/**
 * Announces the topics (channels, patterns and tracked key prefixes) that this node's clients are subscribed
 * to. Peers need them because they send a message only to the nodes that have subscribers. A peer receives
 * the full list of topics when it connects, and each change after that.
 *
 * SUBSCRIBE returns once all connected peers have acknowledged the change. From then on, the client receives
 * every message, regardless of the node on which it is published. Peers acknowledge by sequence number.
 *
 * Invariants:
 * - Changes reach a peer in the order in which they happened.
 * - If a frame cannot be sent, the peer receives the full list again.
 * - A long list is sent in chunks, so that it does not block the event loop.
 */

import type { NodeId } from '../../rpc/transport/transport.js';
import type { Env } from '../../runtime/env.js';
import type { Topic } from './topic.js';
import type { TopicSet } from './topic-set.js';
import { encodePubSubFrame, type TopicChange } from './wire.js';

/** Maximum number of topics in one frame of the full list. */
const TOPICS_PER_FRAME = 1000;
/** Delay before retrying when the connection's send buffer was full. */
const RETRY_MS = 100;
/** Maximum time that SUBSCRIBE waits for the acknowledgement of a connected peer. */
const ACK_TIMEOUT_MS = 2000;

interface Peer {
  readonly nodeId: NodeId;
  /** Sequence number of the newest frame that was sent to the peer. */
  sentSeq: number;
  /** Sequence number up to which the peer has acknowledged all frames. */
  ackedSeq: number;
  /**
   * Sequence number of the last frame of the full list. Until that frame is acknowledged, the peer may know
   * only part of the list.
   */
  fullListSeq: number;
  /** The part of the full list that has not been sent yet. */
  unsentTopics: Iterator<Topic> | undefined;
  isDisconnected: boolean;
}

interface AckWaiter {
  /** Each peer, with the sequence number that it must acknowledge. */
  readonly peers: readonly (readonly [Peer, number])[];
  readonly run: () => void;
}

export class TopicAnnouncer {
  private readonly peers = new Map<NodeId, Peer>();
  private readonly waiters = new Set<AckWaiter>();
  /**
   * Sequence number of the newest frame sent to any peer. The counter is shared, so that an old
   * acknowledgement cannot be mistaken for one of a later list.
   */
  private lastSeq = 0;

  constructor(
    private readonly env: Pick<Env, 'after' | 'defer'>,
    private readonly topics: TopicSet,
    private readonly send: (to: NodeId, frame: Buffer) => boolean,
    /** Called when a peer has been sent the full list. If it returns false, the list is sent again. */
    private readonly onListSent: (to: NodeId) => boolean,
  ) {}

  /**
   * Called when a peer connects or becomes responsive again. Resends the full list, because frames may have
   * been lost in the meantime.
   */
  peerUp(nodeId: NodeId): void {
    this.peerDown(nodeId);
    const peer: Peer = {
      nodeId,
      sentSeq: 0,
      ackedSeq: 0,
      fullListSeq: 0,
      unsentTopics: undefined,
      isDisconnected: false,
    };
    this.peers.set(nodeId, peer);
    this.sendFullList(peer);
  }

  peerDown(nodeId: NodeId): void {
    const peer = this.peers.get(nodeId);
    if (peer === undefined) return;
    peer.isDisconnected = true;
    this.peers.delete(nodeId);
    this.releaseAcknowledged();
  }

  handleAck(nodeId: NodeId, seq: number): void {
    const peer = this.peers.get(nodeId);
    if (peer === undefined || seq > peer.sentSeq) return;
    peer.ackedSeq = seq;
    this.releaseAcknowledged();
  }

  announce(changes: readonly TopicChange[]): void {
    if (changes.length > 0) for (const peer of this.peers.values()) this.sendChanges(peer, changes, false);
  }

  /**
   * Calls `run` once all connected peers have acknowledged every change so far. The call is synchronous if
   * they already have.
   */
  whenAcknowledged(run: () => void): void {
    const peers = [...this.peers.values()].map((peer) => [peer, peer.sentSeq] as const);
    if (peers.every(hasAcknowledged)) return run();
    const timer = this.env.after(ACK_TIMEOUT_MS, () => this.release(waiter));
    const waiter: AckWaiter = {
      peers,
      run: () => {
        timer.cancel();
        run();
      },
    };
    this.waiters.add(waiter);
  }

  /** A waiter needs every acknowledgement that an earlier one does. */
  private releaseAcknowledged(): void {
    for (const waiter of this.waiters) {
      if (!waiter.peers.every(hasAcknowledged)) return;
      this.release(waiter);
    }
  }

  private release(waiter: AckWaiter): void {
    if (this.waiters.delete(waiter)) waiter.run();
  }

  /** Sends the full list. Concurrent changes are sent as usual, so a topic may arrive twice. */
  private sendFullList(peer: Peer): void {
    const unsentTopics = this.topics.announcements();
    peer.unsentTopics = unsentTopics;
    peer.fullListSeq = Number.POSITIVE_INFINITY;
    this.sendListChunk(peer, unsentTopics, true);
  }

  private sendListChunk(peer: Peer, unsentTopics: Iterator<Topic>, isFirst: boolean): void {
    if (peer.isDisconnected || peer.unsentTopics !== unsentTopics) return;
    const changes: TopicChange[] = [];
    let isLast = false;
    while (!isLast && changes.length < TOPICS_PER_FRAME) {
      const next = unsentTopics.next();
      if (next.done === true) isLast = true;
      else changes.push({ topic: next.value, isAdded: true });
    }
    if (!this.sendChanges(peer, changes, isFirst)) return;
    if (!isLast) this.env.defer(() => this.sendListChunk(peer, unsentTopics, false));
    else if (this.onListSent(peer.nodeId)) peer.fullListSeq = peer.sentSeq;
    else this.resendLater(peer);
  }

  /** Sends changes to a peer. If that fails, returns false and schedules a resend of the full list. */
  private sendChanges(peer: Peer, changes: readonly TopicChange[], isFirst: boolean): boolean {
    const seq = ++this.lastSeq;
    peer.sentSeq = seq;
    if (this.send(peer.nodeId, encodePubSubFrame({ kind: 'topics', number: seq, isFirst, changes })))
      return true;
    this.resendLater(peer);
    return false;
  }

  private resendLater(peer: Peer): void {
    peer.unsentTopics = undefined;
    peer.fullListSeq = Number.POSITIVE_INFINITY;
    this.env.after(RETRY_MS, () => {
      if (!peer.isDisconnected && peer.unsentTopics === undefined) this.sendFullList(peer);
    });
  }
}

function hasAcknowledged([peer, upTo]: readonly [Peer, number]): boolean {
  return peer.isDisconnected || (peer.ackedSeq >= peer.fullListSeq && peer.ackedSeq >= upTo);
}
