/**
 * Raft log compaction policy: decides how much of a slot's applied log is retained for lagging followers.
 * Older entries are discarded once a checkpoint covers them, and a follower that still needs them receives a
 * snapshot instead.
 *
 * The retained entries are the *tail*. `LogRetention` limits its size, and `TailExpiry` shortens it further
 * when no member is likely to need it.
 */
import { membersOf } from '../raft/membership.js';
import type { MemberId } from '../raft/message.js';
import type { Raft } from '../raft/raft.js';
import type { RecoveredReplica } from '../storage/binlog/binlog.js';

/** A run of consecutive log entries that ends at `index` and has a total size of `bytes`. */
interface Span {
  readonly index: number;
  readonly bytes: number;
}

/**
 * Entries are accounted in spans of this size, or of 1/`SPANS_PER_NODE` of the node's retention limit if that
 * is smaller, so that the accounting uses limited memory. With a very small limit, each entry is its own
 * span.
 */
const SPAN_BYTES_MAX = 1 << 20;
const SPANS_PER_NODE = 4096;
/** Per-entry overhead in the log, in addition to the entry's data. */
const ENTRY_OVERHEAD_BYTES = 16;

/**
 * Requests that the entries after index `after` be retained. They may exceed the slot's share of the
 * retention limit by up to `bytesMax`.
 */
export interface RetentionNeed {
  readonly after: number;
  readonly bytesMax: number;
}

/**
 * Chooses the log compaction index of one slot (a shard with its own Raft log). The node's retention limit is
 * divided equally among its slots, and log compaction discards the oldest entries that exceed this slot's
 * share.
 */
export class LogRetention {
  /** The total size of the entries that this object has seen. */
  appendedBytes = 0;
  private compactedIndex: number;
  private readonly spans: Span[] = [];
  private readonly spanBytesMin: number;
  private openSpanBytes = 0;
  private retainedBytes = 0;

  /**
   * `nodeRetentionBytes` is the total that all slots of the node may retain. `recovered` describes the
   * entries that are already in the log.
   */
  constructor(
    private readonly nodeRetentionBytes: number,
    private readonly slotCount: () => number,
    recovered?: Pick<RecoveredReplica, 'compactedIndex' | 'runs'>,
  ) {
    this.spanBytesMin = Math.min(SPAN_BYTES_MAX, nodeRetentionBytes / SPANS_PER_NODE);
    this.compactedIndex = recovered?.compactedIndex ?? 0;
    for (const { last, bytes } of recovered?.runs ?? []) this.onAppended(last, bytes);
  }

  /** Returns true if the log still has entries at or before `index`. */
  retainsUpTo(index: number): boolean {
    return index > this.compactedIndex;
  }

  onAppended(index: number, bytes: number): void {
    this.appendedBytes += bytes;
    this.openSpanBytes += bytes + ENTRY_OVERHEAD_BYTES;
    if (this.openSpanBytes < this.spanBytesMin) return;
    this.spans.push({ index, bytes: this.openSpanBytes });
    this.retainedBytes += this.openSpanBytes;
    this.openSpanBytes = 0;
  }

  /** Resets the accounting after a snapshot has replaced the log, which now starts after `index`. */
  resetToSnapshot(index: number): void {
    this.spans.length = 0;
    this.retainedBytes = 0;
    this.openSpanBytes = 0;
    this.compactedIndex = index;
  }

  /**
   * Returns the index up to which the log can be compacted, or 0 if it has not advanced since the last call.
   * Retains the entries after `durableIndex` (the applied index of the last checkpoint), this slot's share of
   * the retention limit, and the `needed` entries. The share is not used for entries up to `expiredIndex`.
   */
  advanceCompactionIndex(durableIndex: number, needed: RetentionNeed, expiredIndex = 0): number {
    const shareBytes = this.nodeRetentionBytes / this.slotCount();
    let upTo = Math.min(expiredIndex, durableIndex, needed.after);
    while (this.spans.length > 0 && (this.retainedBytes > shareBytes || this.spans[0]!.index <= upTo)) {
      const span = this.spans[0]!;
      const isNeeded = span.index > needed.after && this.retainedBytes <= shareBytes + needed.bytesMax;
      if (span.index > durableIndex || isNeeded) break;
      this.spans.shift();
      this.retainedBytes -= span.bytes;
      upTo = Math.max(upTo, span.index);
    }
    if (upTo <= this.compactedIndex) return 0;
    this.compactedIndex = upTo;
    return upTo;
  }
}

/** Checkpointed entries expire after one to two of these periods in which all members were reachable. */
export const TAIL_EXPIRY_MS = 120_000;

/**
 * Decides which checkpointed entries no other member needs. Without this, the small tail of an idle slot
 * would pin the oldest binlog segment, and with it all later ones.
 *
 * A leader knows which entries its followers have. A follower retains a tail in case it becomes the leader,
 * and assumes that a member that stayed reachable for a whole period has caught up. A wrong assumption costs
 * a snapshot.
 */
export class TailExpiry {
  /** The checkpoint's index at the start of the current period. Undefined while a member is unreachable. */
  private period: { readonly index: number; readonly endMs: number } | undefined;

  constructor(
    private readonly raft: Pick<Raft, 'status' | 'peers'>,
    private readonly self: MemberId,
    private readonly isDown: (member: MemberId) => boolean,
  ) {}

  /** Returns the index up to which the tail has expired now, or 0. Call this periodically. */
  expiredIndex(durableIndex: number, nowMs: number): number {
    const others = membersOf(this.raft.status.configuration).filter((member) => member !== this.self);
    if (others.length === 0) return durableIndex;
    const { period } = this;
    if (others.some(this.isDown)) this.period = undefined;
    else if (period === undefined || nowMs >= period.endMs) {
      this.period = { index: durableIndex, endMs: nowMs + TAIL_EXPIRY_MS };
      return this.limitToReplicated(period?.index ?? 0);
    }
    return 0;
  }

  /** On a leader, lowers `index` to the last entry that every reachable follower has. */
  limitToReplicated(index: number): number {
    const followers = this.raft.peers.filter(({ id }) => id !== this.self && !this.isDown(id));
    return followers.reduce((lowest, { match }) => Math.min(lowest, match), index);
  }
}
