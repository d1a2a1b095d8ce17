/**
 * Sends the peers the topics that clients of this node listen to: the whole list when a connection to a peer is made, then each change.
 *
 * SUBSCRIBE is answered once all connected peers have acknowledged the change. From then on the client misses no message, whichever node it is
 * published through. Peers acknowledge by sequence number.
 *
 * Invariants: changes reach a peer in the order in which they happened; after a frame that could not be sent, the peer gets the whole list
 * again; a long list is sent in parts, so that the event loop is free in between.
 */

import type { NodeId } from '../../rpc/transport/transport.js';
import type { Env } from '../../runtime/env.js';
import type { Topic } from './topic.js';
import type { TopicSet } from './topic-set.js';
import { encodePubSubFrame, type TopicChange } from './wire.js';

/** Topics in one frame. */
const TOPICS_PER_FRAME = 1000;
/** Time until the next attempt when the connection had no room for a frame. */
const RETRY_MS = 100;
/** SUBSCRIBE does not wait longer than this for a connected peer's acknowledgement. */
const ACK_TIMEOUT_MS = 2000;

interface Peer {
  readonly nodeId: NodeId;
  /** Sequence number of the newest frame that was sent to the peer. */
  sentSeq: number;
  /** Sequence number up to which the peer has acknowledged all frames. */
  ackedSeq: number;
  /** Sequence number of the frame that ends the whole list. Until it is acknowledged, the peer may know only a part. */
  fullListSeq: number;
  /** The part of the list that is not sent yet. */
  unsentTopics: Iterator<Topic> | undefined;
  isDisconnected: boolean;
}

interface AckWaiter {
  /** Peers, each with the frame that it must acknowledge. */
  readonly peers: readonly (readonly [Peer, number])[];
  readonly run: () => void;
}

export class TopicAnnouncer {
  private readonly peers = new Map<NodeId, Peer>();
  private readonly waiters = new Set<AckWaiter>();
  /** Sequence number of the newest frame sent to any peer, so that an acknowledgement can't be taken for that of a later list. */
  private lastSeq = 0;

  constructor(
    private readonly env: Pick<Env, 'after' | 'defer'>,
    private readonly topics: TopicSet,
    private readonly send: (to: NodeId, frame: Buffer) => boolean,
  ) {}

  /** Called when a peer is connected, and when it answers again after a silence: frames may have been lost meanwhile. */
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

  /** Calls `run` when all connected peers have acknowledged every change until now; at once if they have. */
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

  private releaseAcknowledged(): void {
    for (const waiter of this.waiters) if (waiter.peers.every(hasAcknowledged)) this.release(waiter);
  }

  private release(waiter: AckWaiter): void {
    if (this.waiters.delete(waiter)) waiter.run();
  }

  /** Sends the whole list. Changes in the meantime are sent as usual, so a topic may arrive twice. */
  private sendFullList(peer: Peer): void {
    const unsentTopics = this.topics[Symbol.iterator]();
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
    if (isLast) peer.fullListSeq = peer.sentSeq;
    else this.env.defer(() => this.sendListChunk(peer, unsentTopics, false));
  }

  /** Sends changes. False when that failed: the peer will get the whole list. */
  private sendChanges(peer: Peer, changes: readonly TopicChange[], isFirst: boolean): boolean {
    const seq = ++this.lastSeq;
    peer.sentSeq = seq;
    if (this.send(peer.nodeId, encodePubSubFrame({ kind: 'topics', number: seq, isFirst, changes })))
      return true;
    peer.unsentTopics = undefined;
    peer.fullListSeq = Number.POSITIVE_INFINITY;
    this.env.after(RETRY_MS, () => {
      if (!peer.isDisconnected && peer.unsentTopics === undefined) this.sendFullList(peer);
    });
    return false;
  }
}

function hasAcknowledged([peer, upTo]: readonly [Peer, number]): boolean {
  return peer.isDisconnected || (peer.ackedSeq >= peer.fullListSeq && peer.ackedSeq >= upTo);
}
