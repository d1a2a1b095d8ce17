/**
 * The replies to forwarded writes that this node's replicas have applied recently. They are kept in memory, so
 * that the node that forwarded a write can get its reply after the leader has failed
 * (docs/internals/failover.md). One store serves all replicas, and outlives them.
 *
 * A reply is dropped when its origin's low-water mark passes it, which normally takes a few milliseconds. It
 * is evicted earlier if the store exceeds its byte limit. Large replies go first, and leave a marker.
 *
 * Invariant: a write that a replica has applied, and that its origin may still ask about, is either in the
 * store or at most `evictedUpTo`. Only `clear` breaks this.
 */

import { estimateReplyBytes } from '../../resp/encoder.js';
import type { Reply } from '../../resp/reply.js';
import type { MemoryAccount } from '../../runtime/memory/account.js';
import type { LogPosition } from '../../slot/apply/applier.js';
import type { WriteId } from '../../slot/model/receipts.js';
import { Queue } from '../../util/queue.js';

export interface RetainedWrite {
  readonly sequence: number;
  readonly logPosition: LogPosition;
  /** Empty if the replies were too large to retain. */
  replies: readonly Reply[];
  bytes: number;
}

interface OriginReplies {
  /** In the order in which they were applied, which across slots is only roughly that of their sequence numbers. */
  readonly writes: Queue<RetainedWrite>;
  bytes: number;
  lowWater: number;
  evictedUpTo: number;
}

/** Approximate memory used by the objects of a retained write, in addition to its replies. */
const WRITE_OVERHEAD_BYTES = 128;
/** One write may use this share of the limit. An eviction frees as much, so that evictions are rare. */
const SHARE_MAX = 1 / 8;
const LARGE_WRITE_BYTES = 1024;

export class RetainedReplies {
  private readonly byOrigin = new Map<number, OriginReplies>();

  constructor(
    readonly bytesMax: number,
    private readonly account: MemoryAccount,
  ) {
    account.limitBytes = bytesMax;
  }

  get bytes(): number {
    return this.account.usedBytes;
  }

  get originCount(): number {
    return this.byOrigin.size;
  }

  add({ origin, sequence, lowWater }: WriteId, logPosition: LogPosition, replies: readonly Reply[]): void {
    const retained = this.byOrigin.get(origin) ?? this.addOrigin(origin);
    if (lowWater > retained.lowWater) {
      retained.lowWater = lowWater;
      while ((retained.writes.first?.sequence ?? lowWater) < lowWater) this.dropOldest(retained);
    }
    if (sequence < retained.lowWater) return;
    let replyBytes = 0;
    for (const reply of replies) replyBytes += estimateReplyBytes(reply);
    const fits = replyBytes <= this.bytesMax * SHARE_MAX;
    const bytes = WRITE_OVERHEAD_BYTES + (fits ? replyBytes : 0);
    retained.writes.push({ sequence, logPosition, replies: fits ? replies : [], bytes });
    retained.bytes += bytes;
    this.account.add(bytes);
    if (this.account.isOverLimit) this.evict();
  }

  /** Returns the retained writes among these, by sequence number. */
  find(origin: number, sequences: readonly number[]): ReadonlyMap<number, RetainedWrite> {
    const wanted = new Set(sequences);
    const found = new Map<number, RetainedWrite>();
    for (const write of this.byOrigin.get(origin)?.writes ?? [])
      if (wanted.has(write.sequence)) found.set(write.sequence, write);
    return found;
  }

  /** Returns the highest sequence number of this origin that has been evicted, or 0. */
  evictedUpTo(origin: number): number {
    return this.byOrigin.get(origin)?.evictedUpTo ?? 0;
  }

  bytesOf(origin: number): number {
    return this.byOrigin.get(origin)?.bytes ?? 0;
  }

  clear(): void {
    this.byOrigin.clear();
    this.account.set(0);
  }

  private addOrigin(origin: number): OriginReplies {
    const retained = { writes: new Queue<RetainedWrite>(), bytes: 0, lowWater: 0, evictedUpTo: 0 };
    this.byOrigin.set(origin, retained);
    return retained;
  }

  /** Evicts from the origins that use the most memory, so that a stalled node does not affect the others. */
  private evict(): void {
    const targetBytes = this.bytesMax * (1 - SHARE_MAX);
    for (const retained of [...this.byOrigin.values()].sort((a, b) => b.bytes - a.bytes)) {
      for (const write of retained.writes)
        if (this.bytes > targetBytes && write.bytes > LARGE_WRITE_BYTES) this.dropReplies(retained, write);
      while (this.bytes > targetBytes && retained.writes.length > 0)
        retained.evictedUpTo = Math.max(retained.evictedUpTo, this.dropOldest(retained).sequence);
    }
  }

  private dropReplies(retained: OriginReplies, write: RetainedWrite): void {
    const replyBytes = write.bytes - WRITE_OVERHEAD_BYTES;
    write.replies = [];
    write.bytes -= replyBytes;
    retained.bytes -= replyBytes;
    this.account.add(-replyBytes);
  }

  private dropOldest(retained: OriginReplies): RetainedWrite {
    const write = retained.writes.shift()!;
    retained.bytes -= write.bytes;
    this.account.add(-write.bytes);
    return write;
  }
}
