/**
 * Read batching for the storage engine: combines concurrent point reads into a few multi-key reads, in
 * request order.
 *
 * Every native read costs a thread pool job and an event loop callback, regardless of its size. Hundreds of
 * concurrent single-key reads would occupy more threads than there are cores, and their overhead on the event
 * loop would exceed the cost of the reads themselves.
 */
import { invariant } from '../../util/assert.js';

/**
 * Maximum number of batches in flight. Several batches can wait for a slow disk in parallel, but more would
 * only cause contention when the data is cached.
 */
const CONCURRENT_BATCHES_MAX = 4;
/** The waiting keys are spread over parallel batches only in shares of at least this size. */
const BATCH_KEYS_MIN = 8;
/**
 * Maximum number of keys in a batch, which limits how long later reads wait. A single larger request is not
 * split.
 */
const BATCH_KEYS_MAX = 64;

type Rows = readonly (Buffer | undefined)[];

interface ReadRequest {
  readonly keys: readonly Buffer[];
  readonly resolve: (rows: Rows) => void;
  readonly reject: (error: unknown) => void;
}

export class ReadBatcher {
  private waiting: ReadRequest[] = [];
  private waitingKeys = 0;
  private inFlight = 0;
  private scheduled = false;
  private readonly drainCallbacks: (() => void)[] = [];

  /**
   * `read` must return the values in the order of the keys. An error in place of a value rejects only the request
   * for that key. If `read` rejects, so does every request in the batch.
   */
  constructor(private readonly read: (keys: readonly Buffer[]) => Promise<readonly (Rows[0] | Error)[]>) {}

  get(keys: readonly Buffer[]): Promise<Rows> {
    return new Promise((resolve, reject) => {
      this.waiting.push({ keys, resolve, reject });
      this.waitingKeys += keys.length;
      if (this.scheduled || this.inFlight >= CONCURRENT_BATCHES_MAX) return;
      this.scheduled = true;
      // Defer to a microtask, so that other reads issued by the currently running code join the batch.
      queueMicrotask(() => {
        this.scheduled = false;
        this.start();
      });
    });
  }

  /** Resolves when no reads are queued or in flight. */
  async settled(): Promise<void> {
    while (this.waiting.length + this.inFlight > 0) {
      await new Promise<void>((resolve) => this.drainCallbacks.push(resolve));
    }
  }

  private start(): void {
    while (this.waiting.length > 0 && this.inFlight < CONCURRENT_BATCHES_MAX) void this.run(this.takeBatch());
  }

  private takeBatch(): readonly ReadRequest[] {
    const share = Math.ceil(this.waitingKeys / (CONCURRENT_BATCHES_MAX - this.inFlight));
    const keysMax = Math.min(BATCH_KEYS_MAX, Math.max(BATCH_KEYS_MIN, share));
    let count = 0;
    let keys = 0;
    while (count < this.waiting.length && (count === 0 || keys + this.waiting[count]!.keys.length <= keysMax))
      keys += this.waiting[count++]!.keys.length;
    this.waitingKeys -= keys;
    const requests = this.waiting.slice(0, count);
    this.waiting = this.waiting.slice(count);
    return requests;
  }

  private async run(requests: readonly ReadRequest[]): Promise<void> {
    this.inFlight++;
    try {
      const keys = requests.length === 1 ? requests[0]!.keys : requests.flatMap((request) => request.keys);
      const rows = await this.read(keys);
      invariant(rows.length === keys.length, 'batched read must return one value per key', {
        rows: rows.length,
        keys: keys.length,
      });
      let at = 0;
      for (const { keys: requestKeys, resolve, reject } of requests) {
        const own = rows.slice(at, at + requestKeys.length);
        const error = own.find((row) => row instanceof Error);
        if (error === undefined) resolve(own as Rows);
        else reject(error);
        at += requestKeys.length;
      }
    } catch (error) {
      for (const request of requests) request.reject(error);
    }
    this.inFlight--;
    this.start();
    if (this.waiting.length + this.inFlight === 0)
      for (const resolve of this.drainCallbacks.splice(0)) resolve();
  }
}
