/**
 * The merged cursor: reads a range of a slot's rows in key order, from the storage engine and the write buffer
 * together. It bypasses the buffer pool. Its position is only an engine key, so it holds nothing between batches.
 */
import type { Engine, EngineRange, EngineRow } from '../../../storage/engine/engine.js';
import { type KeyedItem, overlay } from '../../../storage/engine/rows.js';
import { invariant } from '../../../util/assert.js';
import type { Layer } from './layer.js';
import { RECORDS, type RowKind, type RowTable } from './row-kinds.js';
import type { BufferView } from './write-buffer.js';

export interface RowSource {
  readonly engine: Pick<Engine, 'iterate'>;
  readonly buffer: BufferView;
}

/** Converts both forms of a row to the item that a caller needs. */
export interface RowReader<Row, Item> {
  readonly kind: RowKind<Row>;
  stored(...row: EngineRow): Item;
  buffered(row: Row, key: Buffer): Item;
}

/** The limits apply separately to the engine and to each table of a layer, and deletions count too. */
export interface BatchRange extends EngineRange {
  readonly count: number;
  readonly bytesMax?: number;
}

/** Maximum number of rows to convert without yielding the event loop. */
const STEP_ROWS = 1000;

/**
 * Reads the first rows of a range. `onBatch` runs synchronously on the current state, and gets all rows that precede
 * the key `next`, which is undefined at the end of the range. There may be none. It is not called if a checkpoint
 * completed or the state was replaced during the read, and the result is then undefined.
 */
export async function readMerged<Row extends object, Item, Result>(
  { engine, buffer }: RowSource,
  reader: RowReader<Row, Item>,
  range: BatchRange,
  onBatch: (items: Item[], next: Buffer | undefined) => Result,
): Promise<Result | undefined> {
  const isCurrent = buffer.guard();
  const isReady = ({ packed }: Layer): boolean =>
    reader.kind !== (RECORDS as RowKind<object>) || packed.sortStep();
  let batch: MergedBatch<Row, Item>;
  // The packed records of a bulk load are sorted in steps, between which the event loop runs.
  do {
    batch = new MergedBatch(reader, range);
    await batch.readEngine(engine);
    if (!isCurrent()) return undefined;
  } while (!buffer.layers().every(isReady));
  for (const layer of buffer.layers()) batch.addLayer(layer);
  return onBatch(
    batch.rows.map(([, item]) => item),
    batch.next,
  );
}

class MergedBatch<Row extends object, Item> {
  rows: KeyedItem<Item>[] = [];
  /** The first key that any source had to leave out. */
  next: Buffer | undefined;

  constructor(
    private readonly reader: RowReader<Row, Item>,
    private readonly range: BatchRange,
  ) {}

  async readEngine(engine: RowSource['engine']): Promise<void> {
    const { rows, range, reader } = this;
    const iterator = engine.iterate(range);
    try {
      for (let bytes = 0; ;) {
        const step = await iterator.next(Math.min(STEP_ROWS, range.count + 1 - rows.length));
        if (step.length === 0) return;
        for (const [, value] of step) bytes += value.length;
        // Only the last row of a step can end the batch, so that no other row is read twice.
        const isFull = this.endsAt(step.at(-1)![0], rows.length + step.length - 1, bytes);
        for (const [key, value, valueBytes] of isFull ? step.slice(0, -1) : step)
          rows.push([key, reader.stored(key, value, valueBytes)]);
        if (isFull) return;
      }
    } finally {
      await iterator.close();
    }
  }

  addLayer(layer: Layer): void {
    const { kind, stored, buffered } = this.reader;
    const { stateId, packed } = layer;
    if (kind === (RECORDS as RowKind<object>))
      this.addTable(stateId, packed, (address, key) => stored(Buffer.from(key), packed.copyValue(address)!));
    this.addTable(stateId, layer.tableOf(kind), buffered);
  }

  private addTable<Buffered>(
    stateId: number,
    table: RowTable<Buffered>,
    toItem: (row: Buffered, key: Buffer) => Item,
  ): void {
    const { kind } = table;
    const { from, to, isBackwards } = this.range;
    invariant(from.readUInt32BE() === stateId, 'merged read of another state', { stateId });
    const isBefore = (row: Buffered): boolean => kind.key(stateId, row).compare(isBackwards ? to : from) < 0;
    const changes: KeyedItem<Item | undefined>[] = [];
    let bytes = 0;
    for (const row of table.seek(isBefore, isBackwards)) {
      const key = kind.key(stateId, row);
      if (!this.covers(key) || this.endsAt(key, changes.length, bytes)) break;
      changes.push([key, kind.isDeleted(row) ? undefined : toItem(row, key)]);
      bytes += kind.bytes(row);
    }
    while (this.rows.length > 0 && !this.covers(this.rows.at(-1)![0])) this.rows.pop();
    this.rows = overlay(this.rows, changes, isBackwards);
  }

  /** Ends the batch before `key` if its source has reached a limit. A source's first row always fits. */
  private endsAt(key: Buffer, count: number, bytes: number): boolean {
    const isFull = count > 0 && (count >= this.range.count || bytes >= (this.range.bytesMax ?? Infinity));
    if (isFull) this.next = Buffer.from(key);
    return isFull;
  }

  private covers(key: Buffer): boolean {
    const { next, range } = this;
    if (!range.isBackwards) return key.compare(next ?? range.to) < 0;
    return next === undefined ? key.compare(range.from) >= 0 : key.compare(next) > 0;
  }
}
