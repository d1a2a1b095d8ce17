/**
 * The third seam: the ordered byte store under the slots.
 *
 * Contract, held by `level-engine` and `memory-engine` alike (one exam for both):
 * - Keys are ordered bytewise. A batch is atomic, also across a crash.
 * - A batch written with `sync` survives a crash once its promise has resolved. That says nothing of any other batch: an unsynced
 *   one may vanish although later ones survive, synced ones too (LevelDB rotates its log without syncing the old one).
 * - What was written, synced or not, survives the death of the process alone; a batch under way then is there whole or not at all.
 * - What an engine holds when it is opened is durable from then on, whoever wrote it and synced or not: else a batch that was under way
 *   at the death of one process would be believed by the next, and lost to a power cut after that.
 * - One `getMany` and one step of an iterator each see a single moment, which includes every write that had resolved before the call.
 * - An iterator is NOT a point in time: each step resumes after the last key and may see later writes. It returns each key at most once and in
 *   order, and returns every row that exists unchanged throughout. A reader that needs one point in time opens a view (read-view.ts).
 * - A rejected write is final: the caller stops the process. But for one that asked to be rejected where the disk is full.
 */
export interface Engine {
  get(key: Buffer): Promise<Buffer | undefined>;
  /** In the order asked. */
  getMany(keys: readonly Buffer[]): Promise<readonly (Buffer | undefined)[]>;
  /** Walks over the batch at any time until it has resolved, in stretches, and again if need be: what it says may not change before. */
  write(batch: EngineBatch, options: WriteOptions): Promise<void>;
  iterate(range: EngineRange): EngineIterator;
  /** Bytes that the range takes, about; what was written lately may be missing. */
  readonly approximateSize?: (range: EngineRange) => Promise<number>;
  /** Compacts one slice of the ranges where rows were deleted, which returns their disk space. Resolves with false if there is nothing to do. */
  readonly reclaimSpace?: (scope: ReclaimScope) => Promise<boolean>;
  /** The process stops: writes that wait for room, now and later, are rejected with DiskFull. */
  readonly stopWaiting?: () => void;
  close(): Promise<void>;
}

/**
 * `scheduled` continues the work that earlier calls have scheduled. `deleted` first schedules all ranges where rows were deleted since the
 * engine was opened. `all` also schedules the whole store, for deletions that happened before.
 */
export type ReclaimScope = 'scheduled' | 'deleted' | 'all';

export interface WriteOptions {
  readonly sync: boolean;
  /** Where the disk is full a write waits until there is room (reopening-engine.ts), unless it asks to be rejected: with DiskFull. */
  readonly whenFull?: 'reject';
}

/**
 * An array, or rows that are made as they are asked for: a large batch need not be in memory at once, and what lives for one step
 * of a walk costs the collector nothing.
 */
export type EngineBatch = Iterable<EngineWrite>;

export type EngineWrite =
  | { readonly kind: 'put'; readonly key: Buffer; readonly value: Buffer }
  | { readonly kind: 'delete'; readonly key: Buffer };

/** `from` is included, `to` is not. */
export interface EngineRange {
  readonly from: Buffer;
  readonly to: Buffer;
  /** The values may be left out: whoever removes rows must not stumble over what is in them. */
  readonly keysOnly?: true;
  /** The last row comes first. */
  readonly isBackwards?: true;
}

export interface EngineIterator {
  /**
   * The next pairs in order: at least one and at most `count`, and none only at the range's end. Fewer than `count` says nothing:
   * a step also ends where it has read much. Who wants to know whether there are more asks again (rows.ts).
   */
  next(count: number): Promise<readonly (readonly [Buffer, Buffer])[]>;
  close(): Promise<void>;
}
