/**
 * The size of a slot whose table has a size limit. Only the leader keeps it, and only in memory.
 *
 * It is measured by one pass over the slot's keys (`key-sweep.ts`), while writes continue. A change counts only if
 * the pass has already counted its key. Otherwise the pass will see the new value.
 */
import { isBefore } from '../../model/position.js';
import type { ScanPosition } from '../../model/txn.js';
import type { CachedRecord } from '../pool/cached-record.js';
import type { RecordOrder } from '../pool/record-order.js';
import type { AccessSketch } from './access-sketch.js';
import { keySize } from './key-size.js';

export class SlotUsage {
  /** The total size and number of the keys that have been counted. */
  bytes = 0;
  keys = 0;
  /** The position at which the measurement continues, or undefined once it is complete. */
  unmeasuredFrom: ScanPosition | undefined;
  /** Set if the table's eviction policy depends on accesses. */
  accesses: AccessSketch | undefined;
  /** Above this size, the leader rejects the commands that may need more space. */
  rejectAboveBytes = Number.POSITIVE_INFINITY;
  /** From 0 to 1. It slows writes down while eviction cannot keep up (`slot/requests/write-throttle.ts`). */
  writePressure = 0;

  constructor(private readonly order: RecordOrder) {
    this.unmeasuredFrom = order.firstPosition;
  }

  get isMeasured(): boolean {
    return this.unmeasuredFrom === undefined;
  }

  get isFull(): boolean {
    return this.bytes > this.rejectAboveBytes;
  }

  onKeyChanged(before: CachedRecord | undefined, after: CachedRecord): void {
    const { name, record } = after;
    if (record !== undefined) this.accesses?.onWrite(name);
    if (this.unmeasuredFrom !== undefined && !isBefore(this.order.positionOf(after), this.unmeasuredFrom))
      return;
    // Only a record that was loaded before the measurement began can lack its value.
    const oldBytes = before?.lacksValue ? this.bytes / Math.max(1, this.keys) : keySize(name, before?.record);
    this.keys += Number(record !== undefined) - Number(before?.record !== undefined);
    this.bytes = this.keys === 0 ? 0 : Math.max(0, this.bytes + keySize(name, record) - Math.round(oldBytes));
  }

  onCleared(): void {
    this.bytes = 0;
    this.keys = 0;
    this.unmeasuredFrom = undefined;
  }
}
