/**
 * Decides how much of a slot's applied log is kept for followers that lag.
 */
import type { RecoveredReplica } from '../storage/binlog/binlog.js';

interface Span {
  readonly index: number;
  readonly bytes: number;
}

/**
 * Entries are accounted in runs of this size, or of 1/STEPS_A_NODE of the node's tail if that is less, so that the accounting takes bounded
 * memory. A tiny tail is accounted entry by entry.
 */
const SPAN_BYTES_MAX = 1 << 20;
const SPANS_PER_NODE = 4096;
/** Bytes that an entry takes in the log beside its data. */
const ENTRY_OVERHEAD_BYTES = 16;

/** The entries after index `after` will be needed. They are kept up to `bytesMax` beyond the slot's share of the tail. */
export interface RetentionNeed {
  readonly after: number;
  readonly bytesMax: number;
}

export class LogRetention {
  private compactedIndex: number;
  private readonly spans: Span[] = [];
  private readonly spanBytesMin: number;
  private openSpanBytes = 0;
  private retainedBytes = 0;

  /** `nodeRetentionBytes`: what all slots of the node may keep together. `recovered`: what the log holds already. */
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

  /** A snapshot has replaced the log, which starts after `index`: earlier entries no longer count. */
  resetToSnapshot(index: number): void {
    this.spans.length = 0;
    this.retainedBytes = 0;
    this.openSpanBytes = 0;
    this.compactedIndex = index;
  }

  /**
   * The index up to which the log may be freed; 0: no further than before. Entries after `durableIndex`, this slot's share of the tail, and
   * `needed` entries are kept.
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
