/**
 * Manages all LevelDB snapshots of an engine, and closes each one before it can trigger the LevelDB bug
 * google/leveldb#320.
 *
 * The bug: a compaction that keeps two versions of a key may put them into adjacent tables. LevelDB 1.20 can
 * later move only the newer table down a level, and reads then return the older version. Every read in
 * classic-level holds a snapshot, including `get`, `getMany` and iterators.
 *
 * The bug cannot occur here, for these reasons:
 * - A compaction keeps two versions of a key only if one of its input tables holds a write that is newer than
 *   an open snapshot.
 * - A write first goes to the memtable. LevelDB flushes the memtable to a table only at the start of a later
 *   write or of `compactRange`.
 * - The engine runs those operations one at a time. It calls `retire` after each one, and awaits `drained`
 *   before the next one.
 *
 * When a memtable is flushed, every open snapshot therefore already includes all of its writes. Reads never
 * wait for writes. A write waits only for the reads that started before the previous write finished.
 */
import type { ClassicLevel } from 'classic-level';
import type { EngineRange } from './engine.js';

type Database = ClassicLevel<Buffer, Buffer>;
type Snapshot = ReturnType<Database['snapshot']>;
type Row = readonly [Buffer, Buffer];

/** One step of a scan ends after this many bytes. */
const STEP_BYTES = 256 * 1024;

export class LevelSnapshots {
  /**
   * The snapshot shared by all reads between two writes. Taking a snapshot acquires LevelDB's mutex on the
   * event loop, and the compaction thread may hold that mutex for a long time if it is starved of CPU.
   */
  private current: Snapshot | undefined;
  private isClosed = false;
  /** Resolves when all retired snapshots are closed. */
  drained: Promise<unknown> = Promise.resolve();

  constructor(private readonly database: Database) {}

  getMany(keys: readonly Buffer[]): Promise<(Buffer | undefined)[]> {
    return this.database.getMany(keys as Buffer[], { snapshot: this.snapshot, fillCache: false });
  }

  /** Reads up to `count` rows from the start of the range, with an iterator that lives only for this call. */
  async readStep(range: EngineRange, count: number): Promise<{ rows: readonly Row[]; isLast: boolean }> {
    const { snapshot } = this;
    const abort = new AbortController();
    const iterator = this.database.iterator({
      gte: range.from,
      lt: range.to,
      reverse: range.isBackwards === true,
      // Values count toward the step's byte limit, so reading them would needlessly shorten a keys-only step.
      values: !range.keysOnly,
      highWaterMarkBytes: STEP_BYTES,
      snapshot,
      signal: abort.signal,
    });
    snapshot.ref();
    try {
      const rows = await iterator.nextv(count);
      return { rows, isLast: await assertNoReadError(iterator, abort) };
    } finally {
      await iterator.close();
      snapshot.unref();
    }
  }

  /**
   * Makes later reads take a new snapshot. The old one closes as soon as the reads that use it have ended.
   */
  retire(): void {
    if (this.current === undefined) return;
    const closed = this.current.close();
    this.drained = this.drained.then(() => closed);
    this.current = undefined;
  }

  /**
   * Rejects new reads and waits for those in flight: classic-level must not close an iterator in the middle
   * of a step.
   */
  async closeAll(): Promise<void> {
    this.isClosed = true;
    this.retire();
    await this.drained;
  }

  private get snapshot(): Snapshot {
    if (this.isClosed) throw new Error('the storage engine is closed');
    this.current ??= this.database.snapshot();
    return this.current;
  }
}

/**
 * Rejects if the iterator has failed to read a table. Otherwise resolves with whether it had reached the end
 * of its range.
 *
 * A LevelDB iterator skips a table that it cannot read and continues with missing or overwritten rows.
 * classic-level looks at the error only when an iterator ends, so this aborts the iterator to end it. The
 * public `nextv` would reject without calling LevelDB.
 */
export async function assertNoReadError(iterator: object, abort: AbortController): Promise<boolean> {
  // The default reason is an exception with a stack trace.
  abort.abort('end of step');
  try {
    await (iterator as { _nextv(count: number): Promise<unknown> })._nextv(1);
    return true;
  } catch (error) {
    if ((error as { readonly code?: unknown }).code === 'LEVEL_ABORTED') return false;
    throw error;
  }
}
