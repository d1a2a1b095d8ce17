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
import type { KeySample } from './key-sample.js';
import { keySize } from './key-size.js';

export class SlotUsage {
  /** The total size and number of the keys that have been counted. */
  bytes = 0;
  keys = 0;
  /** The position at which the measurement continues, or undefined once it is complete. */
  unmeasuredFrom: ScanPosition | undefined;
  /** The size that the previous leader last reported, adjusted by the changes since. */
  inheritedBytes = 0;
  /** Above this size, the leader rejects the commands that may need more space. */
  rejectAboveBytes = Number.POSITIVE_INFINITY;
  /** From 0 to 1. It slows writes down while eviction cannot keep up (`slot/requests/write-throttle.ts`). */
  writePressure = 0;

  constructor(
    private readonly order: RecordOrder,
    readonly sample: KeySample,
  ) {
    this.unmeasuredFrom = order.firstPosition;
  }

  get isMeasured(): boolean {
    return this.unmeasuredFrom === undefined;
  }

  /** The slot's size as far as it is known. It is good enough to reject a write, but not to evict a key. */
  get expectedBytes(): number {
    return this.isMeasured ? this.bytes : Math.max(this.bytes, this.inheritedBytes);
  }

  get isFull(): boolean {
    return this.expectedBytes > this.rejectAboveBytes;
  }

  onKeyChanged(before: CachedRecord | undefined, after: CachedRecord): void {
    const { name, record } = after;
    const bytes = keySize(name, record);
    const growth = bytes - keySize(name, before?.record) - (before?.lackingBytes ?? 0);
    if (this.unmeasuredFrom !== undefined) {
      this.inheritedBytes += growth;
      if (!isBefore(this.order.positionOf(after), this.unmeasuredFrom)) return;
    }
    if (before?.record !== undefined) this.sample.remove(name, ownExpiryOf(before));
    if (record !== undefined) this.sample.add({ name, bytes, expireAtMs: ownExpiryOf(after) });
    this.keys += Number(record !== undefined) - Number(before?.record !== undefined);
    this.bytes = this.keys === 0 ? 0 : Math.max(0, this.bytes + growth);
  }

  onCleared(): void {
    this.bytes = 0;
    this.keys = 0;
    this.sample.clear();
    this.unmeasuredFrom = undefined;
  }
}

function ownExpiryOf({ record }: CachedRecord): number | undefined {
  return typeof record === 'object' ? record.expireAtMs : undefined;
}
