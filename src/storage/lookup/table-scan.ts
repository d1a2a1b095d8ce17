/**
 * One step of a forward scan that merges LevelDB's table files itself. classic-level allocates two native buffers for each
 * row, which takes several times as long.
 */
import type { EngineRange, EngineRow } from '../engine/engine.js';
import { BlockCursor } from './block-cursor.js';
import type { Run } from './live-tables.js';
import { compareWithKey } from './sorted-keys.js';
import type { TableSource } from './table.js';

/** A step blocks its thread, so it ends after passing this many bytes, including those of deleted rows. */
const STEP_BYTES = 256 * 1024;

export interface ScanStep {
  readonly rows: readonly EngineRow[];
  readonly isLast: boolean;
}

/** `runs` go from the newest to the oldest. Throws if a block is corrupt or unavailable. */
export function scanRuns(
  runs: readonly Run[],
  range: EngineRange,
  count: number,
  source: TableSource,
): ScanStep {
  const cursors = runs.map((run) => new RunCursor(run, range, source)).filter((cursor) => cursor.seek());
  const rows: EngineRow[] = [];
  let previous: Buffer | undefined;
  for (let bytes = 0; cursors.length > 0 && rows.length < count && bytes < STEP_BYTES;) {
    let first = 0;
    for (let at = 1; at < cursors.length; at++) if (cursors[at]!.compare(cursors[first]!.key) < 0) first = at;
    const cursor = cursors[first]!;
    const { key, entry } = cursor;
    const isNewest = previous === undefined || cursor.compare(previous) !== 0;
    if (isNewest && !entry.isDeletion) rows.push([key, entry.copyValue()]);
    previous = key;
    bytes += key.length + entry.valueBytes;
    if (!cursor.next()) cursors.splice(first, 1);
  }
  return { rows, isLast: cursors.length === 0 };
}

class RunCursor {
  readonly entry = new BlockCursor();
  /** A copy of the current entry's key. */
  key!: Buffer;
  private nextTable: number;
  private isTableInRange = false;
  private blocks: Iterator<Buffer> | undefined;

  constructor(
    private readonly run: Run,
    private readonly range: EngineRange,
    private readonly source: TableSource,
  ) {
    this.nextTable = run.countBelow(range.from);
  }

  /** Moves to the first entry of the range, or returns false if there is none. */
  seek(): boolean {
    while (this.next()) if (this.compare(this.range.from) >= 0) return true;
    return false;
  }

  next(): boolean {
    while (!this.entry.next()) if (!this.openNextBlock()) return false;
    this.key = this.entry.copyKey();
    return this.isTableInRange || this.compare(this.range.to) < 0;
  }

  compare(key: Buffer): number {
    return compareWithKey(this.key, 0, this.key.length, key);
  }

  private openNextBlock(): boolean {
    let block = this.blocks?.next();
    while (block === undefined || block.done) {
      const table = this.run.tables[this.nextTable++];
      if (table === undefined || table.smallest.compare(this.range.to) >= 0) return false;
      this.isTableInRange = table.largest.compare(this.range.to) < 0;
      this.blocks = table.blocksFrom(this.range.from, this.source);
      block = this.blocks.next();
    }
    this.entry.open(block.value);
    return true;
  }
}
