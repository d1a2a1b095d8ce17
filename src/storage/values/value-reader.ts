/**
 * The asynchronous read path of the value log: reads rows from the tree, and replaces each pointer with its value.
 *
 * Garbage collection may delete a file between the two steps. The tree then has a newer pointer, so the read
 * starts over.
 */

import { Slicer } from '../../util/bytes.js';
import { CorruptionError, catchCorruption } from '../corruption.js';
import type { Engine, EngineIterator, EngineRange, EngineRow, ReadOptions } from '../engine/engine.js';
import { rangeAfter } from '../engine/rows.js';
import { INLINE_BYTES_MAX } from '../file-reader.js';
import { Block, valueFilePath } from './block.js';
import { headIfEnough } from './inline-reader.js';
import type { ValueLogDeps } from './options.js';
import { inlinePart, isMarked, parsePointer, type ValuePointer } from './tree-rows.js';
import type { ValueFiles } from './value-files.js';

/** One step of a scan ends after this many bytes of values. */
const STEP_BYTES = 1024 * 1024;
/** Pointers beyond `STEP_BYTES` are read in vain, so a step requests few rows while recent values were large. */
const STEP_ROWS = { min: 256, max: 1024 };
/** Blocks are identified by one number: the file number times this, plus the offset. */
const FILE_BYTES_LIMIT = 2 ** 32;

type Row = EngineRow;
type Pointers = readonly (ValuePointer | undefined)[];
type Values = (Buffer | undefined)[];

/** The values that one request needs from one block, and where the request expects each. */
type BlockRead = { readonly key: Buffer; readonly pointer: ValuePointer; readonly at: number }[];

export class ValueReader {
  private stepRows = STEP_ROWS.min;

  constructor(
    private readonly deps: Pick<ValueLogDeps, 'layout' | 'listener' | 'readInline'>,
    private readonly tree: Engine,
    private readonly files: ValueFiles,
  ) {}

  async getMany(keys: readonly Buffer[], options?: ReadOptions): Promise<readonly (Buffer | undefined)[]> {
    for (;;) {
      const { removals } = this.files;
      const stored = await this.tree.getMany(keys);
      if (!stored.some((value) => value !== undefined && isMarked(value))) return stored;
      const pointers = keys.map((key, at) => this.pointerOf(key, stored[at]));
      const values = await this.resolve(keys, stored, pointers, removals, options);
      if (values !== undefined) return values;
    }
  }

  iterate(range: EngineRange): EngineIterator {
    if (range.keysOnly) return this.tree.iterate(range);
    let unread: EngineRange | undefined = range;
    return {
      next: async (count) => {
        if (unread === undefined) return [];
        const rows = await this.readStep(unread, count);
        unread = rows.length === 0 ? undefined : rangeAfter(range, rows.at(-1)![0]);
        return rows;
      },
      close: async () => {
        unread = undefined;
      },
    };
  }

  private async readStep(range: EngineRange, count: number): Promise<readonly Row[]> {
    const { layout } = this.deps;
    const mayReadBlocks = range.headsOnly !== true && this.files.byNumber.size > 0;
    for (;;) {
      const { removals } = this.files;
      const all = await readOneStep(this.tree, range, mayReadBlocks ? Math.min(count, this.stepRows) : count);
      if (!all.some(([, value]) => isMarked(value))) return all;
      if (range.headsOnly === true)
        return all.map(([key, value]) => [key, layout.isSeparable(key) ? inlinePart(value) : value]);
      const needed = range.headsOnly ? all.map((row) => this.withoutUnneededPointer(row)) : all;
      const pointers = needed.map((row) => this.pointerOf(row[0], row[1]));
      const rows = needed.slice(0, this.rowsPerStep(needed, pointers));
      const keys = rows.map((row) => row[0]);
      const stored = rows.map((row) => row[1]);
      const values = await this.resolve(keys, stored, pointers, removals);
      if (values !== undefined)
        return rows.map((row, at): Row => (row.length > 2 ? row : [row[0], values[at]!]));
    }
  }

  /** Replaces a pointer with the head of its value, if the scan needs no more. */
  private withoutUnneededPointer(row: Row): Row {
    const [key, value] = row;
    const pointer = this.pointerOf(key, value);
    if (pointer === undefined) return row;
    const head = inlinePart(value);
    return !isMarked(head) && this.deps.layout.isHeadEnoughToScan?.(head)
      ? [key, head, pointer.valueBytes]
      : row;
  }

  private pointerOf(key: Buffer, stored: Buffer | undefined): ValuePointer | undefined {
    return this.deps.layout.isSeparable(key) ? parsePointer(stored) : undefined;
  }

  private rowsPerStep(rows: readonly Row[], pointers: Pointers): number {
    let [count, bytes] = [0, 0];
    for (; count < rows.length && bytes < STEP_BYTES; count++)
      bytes += pointers[count]?.valueBytes ?? rows[count]![1].length;
    this.stepRows = Math.max(
      STEP_ROWS.min,
      Math.min(STEP_ROWS.max, Math.ceil((count * STEP_BYTES) / (bytes + 1))),
    );
    return count;
  }

  /**
   * Returns the values for what the tree has stored, or undefined if a file has been deleted since the tree
   * was read. `removals` is the number of files that had been deleted before.
   */
  private async resolve(
    keys: readonly Buffer[],
    stored: Readonly<Values>,
    pointers: Pointers,
    removals: number,
    options?: ReadOptions,
  ): Promise<Values | undefined> {
    const values = stored.slice();
    const reads = new Map<number, BlockRead>();
    const { layout } = this.deps;
    for (let at = 0; at < stored.length; at++) {
      const value = stored[at];
      if (value === undefined || !isMarked(value) || !layout.isSeparable(keys[at]!)) continue;
      const pointer = pointers[at];
      if (pointer === undefined || headIfEnough(layout, value, options) !== undefined) {
        values[at] = inlinePart(value);
        continue;
      }
      if (!this.files.byNumber.has(pointer.file)) {
        if (removals !== this.files.removals) return undefined;
        throw new CorruptionError(
          `the value log is corrupt: a row refers to ${valueFilePath(pointer.file)}, which does not exist`,
        );
      }
      const id = pointer.file * FILE_BYTES_LIMIT + pointer.offset;
      const read = reads.get(id) ?? [];
      read.push({ key: keys[at]!, pointer, at });
      reads.set(id, read);
    }
    // All reads are requested before anything is awaited, which keeps their files from being deleted.
    const pending: Promise<void>[] = [];
    for (const run of adjacentRuns(reads))
      if (!this.tryReadInline(run, values))
        for (const read of run) pending.push(this.readValues(read, values));
    await Promise.all(pending);
    return values;
  }

  /** A trip through the thread pool costs more than a cached read. */
  private tryReadInline(run: readonly BlockRead[], values: Values): boolean {
    const { file, offset } = run[0]![0]!.pointer;
    const length = endOf(run.at(-1)![0]!.pointer) - offset;
    try {
      const bytes = this.deps.readInline?.(() => this.files.reader.readNow(file, offset, length));
      if (bytes?.length !== length) return false;
      const blocks = new Slicer(bytes);
      for (const read of run) {
        const { pointer } = read[0]!;
        copyValues(
          new Block(blocks.slice(pointer.offset - offset, pointer.blockBytes), pointer),
          read,
          values,
        );
      }
      return true;
    } catch {
      // The asynchronous read reports the error.
      return false;
    }
  }

  private async readValues(read: BlockRead, values: Values): Promise<void> {
    const { pointer } = read[0]!;
    let block: Block;
    try {
      block = await this.files.readBlock(pointer, pointer.blockBytes);
    } catch (error) {
      const corruption = catchCorruption(error);
      for (const { key } of read) this.deps.listener?.onUnreadableRow(key, corruption);
      throw corruption;
    }
    copyValues(block, read, values);
  }
}

function endOf({ offset, blockBytes }: ValuePointer): number {
  return offset + blockBytes;
}

/** A checkpoint writes in key order, so the blocks of a scan form runs, each of which takes only one read. */
function adjacentRuns(reads: ReadonlyMap<number, BlockRead>): BlockRead[][] {
  const runs: BlockRead[][] = [];
  let [start, end] = [-1, -1];
  for (const id of Float64Array.from(reads.keys()).sort()) {
    const read = reads.get(id)!;
    const isAdjacent = id === end;
    end = id + read[0]!.pointer.blockBytes;
    if (isAdjacent && end - start <= INLINE_BYTES_MAX) runs.at(-1)!.push(read);
    else {
      runs.push([read]);
      start = id;
    }
  }
  return runs;
}

function copyValues(block: Block, read: BlockRead, values: Values): void {
  const found = block.values(read);
  for (let i = 0; i < read.length; i++) values[read[i]!.at] = found[i];
}

export async function readOneStep(tree: Engine, range: EngineRange, count: number): Promise<readonly Row[]> {
  const iterator = tree.iterate(range);
  try {
    return await iterator.next(count);
  } finally {
    await iterator.close();
  }
}
