/**
 * A layer of the write buffer: the rows that changed between two freezes, in one sorted table per kind of row. A
 * frozen layer is immutable, and its writes depend on nothing else, so it can be encoded at any time or place.
 */

import type { EngineWrite } from '../../../storage/engine/engine.js';
import { SortedSet } from '../../../util/sorted-set.js';
import { RECORD_OVERHEAD_BYTES } from '../pool/cached-record.js';
import { ExpiryTable } from './expiry-table.js';
import { PackedRecords } from './packed-records.js';
import {
  INTERNAL,
  PAGES,
  POSTINGS,
  RECLAIMS,
  RECORDS,
  ROW_OVERHEAD_BYTES,
  type RowKind,
  type RowTable,
} from './row-kinds.js';

class Memtable<Row extends object> extends SortedSet<Row> {
  bytes = 0;

  constructor(readonly kind: RowKind<Row>) {
    super(kind);
  }

  override put(row: Row): Row | undefined {
    const previous = super.put(row);
    this.bytes += this.kind.bytes(row) - (previous === undefined ? 0 : this.kind.bytes(previous));
    return previous;
  }

  override delete(row: Row): Row | undefined {
    const previous = super.delete(row);
    if (previous !== undefined) this.bytes -= this.kind.bytes(previous);
    return previous;
  }
}

export class Layer {
  readonly records = new Memtable(RECORDS);
  /** False if `records` has no deletions. */
  mayHaveTombstones = false;
  /** False if all records belong to new keys, and no block of an index is deleted. */
  mayReplaceRecords = false;
  /** If a key is in both tables of records, this one has its older version. */
  readonly packed = new PackedRecords();
  readonly pages = new Memtable(PAGES);
  readonly expiries = new ExpiryTable();
  readonly postings = new Memtable(POSTINGS);
  readonly reclaims = new Memtable(RECLAIMS);
  readonly internal = new Memtable(INTERNAL);
  /** The records in `internal` that did not exist before this layer. */
  readonly newInternalNames = new Set<string>();
  /** In the order in which they are written. */
  readonly tables: readonly RowTable<unknown>[] = [
    this.packed,
    this.records,
    this.pages,
    this.expiries,
    this.postings,
    this.reclaims,
    this.internal,
  ];

  constructor(
    readonly stateId: number,
    /** The states that become garbage when this layer is written. */
    readonly abandonedStateIds: number[] = [],
  ) {}

  get bytes(): number {
    let bytes = 0;
    for (const table of this.tables) bytes += table.bytes;
    return bytes;
  }

  /** The approximate size of the batch that writes all rows other than pages. */
  get batchBytes(): number {
    return this.bytes - this.pages.bytes - this.records.size * (RECORD_OVERHEAD_BYTES - ROW_OVERHEAD_BYTES);
  }

  get isEmpty(): boolean {
    return this.abandonedStateIds.length === 0 && this.tables.every(({ size }) => size === 0);
  }

  tableOf<Row extends object>(kind: RowKind<Row>): RowTable<Row> & { put(row: Row): unknown } {
    return this.tables.find((table) => table.kind === kind) as Memtable<Row>;
  }
}

export function* encodeRows<Row>(
  stateId: number,
  kind: RowKind<Row>,
  rows: Iterable<Row>,
): Generator<EngineWrite> {
  for (const row of rows) {
    const key = kind.key(stateId, row);
    yield kind.isDeleted(row) ? { kind: 'delete', key } : { kind: 'put', key, value: kind.value(row) };
  }
}
