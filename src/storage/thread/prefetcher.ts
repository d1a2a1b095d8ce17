/**
 * Both ends of a `PrefetchRing`. The host queues the keys that it is about to read, and the storage thread reads them in
 * order. The host uses the results that are ready when it needs them, and reads the other keys itself.
 *
 * A result reflects every write that had resolved when its key was queued, so the host discards all results whenever a
 * write resolves. The thread drops a read that fails, and the host then runs into the same error.
 */
import { type Engine, type InlineRead, NOT_READY, type ReadOptions } from '../engine/engine.js';
import { filterHashOf } from '../engine/level-filter.js';
import { getNow, tryGetNow } from '../engine/rows.js';
import { CELLS, FREE, KEY_BYTES_MAX, PrefetchRing, QUEUED, READY, RUNNING } from './prefetch-ring.js';

type Reader = Pick<Engine, 'getNow'>;

/** Waking the thread costs the host about as much as two reads. */
const WAKE_KEYS_MIN = 8;
/** When the host catches up with the thread, it takes over this many keys. Otherwise both would keep reading the same one. */
const STOLEN_KEYS = 3;
/** A ring that stays full while this many keys are refused holds reads that will never come. */
const REFUSED_KEYS_MAX = 8 * CELLS;
const BUCKETS = 16 * CELLS;
const NO_CELL = -1;
/** The thread serves its other calls after this many reads. */
const READS_PER_TURN = 32;
const [WHOLE, HEAD_ONLY] = [{}, { headOnly: true }];

export class Prefetcher {
  readonly ring = new PrefetchRing();
  /** Keys are numbered in the order in which they are queued. This has the latest number for each hash. */
  private readonly numbers = new Float64Array(BUCKETS).fill(-1);
  private nextNumber = 0;
  /** Earlier keys have been discarded. */
  private firstValid = 0;
  /** A later key has been read, so earlier ones may be overwritten. */
  private firstAwaited = 0;
  private refusedKeys = 0;
  private keysSinceRead = 0;

  constructor(
    private readonly reader: Reader,
    private readonly wake: () => void,
  ) {}

  add(key: Buffer, options?: ReadOptions): void {
    const { ring } = this;
    if (this.nextNumber - this.firstAwaited >= CELLS) {
      if (++this.refusedKeys >= REFUSED_KEYS_MAX) this.discardAll();
      return;
    }
    const cell = this.nextNumber % CELLS;
    if (key.length > KEY_BYTES_MAX || ring.dequeue(cell, FREE) === RUNNING) return;
    this.refusedKeys = 0;
    this.numbers[filterHashOf(key) & (BUCKETS - 1)] = this.nextNumber++;
    ring.enqueue(cell, key, options?.headOnly === true);
    if (++this.keysSinceRead >= WAKE_KEYS_MIN && !ring.setServed(true)) this.wake();
  }

  discardAll(): void {
    for (let number = this.firstAwaited; number < this.nextNumber; number++)
      this.ring.dequeue(number % CELLS, FREE);
    this.firstValid = this.nextNumber;
    this.firstAwaited = this.nextNumber;
  }

  getNow(key: Buffer, options?: ReadOptions): InlineRead {
    const cell = this.find(key, options);
    this.keysSinceRead = 0;
    return cell !== NO_CELL && this.isReadyOrSteal(cell)
      ? this.ring.valueOf(cell)
      : getNow(this.reader, key, options);
  }

  private find(key: Buffer, options: ReadOptions | undefined): number {
    const number = this.numbers[filterHashOf(key) & (BUCKETS - 1)]!;
    if (number < Math.max(this.firstValid, this.nextNumber - CELLS)) return NO_CELL;
    const cell = number % CELLS;
    if (!this.ring.hasKey(cell, key) || (this.ring.isHeadOnly(cell) && !options?.headOnly)) return NO_CELL;
    this.firstAwaited = Math.max(this.firstAwaited, number + 1);
    return cell;
  }

  private isReadyOrSteal(cell: number): boolean {
    const state = this.ring.dequeue(cell, FREE);
    if (state === QUEUED || state === RUNNING)
      for (let ahead = 1; ahead < STOLEN_KEYS; ahead++) this.ring.dequeue((cell + ahead) % CELLS, FREE);
    return state === READY;
  }
}

/** The storage thread's end. */
export class PrefetchServer {
  /** Follows `PrefetchRing.enqueued`. */
  private visited = 0;
  private isClosed = false;

  constructor(
    private readonly ring: PrefetchRing,
    private readonly reader: Reader,
  ) {}

  /** Reads the queued keys until none is left. */
  readonly run = (): void => {
    const { ring } = this;
    const { enqueued } = ring;
    if ((enqueued - this.visited) >>> 0 > CELLS) this.visited = (enqueued - CELLS) | 0;
    for (let reads = 0; !this.isClosed && this.visited !== ring.enqueued;) {
      const cell = this.visited & (CELLS - 1);
      this.visited = (this.visited + 1) | 0;
      if (ring.dequeue(cell, RUNNING) !== QUEUED) continue;
      const value = tryGetNow(this.reader, ring.keyOf(cell), ring.isHeadOnly(cell) ? HEAD_ONLY : WHOLE);
      ring.finish(cell, value !== NOT_READY && ring.setValue(cell, value));
      if (++reads === READS_PER_TURN) return void setImmediate(this.run);
    }
    ring.setServed(false);
  };

  close(): void {
    this.isClosed = true;
  }
}
