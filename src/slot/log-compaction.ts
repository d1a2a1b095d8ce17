/**
 * Decides how much of a slot's applied log is kept for followers that lag.
 */
import type { RecoveredReplica } from '../storage/binlog/binlog.js';

interface Step {
  readonly index: number;
  readonly bytes: number;
}

/**
 * Entries are accounted in runs of this size, or of 1/STEPS_A_NODE of the node's tail if that is less, so that the accounting takes bounded
 * memory. A tiny tail is accounted entry by entry.
 */
const STEP_BYTES_MAX = 1 << 20;
const STEPS_A_NODE = 4096;
/** Bytes that an entry takes in the log beside its data. */
const ENTRY_OVERHEAD_BYTES = 16;

/** The entries after index `after` will be needed. They are kept up to `bytesMax` beyond the slot's share of the tail. */
export interface LogNeed {
  readonly after: number;
  readonly bytesMax: number;
}

export class LogTail {
  private released: number;
  private readonly steps: Step[] = [];
  private readonly stepBytesMin: number;
  private stepBytes = 0;
  private keptBytes = 0;

  /** `nodeTailBytes`: what all slots of the node may keep together. `recovered`: what the log holds already. */
  constructor(
    private readonly nodeTailBytes: number,
    private readonly slotCount: () => number,
    recovered?: Pick<RecoveredReplica, 'compactedIndex' | 'runs'>,
  ) {
    this.stepBytesMin = Math.min(STEP_BYTES_MAX, nodeTailBytes / STEPS_A_NODE);
    this.released = recovered?.compactedIndex ?? 0;
    for (const { last, bytes } of recovered?.runs ?? []) this.appended(last, bytes);
  }

  appended(index: number, bytes: number): void {
    this.stepBytes += bytes + ENTRY_OVERHEAD_BYTES;
    if (this.stepBytes < this.stepBytesMin) return;
    this.steps.push({ index, bytes: this.stepBytes });
    this.keptBytes += this.stepBytes;
    this.stepBytes = 0;
  }

  /** A snapshot has replaced the log, which starts after `index`: earlier entries no longer count. */
  restart(index: number): void {
    this.steps.length = 0;
    this.keptBytes = 0;
    this.stepBytes = 0;
    this.released = index;
  }

  /**
   * The index up to which the log may be freed; 0: no further than before. Entries after `durableIndex`, this slot's share of the tail, and
   * `needed` entries are kept.
   */
  releasable(durableIndex: number, needed: LogNeed): number {
    const tailBytes = this.nodeTailBytes / this.slotCount();
    let upTo = 0;
    while (this.steps.length > 0 && this.keptBytes > tailBytes) {
      const step = this.steps[0]!;
      const held = step.index > needed.after && this.keptBytes <= tailBytes + needed.bytesMax;
      if (step.index > durableIndex || held) break;
      this.steps.shift();
      this.keptBytes -= step.bytes;
      upTo = Math.max(upTo, step.index);
    }
    if (upTo <= this.released) return 0;
    this.released = upTo;
    return upTo;
  }
}
