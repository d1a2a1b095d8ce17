/**
 * The asynchronous read path of the value log: reads rows from the tree, and replaces each pointer with its value.
 *
 * Garbage collection may delete a file between the two steps. The tree then has a newer pointer, so the read
 * starts over.
 */
import { CorruptionError } from '../corruption.js';
import type { Engine, EngineIterator, EngineRange, EngineRow, ReadOptions } from '../engine/engine.js';
import type { Slabs } from '../engine/packed-batch.js';
import { isReadFull, iteratePacked, type PackedStep, unpackValues } from '../engine/packed-reads.js';
import { valueFilePath } from './block.js';
import { headIfEnough } from './inline-reader.js';
import type { ValueLogDeps } from './options.js';
import { inlinePart, isMarked, parsePointer } from './tree-rows.js';
import { ValueFetch } from './value-fetch.js';
import type { ValueFiles } from './value-files.js';

/** A step ends after this many bytes for each requested row. The larger it is, the more of its values are neighbors on disk. */
const STEP_BYTES = { perRow: 1024, min: 1024 * 1024, max: 3 * 1024 * 1024 };
/** Rows beyond the end of a step are read in vain, so the first read from the tree is small. */
const TREE_ROWS = { first: 256, max: 1024 };
const NO_BYTES = Buffer.alloc(0);

/** A step whose values have not been fetched yet. */
interface Step {
  readonly fetch: ValueFetch;
  readonly valueBytes: (number | undefined)[];
  rows: number;
  bytes: number;
}

export class ValueReader {
  constructor(
    private readonly deps: Pick<ValueLogDeps, 'layout' | 'listener' | 'readInline'>,
    private readonly tree: Engine,
    private readonly files: ValueFiles,
  ) {}

  async getMany(keys: readonly Buffer[], options?: ReadOptions): Promise<readonly (Buffer | undefined)[]> {
    return unpackValues((await this.getPacked(keys, options)).contents());
  }

  async getPacked(keys: readonly Buffer[], options?: ReadOptions): Promise<Slabs> {
    for (;;) {
      const { removals } = this.files;
      const stored = await this.tree.getMany(keys);
      const fetch = new ValueFetch(this.deps, this.files);
      for (let at = 0; at < keys.length && !isReadFull(fetch.rows, options); at++)
        this.addValue(fetch, keys[at]!, stored[at], options);
      if (!this.isCurrent(fetch, removals)) continue;
      await fetch.fill();
      return fetch.rows;
    }
  }

  iterate(range: EngineRange): EngineIterator {
    if (range.keysOnly) return this.tree.iterate(range);
    return iteratePacked(range, async (unread, count) => {
      const step = await this.readPacked(unread, count, false);
      return { ...step, rows: step.rows.contents() };
    });
  }

  /** By default, it joins the tree's short steps, because each call from another thread costs an iteration of its event loop. */
  async readPacked(range: EngineRange, count: number, joins = true): Promise<PackedStep<Slabs>> {
    for (;;) {
      const { removals } = this.files;
      const step: Step = { fetch: new ValueFetch(this.deps, this.files), valueBytes: [], rows: 0, bytes: 0 };
      const isLast = await this.scanTree(range, count, joins, step);
      if (!this.isCurrent(step.fetch, removals)) continue;
      await step.fetch.fill();
      return { rows: step.fetch.rows, valueBytes: step.valueBytes, isLast };
    }
  }

  /** Returns true if the range has ended. */
  private async scanTree(range: EngineRange, count: number, joins: boolean, step: Step): Promise<boolean> {
    const bytesMax = Math.min(STEP_BYTES.max, Math.max(STEP_BYTES.min, count * STEP_BYTES.perRow));
    const iterator = this.tree.iterate(range);
    try {
      let wanted =
        range.keysOnly || range.headsOnly || this.files.byNumber.size === 0 ? TREE_ROWS.max : TREE_ROWS.first;
      while (step.rows < (joins ? count : 1) && step.bytes < bytesMax) {
        const rows = await iterator.next(Math.min(wanted, count - step.rows));
        if (rows.length === 0) return true;
        for (let at = 0; at < rows.length && step.bytes < bytesMax; at++)
          this.addRow(step, rows[at]![0], range.keysOnly ? NO_BYTES : rows[at]![1], range.headsOnly);
        wanted = Math.min(TREE_ROWS.max, Math.ceil(((bytesMax - step.bytes) * step.rows) / step.bytes));
      }
      return false;
    } finally {
      await iterator.close();
    }
  }

  private addValue(fetch: ValueFetch, key: Buffer, stored: Buffer | undefined, options?: ReadOptions): void {
    if (stored === undefined || !this.isEncoded(key, stored)) return void fetch.rows.addRow(NO_BYTES, stored);
    const pointer = headIfEnough(this.deps.layout, stored, options) ? undefined : parsePointer(stored);
    if (pointer === undefined) fetch.rows.addRow(NO_BYTES, inlinePart(stored));
    else fetch.addPointer(key, pointer);
  }

  private addRow(step: Step, key: Buffer, stored: Buffer, headsOnly: EngineRange['headsOnly']): void {
    const isEncoded = this.isEncoded(key, stored);
    const pointer = isEncoded && headsOnly !== true ? parsePointer(stored) : undefined;
    const isFetched =
      pointer !== undefined && !(headsOnly && this.deps.layout.isHeadEnoughToScan?.(inlinePart(stored)));
    if (isFetched) step.fetch.addPointer(key, pointer);
    else step.fetch.rows.addRow(key, isEncoded ? inlinePart(stored) : stored);
    if (headsOnly === 'ifEnough') step.valueBytes.push(isFetched ? undefined : pointer?.valueBytes);
    step.rows++;
    step.bytes += key.length + (isFetched ? pointer.valueBytes : stored.length);
  }

  private isEncoded(key: Buffer, stored: Buffer): boolean {
    return stored.length > 0 && isMarked(stored) && this.deps.layout.isSeparable(key);
  }

  /** Returns false if a needed file has been deleted. `removals` is the number of deletions before the tree was read. */
  private isCurrent(fetch: ValueFetch, removals: number): boolean {
    const missing = fetch.findMissingFile();
    if (missing !== undefined && removals === this.files.removals)
      throw new CorruptionError(
        `the value log is corrupt: a row refers to ${valueFilePath(missing)}, which does not exist`,
      );
    return missing === undefined;
  }
}

export async function readOneStep(
  tree: Engine,
  range: EngineRange,
  count: number,
): Promise<readonly EngineRow[]> {
  const iterator = tree.iterate(range);
  try {
    return await iterator.next(count);
  } finally {
    await iterator.close();
  }
}
