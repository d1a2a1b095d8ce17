/**
 * Raft log compaction policy: decides how much of a slot's applied log is retained for lagging followers.
 * Older entries are discarded once a checkpoint covers them, and a follower that still needs them receives a
 * snapshot instead.
 */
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

  onAppended(index: number, bytes: number): void {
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
   * the retention limit, and the `needed` entries.
   */
  advanceCompactionIndex(durableIndex: number, needed: RetentionNeed): number {
    const shareBytes = this.nodeRetentionBytes / this.slotCount();
    let upTo = 0;
    while (this.spans.length > 0 && this.retainedBytes > shareBytes) {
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
