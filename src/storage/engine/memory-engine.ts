/**
 * An in-memory storage engine for tests and the simulator, which reproduces LevelDB's behavior in crashes.
 *
 * It keeps two images of the data: `current` is what readers see, and `durable` is what is certain to survive
 * a power failure. The batches in between are kept in an ordered list. A crash preserves every synced batch
 * and a random subset of the others, each one atomically, because LevelDB guarantees no more than that. An
 * unsynced batch may thus be lost even though a later synced batch survives.
 *
 * Every operation goes through `schedule`, so the simulator controls when it completes. After a crash, no
 * operation on the old object ever completes. `crash` and `kill` return a new engine with the surviving data.
 *
 * Iterators give the same weak guarantees as the real engine's: steps are randomly short, and each step sees
 * the writes made since the previous one.
 */

import { type Random, seededRandom } from '../../runtime/random.js';
import { partitionPoint } from '../../util/lists.js';
import {
  type Engine,
  type EngineBatch,
  type EngineIterator,
  type EngineRange,
  type EngineWrite,
  type InlineRead,
  NOT_READY,
} from './engine.js';
import { rangeAfter } from './rows.js';

/** Runs an operation now, later or never. `label` describes the operation. */
export type Schedule = (label: string, run: () => void) => void;

/** A key as a latin1 string, which sorts in byte order and can be used as a `Map` key. */
type TextKey = string;
type Pair = readonly [Buffer, Buffer];

interface Batch {
  readonly writes: readonly EngineWrite[];
  readonly synced: boolean;
}

/**
 * LevelDB flushes and syncs a full memtable. To model that, a batch becomes durable once this many batches
 * follow it.
 */
const PENDING_BATCHES_MAX = 1000;

export class MemoryEngine implements Engine {
  private current: OrderedTable;
  private durable: OrderedTable;
  /** The batches applied on top of `durable`, oldest first. The first one is always unsynced. */
  private pendingBatches: Batch[] = [];
  /**
   * Batches that have been submitted but not yet applied. A crash may or may not preserve them. They are
   * iterated as late as the `Engine` contract allows.
   */
  private readonly inFlight = new Set<EngineBatch>();
  private alive = true;

  constructor(
    private readonly schedule: Schedule = (_label, run) => queueMicrotask(run),
    content: OrderedTable = new OrderedTable(),
    private readonly stepRng: Random = seededRandom(1),
  ) {
    this.current = content;
    this.durable = content.clone();
  }

  /** Synchronous access to the data that a process starting now would read. */
  get content(): Pick<OrderedTable, 'slice'> {
    return this.current;
  }

  get(key: Buffer): Promise<Buffer | undefined> {
    return this.runScheduled('engine get', () => this.current.get(toTextKey(key)));
  }

  /** Declines half of the reads, so that callers exercise both of their paths. */
  getNow(key: Buffer): InlineRead {
    return this.alive && this.stepRng.below(2) === 0 ? this.current.get(toTextKey(key)) : NOT_READY;
  }

  getMany(keys: readonly Buffer[]): Promise<readonly (Buffer | undefined)[]> {
    return this.runScheduled('engine getMany', () => keys.map((key) => this.current.get(toTextKey(key))));
  }

  write(batch: EngineBatch, options: { readonly sync: boolean }): Promise<void> {
    this.inFlight.add(batch);
    return this.runScheduled(options.sync ? 'engine write synced' : 'engine write', () => {
      this.inFlight.delete(batch);
      this.applyBatch({ writes: copyBatch(batch), synced: options.sync });
    });
  }

  approximateSize({ from, to }: EngineRange): Promise<number> {
    return this.runScheduled('engine size', () => {
      const pairs = this.current.slice(toTextKey(from), toTextKey(to));
      return pairs.reduce((bytes, [key, value]) => bytes + key.length + value.length, 0);
    });
  }

  iterate(range: EngineRange): EngineIterator {
    let unread: EngineRange | undefined = range;
    return {
      next: (count) =>
        this.runScheduled('engine iterate', () => {
          const rowsMax = this.stepRows(count);
          const step = unread === undefined ? [] : this.current.firstPairs(unread, rowsMax);
          unread = step.length === 0 ? undefined : rangeAfter(range, step.at(-1)![0]);
          return step;
        }),
      close: () => this.runScheduled('engine iterate close', () => {}),
    };
  }

  close(): Promise<void> {
    return this.runScheduled('engine close', () => {
      this.alive = false;
    });
  }

  /**
   * Simulates a power failure, and returns an engine with the surviving data. Operations on this object never
   * complete afterward.
   */
  crash(random: Random, schedule: Schedule = this.schedule): MemoryEngine {
    this.alive = false;
    const survivingRows = this.durable.clone();
    const inFlightBatches = [...this.inFlight].map(
      (batch): Batch => ({ writes: copyBatch(batch), synced: false }),
    );
    for (const { writes, synced } of [...this.pendingBatches, ...inFlightBatches])
      if (synced || random.below(2) === 1) survivingRows.apply(writes);
    return new MemoryEngine(schedule, survivingRows, this.stepRng);
  }

  /**
   * Simulates a process crash on a machine that stays up. The page cache preserves all completed writes, and
   * a random subset of the batches in flight.
   */
  kill(random: Random): MemoryEngine {
    this.alive = false;
    const successor = new MemoryEngine(this.schedule, this.durable.clone(), this.stepRng);
    for (const batch of this.pendingBatches) successor.applyBatch(batch);
    for (const batch of this.inFlight)
      if (random.below(2) === 1) successor.applyBatch({ writes: copyBatch(batch), synced: false });
    return successor;
  }

  /**
   * Simulates another process opening the engine after a clean close or a kill. All existing data becomes
   * durable.
   */
  reopen(schedule: Schedule = this.schedule): MemoryEngine {
    this.alive = false;
    return new MemoryEngine(schedule, this.current.clone(), this.stepRng);
  }

  /**
   * Chooses the size of an iterator step. Half of the steps return the full `count`, and the others a random
   * number of rows.
   */
  private stepRows(count: number): number {
    return this.stepRng.below(2) === 0 ? count : 1 + this.stepRng.below(count);
  }

  private applyBatch(batch: Batch): void {
    this.current.apply(batch.writes);
    this.pendingBatches.push(batch);
    while (this.pendingBatches[0]?.synced || this.pendingBatches.length > PENDING_BATCHES_MAX)
      this.durable.apply(this.pendingBatches.shift()!.writes);
  }

  private runScheduled<Value>(label: string, effect: () => Value): Promise<Value> {
    return new Promise((resolve) => {
      this.schedule(label, () => {
        if (this.alive) resolve(effect());
      });
    });
  }
}

/**
 * An ordered map, implemented as a sorted array of keys and a hash map. A slice is unaffected by later
 * writes, because pairs are replaced rather than modified.
 */
export class OrderedTable {
  private readonly values = new Map<TextKey, Pair>();
  private readonly keys: TextKey[] = [];

  get(key: TextKey): Buffer | undefined {
    return this.values.get(key)?.[1];
  }

  apply(batch: readonly EngineWrite[]): void {
    for (const write of batch) {
      const key = toTextKey(write.key);
      if (write.kind === 'put') this.put(key, [write.key, write.value]);
      else this.delete(key);
    }
  }

  slice(from: TextKey, to: TextKey): Pair[] {
    return this.keys.slice(this.lowerBound(from), this.lowerBound(to)).map((key) => this.values.get(key)!);
  }

  /** Returns up to `count` pairs from the start of the range, in the range's direction. */
  firstPairs({ from, to, isBackwards }: EngineRange, count: number): Pair[] {
    const [start, end] = [this.lowerBound(toTextKey(from)), this.lowerBound(toTextKey(to))];
    const keys = isBackwards
      ? this.keys.slice(Math.max(start, end - count), end).reverse()
      : this.keys.slice(start, Math.min(end, start + count));
    return keys.map((key) => this.values.get(key)!);
  }

  clone(): OrderedTable {
    const cloned = new OrderedTable();
    for (const key of this.keys) cloned.keys.push(key);
    for (const [key, pair] of this.values) cloned.values.set(key, pair);
    return cloned;
  }

  private put(key: TextKey, pair: Pair): void {
    if (!this.values.has(key)) this.keys.splice(this.lowerBound(key), 0, key);
    this.values.set(key, pair);
  }

  private delete(key: TextKey): void {
    if (this.values.delete(key)) this.keys.splice(this.lowerBound(key), 1);
  }

  /** Returns the number of keys that sort before `key`. */
  private lowerBound(key: TextKey): number {
    return partitionPoint(this.keys.length, (at) => this.keys[at]! < key);
  }
}

function toTextKey(key: Buffer): TextKey {
  return key.toString('latin1');
}

/** Makes a deep copy of a batch, because the caller may reuse its buffers once the write has resolved. */
function copyBatch(batch: EngineBatch): EngineWrite[] {
  return Array.from(batch, (write): EngineWrite => {
    const key = Buffer.from(write.key);
    return write.kind === 'put'
      ? { kind: 'put', key, value: Buffer.from(write.value) }
      : { kind: 'delete', key };
  });
}
