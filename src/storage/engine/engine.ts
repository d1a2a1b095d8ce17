/**
 * The storage engine interface: the ordered key-value store that holds the data of all replicas on a node. A
 * key-value pair is called a row. The engine is injected, so that the simulator can replace LevelDB.
 *
 * `storage/engine/level-engine.ts` and `storage/engine/memory-engine.ts` both satisfy this contract, and run
 * the same test suite:
 * - Keys are ordered bytewise. A batch is atomic, even across a crash.
 * - A batch written with `sync` survives a power failure once its promise has resolved. This implies nothing
 *   about other batches: an unsynced batch may be lost even though later ones, including synced ones,
 *   survive. LevelDB rotates its log without syncing the old one.
 * - Every completed write, synced or not, survives a process crash. A batch that was in flight is either
 *   entirely present or entirely absent.
 * - Everything that an engine contains when it is opened is durable from then on, even if it was never
 *   synced. Otherwise a process could rely on a batch that was in flight when its predecessor crashed, and
 *   then lose that batch in a power failure.
 * - Each `getMany` reads a single point in time. It includes every write that resolved before the call, and so does
 *   each step of an iterator.
 * - An iterator as a whole is NOT a snapshot. Each step resumes after the last key and may see later writes.
 *   An iterator returns keys in order and at most once, and returns every row that stays unchanged
 *   throughout. For a point-in-time scan, open a view (`storage/engine/read-view.ts`).
 * - A failed write is fatal, and the caller must stop the process. The exception is a write with `whenFull:
 *   'reject'` that fails on a full disk.
 */
export interface Engine {
  get(key: Buffer): Promise<Buffer | undefined>;
  /**
   * Like `get`, but blocks the event loop until the row has been read. Returns `NOT_READY` if it cannot do so
   * now. The caller then uses `get`, which also reports any error. The key may be reused after the call, and the
   * value is valid only until the next read.
   */
  readonly getNow?: (key: Buffer, options?: ReadOptions) => InlineRead;
  /** Hints that `getNow` is about to read this row. It never affects a result. The key may be reused after the call. */
  readonly prefetch?: (key: Buffer, options?: ReadOptions) => void;
  /** Returns the values in the order of `keys`. */
  getMany(keys: readonly Buffer[], options?: ReadOptions): Promise<readonly (Buffer | undefined)[]>;
  /**
   * Writes a batch atomically. The engine may iterate over `batch` incrementally, and more than once, at any
   * time until the promise resolves. Its contents must not change before then.
   */
  write(batch: EngineBatch, options: WriteOptions): Promise<void>;
  iterate(range: EngineRange): EngineIterator;
  /** Returns the approximate size of a range. Recent writes may not be counted. */
  readonly approximateSize?: (range: EngineRange) => Promise<number>;
  /**
   * Runs one bounded step of the background work that frees the disk space of overwritten and deleted rows.
   * Resolves with false if no work is due.
   */
  readonly reclaimSpace?: (scope: ReclaimScope) => Promise<boolean>;
  /** Returns the engine's state as of its latest write or background step. */
  readonly stats?: () => EngineStats;
  /**
   * Rejects current and future writes that are blocked on a full disk with `DiskFull`. Called during
   * shutdown.
   */
  readonly stopWaiting?: () => void;
  close(): Promise<void>;
}

export interface ReadOptions {
  /** Allows the engine to return only the head of a large value, if `RowLayout.isHeadEnoughToOverwrite` says so. */
  readonly headOnly?: boolean;
  /** Allows `getMany` to omit the remaining keys once the values have reached this size. */
  readonly bytesMax?: number;
  /** Allows `getNow` to open a file, and to read a value of any size. */
  readonly mayBeSlow?: boolean;
}

export const NOT_READY = 'not ready';
export type InlineRead = Buffer | undefined | typeof NOT_READY;

/**
 * Selects the work that `reclaimSpace` schedules before its step.
 * - `scheduled`: none; it continues the work of earlier calls.
 * - `worthwhile`: the ranges in which a large share of the rows has been deleted.
 * - `deleted`: all ranges in which rows were deleted. Used when disk space is low.
 * - `all`: a *full compaction* of the entire store, which also covers earlier deletions.
 */
export type ReclaimScope = 'scheduled' | 'worthwhile' | 'deleted' | 'all';

export interface EngineStats {
  readonly tableBytes: number;
  readonly tableFiles: number;
  readonly level0Files: number;
  /** The memory of the indexes and filters that this thread has loaded from the table files. */
  readonly indexBytes: number;
  /** The bytes by which the levels of the tree exceed their target sizes. */
  readonly compactionDebtBytes: number;
  readonly valueLogBytes: number;
  readonly valueLogFiles: number;
  /** The estimated bytes of overwritten and deleted values in the value log. */
  readonly garbageBytes: number;
  /** The total size of the value log files that garbage collection has deleted since the engine was opened. */
  readonly collectedBytes: number;
  /** How close LevelDB is to blocking writes until its compactions catch up, from 0 to 1. */
  readonly compactionPressure: number;
  /** How far the value log's garbage collection has fallen behind the writes, from 0 to 2 (`JobSpec.debt`). */
  readonly garbageDebt: number;
  readonly isFullCompactionRunning: boolean;
}

export const EMPTY_ENGINE_STATS: EngineStats = {
  tableBytes: 0,
  tableFiles: 0,
  level0Files: 0,
  indexBytes: 0,
  compactionDebtBytes: 0,
  valueLogBytes: 0,
  valueLogFiles: 0,
  garbageBytes: 0,
  collectedBytes: 0,
  compactionPressure: 0,
  garbageDebt: 0,
  isFullCompactionRunning: false,
};

export interface WriteOptions {
  readonly sync: boolean;
  /**
   * By default, a write waits while the disk is full (`reopening-engine.ts`). With `reject`, it fails with
   * `DiskFull` instead.
   */
  readonly whenFull?: 'reject';
  /** Asks the storage thread to sort the rows, because they are written and scanned faster in key order. */
  readonly isUnsorted?: boolean;
  /** Tells the value log that none of its values is replaced or deleted, so that it need not look for garbage. */
  readonly isInsertOnly?: boolean;
  /** Tells the tree whether it holds values that belong in the value log. By default, the previous answer stands. */
  readonly hasLargeValues?: boolean;
}

/**
 * The operations of one atomic write, as an array or a lazy iterable. With a lazy iterable, a large batch
 * need not be in memory all at once, and its short-lived objects are cheap to garbage collect.
 */
export interface EngineBatch extends Iterable<EngineWrite> {
  /**
   * Returns the same operations as a series of batches, each valid until the next is requested. A `PackedBatch` among them can
   * be passed on as it is.
   */
  parts?(): Iterable<EngineBatch>;
}

export type EngineWrite =
  | { readonly kind: 'put'; readonly key: Buffer; readonly value: Buffer }
  | { readonly kind: 'delete'; readonly key: Buffer };

/** A half-open key range: `from` is inclusive, and `to` is exclusive. */
export interface EngineRange {
  readonly from: Buffer;
  readonly to: Buffer;
  /** Allows the engine to omit the values, so that code that deletes rows does not fail on corrupt values. */
  readonly keysOnly?: true;
  /**
   * Allows the engine to return only the head of a large value (`RowLayout` in `storage/values/options.ts`). With
   * `ifEnough`, the layout decides that for each value.
   */
  readonly headsOnly?: true | 'ifEnough';
  /** Iterates in descending key order. */
  readonly isBackwards?: boolean | undefined;
}

export interface EngineIterator {
  /**
   * Returns the next rows in order, at most `count` of them. Only an empty result indicates the end of the
   * range. A short result does not, because a step is also limited in bytes. See `storage/engine/rows.ts` for
   * helpers.
   */
  next(count: number): Promise<readonly EngineRow[]>;
  close(): Promise<void>;
}

/** `valueBytes` is the length of the whole value. It is set if `headsOnly: 'ifEnough'` has reduced `value` to its head. */
export type EngineRow = readonly [key: Buffer, value: Buffer, valueBytes?: number];
