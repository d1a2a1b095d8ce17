/**
 * Streams large replies to the peers that forwarded the requests.
 *
 * Replies are sent in parts, and only as fast as the stream drains. Small replies and Raft
 * messages can therefore pass in between, and the data that is not encoded yet still shares its memory with
 * the slot's state. The last part is the `done` message. If the transport rejects a part, the rest of that
 * reply is dropped.
 */

import { encodeIncrementally, estimateReplyBytes } from '../../resp/encoder.js';
import type { FairScheduler } from '../../resp/fair-scheduler.js';
import { error, type Reply } from '../../resp/reply.js';
import { ReplyWriter } from '../../resp/writer.js';
import type { NodeId, PeerTransport } from '../../rpc/transport/transport.js';
import type { Env } from '../../runtime/env.js';
import type { LogPosition } from '../../slot/apply/applier.js';
import type { DroppedReplies } from './dropped-replies.js';
import { encodeReplyMessage } from './wire.js';

const PART_BYTES = 65_536;
/**
 * Limit on the unsent bytes for each peer: about what a fast network transfers in a few event-loop
 * iterations.
 */
const UNSENT_BYTES_MAX = 1_048_576;
/**
 * When the unfinished replies to one peer exceed this size, or a quarter of their account, further reads from that
 * peer wait (`node/routing/peer-requests.ts`).
 */
const HELD_BYTES_MAX = 67_108_864;
/** Delay before a full stream is checked again. */
const FULL_STREAM_POLL_MS = 1;

interface PendingReply {
  readonly requestId: number;
  /** For a write, the index and term of its log entry. */
  readonly at: LogPosition | undefined;
  readonly bytes: number;
  /**
   * The incremental encoder. Each step appends to the shared `writer`, and may also yield a buffer that
   * follows those bytes.
   */
  readonly steps: Iterator<Buffer | undefined>;
}

export class LargeReplies {
  private readonly pending = new Map<NodeId, PendingReply[]>();
  private readonly writer = new ReplyWriter();
  private readonly run = (): void => this.sendParts();
  private isScheduled = false;

  constructor(
    private readonly env: Pick<Env, 'after' | 'memory'>,
    private readonly transport: Pick<PeerTransport, 'send' | 'unsentBytes'>,
    private readonly scheduler: Pick<FairScheduler, 'defer' | 'isTimeUp'>,
    private readonly droppedReplies: Pick<DroppedReplies, 'add'>,
    /** Called when a reply has been sent or dropped, so that the peer's queued requests can resume. */
    private readonly onReplyFinished: () => void,
  ) {}

  static isLarge(reply: Reply): boolean {
    return estimateReplyBytes(reply) > PART_BYTES;
  }

  /** If `mayFail` is set and the reply does not fit in memory, an error is sent instead. */
  send(to: NodeId, requestId: number, reply: Reply, at: LogPosition | undefined, mayFail: boolean): void {
    const bytes = estimateReplyBytes(reply);
    const account = this.env.memory.repliesToPeers;
    if (mayFail && !account.admits(bytes))
      return this.send(to, requestId, error(account.reject()), at, false);
    const pendingReply: PendingReply = {
      requestId,
      at,
      bytes,
      steps: encodeIncrementally(reply, 'peer', this.writer),
    };
    account.add(bytes);
    const queue = this.pending.get(to);
    if (queue === undefined) this.pending.set(to, [pendingReply]);
    else queue.push(pendingReply);
    this.scheduleSend();
  }

  /** Returns whether the unfinished replies to this peer are below the limit. */
  hasCapacityFor(peer: NodeId): boolean {
    const heldBytes = this.pending.get(peer)?.reduce((sum, { bytes }) => sum + bytes, 0) ?? 0;
    return heldBytes < Math.min(HELD_BYTES_MAX, this.env.memory.repliesToPeers.limitBytes / 4);
  }

  private scheduleSend(): void {
    if (this.isScheduled) return;
    this.isScheduled = true;
    this.scheduler.defer(this.run);
  }

  private sendParts(): void {
    this.isScheduled = false;
    for (const [to, replies] of [...this.pending]) {
      while (replies.length > 0 && this.isStreamWritable(to) && !this.scheduler.isTimeUp()) {
        // The peer holds every reply that has begun to arrive, so only the oldest and the smallest take turns.
        const smallest = replies.reduce((a, b) => (b.bytes < a.bytes ? b : a));
        for (const pendingReply of new Set([replies[0]!, smallest])) {
          if (this.sendPart(to, pendingReply)) continue;
          replies.splice(replies.indexOf(pendingReply), 1);
          this.env.memory.repliesToPeers.add(-pendingReply.bytes);
          this.onReplyFinished();
        }
      }
      // Move this peer to the end of the map, so that the next iteration starts with another peer.
      this.pending.delete(to);
      if (replies.length > 0) this.pending.set(to, replies);
      if (this.scheduler.isTimeUp()) break;
    }
    if (this.pending.size === 0) return;
    if ([...this.pending.keys()].some((to) => this.isStreamWritable(to))) return this.scheduleSend();
    this.isScheduled = true;
    this.env.after(FULL_STREAM_POLL_MS, this.run);
  }

  private isStreamWritable(to: NodeId): boolean {
    return this.transport.unsentBytes(to, 'reply') < UNSENT_BYTES_MAX;
  }

  /** Sends the next part. Returns false if it was the last part or the transport rejected it. */
  private sendPart(to: NodeId, { requestId, at, steps }: PendingReply): boolean {
    const { isLast, bytes } = this.nextPart(steps);
    const message = isLast
      ? encodeReplyMessage({ kind: 'done', requestId, replies: [bytes], ...(at && { at }) })
      : encodeReplyMessage({ kind: 'part', requestId, bytes });
    if (this.transport.send(to, 'reply', message)) return !isLast;
    this.droppedReplies.add(to, requestId);
    return false;
  }

  private nextPart(steps: PendingReply['steps']): { readonly isLast: boolean; readonly bytes: Buffer } {
    const chunks: Buffer[] = [];
    let length = 0;
    let isLast = false;
    while (!isLast && length < PART_BYTES) {
      const { done, value } = steps.next();
      isLast = done === true;
      for (const chunk of [this.writer.take(), value]) {
        if (chunk === undefined || chunk.length === 0) continue;
        chunks.push(chunk);
        length += chunk.length;
      }
    }
    return { isLast, bytes: chunks.length === 1 ? chunks[0]! : Buffer.concat(chunks, length) };
  }
}
