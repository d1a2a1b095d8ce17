/**
 * The backlog of the Pub/Sub messages that were published on this node. It works like Redis' replication
 * backlog: messages are numbered, and a peer that reconnects asks for those after the last one that it received
 * (node/pubsub/backlog-cursors.ts).
 *
 * Messages without known subscribers are kept too, because this node does not know the current topics of a
 * disconnected peer.
 *
 * Invariant: a peer is sent every message after its position that matches its topics, in order, or is told that
 * messages were lost.
 */
import type { NodeId } from '../../rpc/transport/transport.js';
import type { Env, Timer } from '../../runtime/env.js';
import { fromLatin1, toLatin1 } from '../../util/bytes.js';
import { Queue } from '../../util/queue.js';
import type { Topic } from './topic.js';
import type { TopicSet } from './topic-set.js';
import type { BacklogPosition, PubSubFrame } from './wire.js';

/** The approximate memory of a retained message, apart from its contents. */
const MESSAGE_OVERHEAD_BYTES = 128;
/**
 * A peer is sent its position after this many bytes of messages that do not concern it. Otherwise its position
 * would drop out of the backlog, and its next reconnect would look like a loss.
 */
const SKIPPED_BYTES_MAX = 1024 * 1024;
/** Delay before retrying when a frame could not be sent. */
const RETRY_MS = 100;
/** Limits the comparisons of retained messages with a peer's patterns in one iteration of the event loop. */
const COMPARISONS_PER_SLICE_MAX = 200_000;

interface RetainedMessage {
  readonly topic: Topic;
  /** The encoded frame. It is a string because a small Buffer would keep its whole allocation pool alive. */
  readonly frame: string;
  readonly atMs: number;
}

interface Reader {
  readonly nodeId: NodeId;
  readonly requestId: number;
  readonly topics: TopicSet;
  /** The last message that was sent to the peer or skipped. */
  seq: number;
  /** The size of the messages that were skipped since the peer last learned its position. */
  skippedBytes: number;
  /** True between two slices of a long replay. */
  isYielding?: boolean;
}

export class Backlog {
  private readonly messages = new Queue<RetainedMessage>();
  private readonly readers = new Map<NodeId, Reader>();
  /** The sequence number and the time of the newest message that is no longer retained. */
  private evictedSeq = 0;
  private evictedAtMs = 0;
  private retryTimer: Timer | undefined;

  constructor(
    private readonly env: Pick<Env, 'after' | 'defer' | 'monotonicMs' | 'memory'>,
    private readonly id: number,
    private readonly send: (to: NodeId, frame: PubSubFrame) => boolean,
  ) {}

  /** Retains an encoded message, and sends it to the peers that have subscribers. */
  append(topic: Topic, frame: Buffer): void {
    const message = { topic, frame: toLatin1(frame), atMs: this.env.monotonicMs() };
    this.messages.push(message);
    const account = this.env.memory.pubsubBacklog;
    account.add(sizeOf(message));
    // Readers that are further behind wait for the retry timer, or for their next slice.
    for (const reader of this.readers.values())
      if (reader.seq === this.lastSeq - 1) this.feed(reader, message.atMs);
    while (account.isOverLimit && this.messages.length > 0) {
      const oldest = this.messages.shift()!;
      account.add(-sizeOf(oldest));
      this.evictedSeq++;
      this.evictedAtMs = oldest.atMs;
    }
  }

  /** Returns whether the peer has been sent all of its messages. */
  isCaughtUp(nodeId: NodeId): boolean {
    return this.readers.get(nodeId)?.seq === this.lastSeq;
  }

  /** Starts sending a peer the messages after `position`. `topics` must be its complete list. */
  resume(nodeId: NodeId, topics: TopicSet, position: BacklogPosition): void {
    const seq = position.backlogId === this.id ? position.seq : 0;
    // The peer ignores messages until it has been sent its position.
    const reader = { nodeId, requestId: position.requestId, topics, seq, skippedBytes: SKIPPED_BYTES_MAX };
    this.readers.set(nodeId, reader);
    this.feed(reader, this.env.monotonicMs());
  }

  /** Sends a peer nothing until it resumes. */
  suspend(nodeId: NodeId): void {
    this.readers.delete(nodeId);
  }

  close(): void {
    this.readers.clear();
    this.retryTimer?.cancel();
  }

  private get lastSeq(): number {
    return this.evictedSeq + this.messages.length;
  }

  private feed(reader: Reader, nowMs: number, extraMessages = 0): void {
    if (reader.isYielding) return;
    const sliceMessages = Math.ceil(COMPARISONS_PER_SLICE_MAX / (1 + reader.topics.counts.pattern));
    if (this.sendPending(reader, nowMs, sliceMessages + extraMessages)) {
      if (reader.seq < this.lastSeq) this.deferNextSlice(reader);
      return;
    }
    this.retryTimer ??= this.env.after(RETRY_MS, () => {
      this.retryTimer = undefined;
      for (const other of this.readers.values()) this.feed(other, this.env.monotonicMs());
    });
  }

  /** The slice grows by the messages that are published in the meantime, so that the reader always catches up. */
  private deferNextSlice(reader: Reader): void {
    const { lastSeq } = this;
    reader.isYielding = true;
    this.env.defer(() => {
      reader.isYielding = false;
      if (this.readers.get(reader.nodeId) === reader)
        this.feed(reader, this.env.monotonicMs(), this.lastSeq - lastSeq);
    });
  }

  /** Returns false if a frame could not be sent. */
  private sendPending(reader: Reader, nowMs: number, messagesMax: number): boolean {
    for (let count = 0; this.sendPositionIfDue(reader, nowMs); count++) {
      const message = this.messages.at(reader.seq - this.evictedSeq);
      if (message === undefined || count === messagesMax) return true;
      const seq = reader.seq + 1;
      if (reader.topics.matches(message.topic)) {
        const [ageMs, payload] = [Math.floor(nowMs - message.atMs), fromLatin1(message.frame)];
        if (!this.send(reader.nodeId, { kind: 'sequenced', seq, ageMs, payload })) return false;
        reader.skippedBytes = 0;
      } else reader.skippedBytes += sizeOf(message);
      reader.seq = seq;
    }
    return false;
  }

  private sendPositionIfDue(reader: Reader, nowMs: number): boolean {
    const hasLostMessages = reader.seq < this.evictedSeq;
    if (!hasLostMessages && reader.skippedBytes < SKIPPED_BYTES_MAX) return true;
    const { nodeId, requestId } = reader;
    const seq = Math.max(reader.seq, this.evictedSeq);
    const lostAgeMs = hasLostMessages ? Math.floor(nowMs - this.evictedAtMs) : undefined;
    if (!this.send(nodeId, { kind: 'position', requestId, backlogId: this.id, seq, lostAgeMs })) return false;
    reader.seq = seq;
    reader.skippedBytes = 0;
    return true;
  }
}

function sizeOf({ topic, frame }: RetainedMessage): number {
  return topic.length + frame.length + MESSAGE_OVERHEAD_BYTES;
}
