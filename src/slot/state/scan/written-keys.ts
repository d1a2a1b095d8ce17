/**
 * The keys that a transaction has written, in scan order. The index is brought up to date by each scan, so a transaction
 * that does not scan pays nothing for it.
 */
import { SortedSet } from '../../../util/sorted-set.js';
import { isBefore } from '../../model/position.js';
import type { ScanPosition, ScanRange } from '../../model/txn.js';
import type { CachedRecord } from '../pool/cached-record.js';
import type { RecordOrder } from '../pool/record-order.js';
import type { TxnWrites } from '../txn-writes.js';

export type ScanBounds = Pick<ScanRange, 'from' | 'to' | 'isBackwards'>;

export class WrittenKeys {
  /** May also contain names whose writes were rolled back. */
  private readonly sorted = new SortedSet<{ readonly name: string; readonly position: ScanPosition }>({
    rank: ({ position }) => (typeof position === 'number' ? position : 0),
    compare: (a, b) => (a.name < b.name ? -1 : Number(a.name > b.name)),
  });
  /** The number of writes, in the order of their first change, that are in `sorted`. */
  private indexedCount = 0;

  constructor(
    readonly writes: TxnWrites,
    private readonly order: RecordOrder,
  ) {}

  onRolledBack(): void {
    this.indexedCount = Math.min(this.indexedCount, this.writes.size);
  }

  /** Includes the deleted keys. */
  *within({ from, to, isBackwards }: ScanBounds): Generator<CachedRecord> {
    const { writes, order, sorted } = this;
    while (this.indexedCount < writes.size) {
      const name = writes.nameAt(this.indexedCount++);
      sorted.put({ name, position: order.positionOf(order.createRecord(name, undefined)) });
    }
    const start = isBackwards ? to : from;
    for (const { name, position } of sorted.seek((key) => isBeforeEnd(key.position, start), isBackwards)) {
      if (isBefore(position, from) || !isBeforeEnd(position, to)) return;
      if (writes.has(name)) yield order.createRecord(name, writes.get(name));
    }
  }
}

function isBeforeEnd(position: ScanPosition, end: ScanPosition | undefined): boolean {
  return end === undefined || isBefore(position, end);
}
