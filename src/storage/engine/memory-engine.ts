/**
 * The engine in memory, with the crashes of the real one: for tests and for the simulated world.
 *
 * It keeps two images. `current` is what readers see; `settled` is what a power cut leaves for certain. Batches between the two wait
 * in a list, in order: a crash keeps every synced one and any subset of the others, each batch whole, because LevelDB promises no
 * more. So an unsynced batch may vanish from under a synced one that came after it.
 *
 * Every operation goes through `schedule` and completes when the world lets it. After a crash the old object is dead: nothing it
 * was asked ever completes. `crash` and `kill` hand out its successor on what survived.
 *
 * Iterators are as weak as the real engine's: steps are randomly short, and each step sees the writes that happened since the last one.
 */
import { type Random, seededRandom } from '../../runtime/random.js';
import type { Engine, EngineBatch, EngineIterator, EngineRange, EngineWrite } from './engine.js';
import { rangeAfter } from './rows.js';

/** Runs the effect now, later, or never. The label says what it is. */
export type Schedule = (label: string, run: () => void) => void;

/** Keys as text of one byte a character: its order is the order of the bytes, and it can key a Map. */
type TextKey = string;
type Pair = readonly [Buffer, Buffer];

interface Batch {
  readonly writes: readonly EngineWrite[];
  readonly synced: boolean;
}

/** LevelDB writes a full memory table out, synced: what is older than so many batches waits no longer. */
const PENDING_BATCHES_MAX = 1000;

export class MemoryEngine implements Engine {
  private current: OrderedTable;
  private durable: OrderedTable;
  /** On top of `settled`; the first one is unsynced. */
  private pendingBatches: Batch[] = [];
  /** Asked for, not yet carried out; a crash may find them done or not. Walked over as late as can be: the contract allows it. */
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

  /** What a process that starts now would read, at once. */
  get content(): Pick<OrderedTable, 'slice'> {
    return this.current;
  }

  get(key: Buffer): Promise<Buffer | undefined> {
    return this.runScheduled('engine get', () => this.current.get(toTextKey(key)));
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

  /** The power is cut: what is asked of this object from now on never comes back. */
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

  /** The process is killed, the machine lives: the page cache keeps what was written, and of what was under way any part. */
  kill(random: Random): MemoryEngine {
    this.alive = false;
    const successor = new MemoryEngine(this.schedule, this.durable.clone(), this.stepRng);
    for (const batch of this.pendingBatches) successor.applyBatch(batch);
    for (const batch of this.inFlight)
      if (random.below(2) === 1) successor.applyBatch({ writes: copyBatch(batch), synced: false });
    return successor;
  }

  /** Opened by another process, after a clean close or a kill: what it finds is durable. */
  reopen(schedule: Schedule = this.schedule): MemoryEngine {
    this.alive = false;
    return new MemoryEngine(schedule, this.current.clone(), this.stepRng);
  }

  /** Half of the steps bring all that was asked for. */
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

/** A sorted array and a map over the same pairs. A slice stays as it was, because pairs are never changed, only replaced. */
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

  /** How many keys are before `key`. */
  private lowerBound(key: TextKey): number {
    let low = 0;
    let high = this.keys.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.keys[middle]! < key) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}

function toTextKey(key: Buffer): TextKey {
  return key.toString('latin1');
}

/** The caller may use its buffers again once the write has resolved. */
function copyBatch(batch: EngineBatch): EngineWrite[] {
  return Array.from(batch, (write): EngineWrite => {
    const key = Buffer.from(write.key);
    return write.kind === 'put'
      ? { kind: 'put', key, value: Buffer.from(write.value) }
      : { kind: 'delete', key };
  });
}
