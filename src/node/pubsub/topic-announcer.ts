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
import type { Topics } from './topic-set.js';
import { encodeChannelFrame, type TopicChange } from './wire.js';

/** Topics in one frame. */
const PART_LENGTH = 1000;
/** Time until the next attempt when the connection had no room for a frame. */
const RETRY_MS = 100;
/** SUBSCRIBE does not wait longer than this for a connected peer's acknowledgement. */
const ACKNOWLEDGED_MS_MAX = 2000;

interface Peer {
  readonly nodeId: NodeId;
  /** Sequence number of the newest frame that was sent to the peer. */
  sent: number;
  /** Sequence number up to which the peer has acknowledged all frames. */
  heard: number;
  /** Sequence number of the frame that ends the whole list. Until it is acknowledged, the peer may know only a part. */
  completeAt: number;
  /** The part of the list that is not sent yet. */
  rest: Iterator<Topic> | undefined;
  isGone: boolean;
}

interface Waiting {
  /** Peers, each with the frame that it must acknowledge. */
  readonly peers: readonly (readonly [Peer, number])[];
  readonly run: () => void;
}

export class Announcements {
  private readonly peers = new Map<NodeId, Peer>();
  private readonly waiting = new Set<Waiting>();
  /** Sequence number of the newest frame sent to any peer, so that an acknowledgement can't be taken for that of a later list. */
  private number = 0;

  constructor(
    private readonly env: Pick<Env, 'after' | 'defer'>,
    private readonly topics: Topics,
    private readonly send: (to: NodeId, frame: Buffer) => boolean,
  ) {}

  /** Called when a peer is connected, and when it answers again after a silence: frames may have been lost meanwhile. */
  peerUp(nodeId: NodeId): void {
    this.peerDown(nodeId);
    const peer: Peer = { nodeId, sent: 0, heard: 0, completeAt: 0, rest: undefined, isGone: false };
    this.peers.set(nodeId, peer);
    this.tellAll(peer);
  }

  peerDown(nodeId: NodeId): void {
    const peer = this.peers.get(nodeId);
    if (peer === undefined) return;
    peer.isGone = true;
    this.peers.delete(nodeId);
    this.releaseAcknowledged();
  }

  heard(nodeId: NodeId, number: number): void {
    const peer = this.peers.get(nodeId);
    if (peer === undefined || number > peer.sent) return;
    peer.heard = number;
    this.releaseAcknowledged();
  }

  changed(changes: readonly TopicChange[]): void {
    if (changes.length > 0) for (const peer of this.peers.values()) this.tell(peer, changes, false);
  }

  /** Calls `run` when all connected peers have acknowledged every change until now; at once if they have. */
  whenHeard(run: () => void): void {
    const peers = [...this.peers.values()].map((peer) => [peer, peer.sent] as const);
    if (peers.every(isHeard)) return run();
    const timer = this.env.after(ACKNOWLEDGED_MS_MAX, () => this.goOn(one));
    const one: Waiting = {
      peers,
      run: () => {
        timer.cancel();
        run();
      },
    };
    this.waiting.add(one);
  }

  private releaseAcknowledged(): void {
    for (const one of this.waiting) if (one.peers.every(isHeard)) this.goOn(one);
  }

  private goOn(one: Waiting): void {
    if (this.waiting.delete(one)) one.run();
  }

  /** Sends the whole list. Changes in the meantime are sent as usual, so a topic may arrive twice. */
  private tellAll(peer: Peer): void {
    const rest = this.topics[Symbol.iterator]();
    peer.rest = rest;
    peer.completeAt = Number.POSITIVE_INFINITY;
    this.tellPart(peer, rest, true);
  }

  private tellPart(peer: Peer, rest: Iterator<Topic>, isFirst: boolean): void {
    if (peer.isGone || peer.rest !== rest) return;
    const changes: TopicChange[] = [];
    let isLast = false;
    while (!isLast && changes.length < PART_LENGTH) {
      const next = rest.next();
      if (next.done === true) isLast = true;
      else changes.push({ topic: next.value, isAdded: true });
    }
    if (!this.tell(peer, changes, isFirst)) return;
    if (isLast) peer.completeAt = peer.sent;
    else this.env.defer(() => this.tellPart(peer, rest, false));
  }

  /** Sends changes. False when that failed: the peer will get the whole list. */
  private tell(peer: Peer, changes: readonly TopicChange[], isFirst: boolean): boolean {
    const number = ++this.number;
    peer.sent = number;
    if (this.send(peer.nodeId, encodeChannelFrame({ kind: 'topics', number, isFirst, changes }))) return true;
    peer.rest = undefined;
    peer.completeAt = Number.POSITIVE_INFINITY;
    this.env.after(RETRY_MS, () => {
      if (!peer.isGone && peer.rest === undefined) this.tellAll(peer);
    });
    return false;
  }
}

function isHeard([peer, upTo]: readonly [Peer, number]): boolean {
  return peer.isGone || (peer.heard >= peer.completeAt && peer.heard >= upTo);
}
