/**
 * Sends large replies to the peers that forwarded the requests.
 *
 * Replies go in parts, round-robin, and only as fast as the stream drains. So small replies and Raft messages pass in between, and the part not
 * yet encoded still shares its memory with the slot's state. The last part is the `done` message. If the transport refuses a part, the rest of
 * that reply is dropped.
 */

import { encodeIncrementally, estimateReplyBytes } from '../../resp/encoder.js';
import type { FairScheduler } from '../../resp/fair-scheduler.js';
import type { Reply } from '../../resp/reply.js';
import { ReplyWriter } from '../../resp/writer.js';
import type { NodeId, PeerTransport } from '../../rpc/transport/transport.js';
import type { Env } from '../../runtime/env.js';
import type { LogPosition } from '../../slot/apply/applier.js';
import { invariant } from '../../util/assert.js';
import { encodeReplyMessage } from './wire.js';

const PART_BYTES = 65_536;
/** Unsent bytes allowed for each peer: what a fast network carries in a few turns of the event loop. */
const UNSENT_BYTES_MAX = 1_048_576;
/** Total size of the unfinished replies to one peer, above which its further reads wait (peer-requests.ts). */
const HELD_BYTES_MAX = 67_108_864;
/** How soon a full stream is checked again. */
const FULL_STREAM_POLL_MS = 1;

interface PendingReply {
  readonly requestId: number;
  readonly at: LogPosition | undefined;
  readonly bytes: number;
  readonly steps: Iterator<Buffer | undefined>;
}

export class LargeReplies {
  private readonly pending = new Map<NodeId, PendingReply[]>();
  private readonly writer = new ReplyWriter();
  private readonly heldBytes = new Map<NodeId, number>();
  private readonly run = (): void => this.sendParts();
  private isScheduled = false;

  constructor(
    private readonly env: Pick<Env, 'after'>,
    private readonly transport: Pick<PeerTransport, 'send' | 'unsentBytes'>,
    private readonly scheduler: Pick<FairScheduler, 'defer' | 'isTimeUp'>,
    /** Called when a reply is sent or dropped, so that its peer's waiting requests may go on. */
    private readonly onReplyFinished: () => void,
  ) {}

  static isLarge(reply: Reply): boolean {
    return estimateReplyBytes(reply) > PART_BYTES;
  }

  send(to: NodeId, requestId: number, reply: Reply, at: LogPosition | undefined): void {
    const bytes = estimateReplyBytes(reply);
    const pendingReply: PendingReply = {
      requestId,
      at,
      bytes,
      steps: encodeIncrementally(reply, 'peer', this.writer),
    };
    this.adjustHeldBytes(to, bytes);
    const queue = this.pending.get(to);
    if (queue === undefined) this.pending.set(to, [pendingReply]);
    else queue.push(pendingReply);
    this.scheduleSend();
  }

  /** Whether the replies held for this peer are below the limit. */
  hasCapacityFor(peer: NodeId): boolean {
    return (this.heldBytes.get(peer) ?? 0) < HELD_BYTES_MAX;
  }

  private adjustHeldBytes(peer: NodeId, bytes: number): void {
    const held = (this.heldBytes.get(peer) ?? 0) + bytes;
    invariant(held >= 0, 'the byte count of pending replies is negative', { peer, held });
    if (held > 0) this.heldBytes.set(peer, held);
    else this.heldBytes.delete(peer);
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
        const pendingReply = replies.shift()!;
        if (this.sendPart(to, pendingReply)) replies.push(pendingReply);
        else this.finishReply(to, pendingReply);
      }
      // Move this peer to the end of the map, so that the next turn starts with another.
      this.pending.delete(to);
      if (replies.length > 0) this.pending.set(to, replies);
      if (this.scheduler.isTimeUp()) break;
    }
    if (this.pending.size === 0) return;
    if ([...this.pending.keys()].some((to) => this.isStreamWritable(to))) return this.scheduleSend();
    this.isScheduled = true;
    this.env.after(FULL_STREAM_POLL_MS, this.run);
  }

  private finishReply(to: NodeId, { bytes }: PendingReply): void {
    this.adjustHeldBytes(to, -bytes);
    this.onReplyFinished();
  }

  private isStreamWritable(to: NodeId): boolean {
    return this.transport.unsentBytes(to, 'reply') < UNSENT_BYTES_MAX;
  }

  /** Sends the next part. False: it was the last one, or the transport refused it. */
  private sendPart(to: NodeId, { requestId, at, steps }: PendingReply): boolean {
    const { isLast, bytes } = this.nextPart(steps);
    const message = isLast
      ? encodeReplyMessage({ kind: 'done', requestId, replies: [bytes], ...(at && { at }) })
      : encodeReplyMessage({ kind: 'part', requestId, bytes });
    return this.transport.send(to, 'reply', message) && !isLast;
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
