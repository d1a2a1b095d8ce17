/**
 * Many callers' reads as few: what is asked for while others are under way goes together, in the order asked.
 *
 * A read is a job for a thread of the pool and a callback for the event loop, whatever it reads. A key apiece, hundreds of them at
 * once, is more threads than cores, and what they take from the event loop is more than what they read.
 */
import { invariant } from '../../util/assert.js';

/** Under way at once: where the disk is slow they wait for it side by side; where all is in memory more would only contend. */
const CONCURRENT_BATCHES_MAX = 4;
/** A read takes at least so many keys before a second one begins beside it, ... */
const BATCH_KEYS_MIN = 8;
/** ... and no more than so many, or one request of as many: whoever comes next waits that long. */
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

  /** `read` answers in the order asked; where it rejects, all that went together are rejected. */
  constructor(private readonly read: (keys: readonly Buffer[]) => Promise<Rows>) {}

  get(keys: readonly Buffer[]): Promise<Rows> {
    return new Promise((resolve, reject) => {
      this.waiting.push({ keys, resolve, reject });
      this.waitingKeys += keys.length;
      if (this.scheduled || this.inFlight >= CONCURRENT_BATCHES_MAX) return;
      this.scheduled = true;
      // Not at once: others ask in the same turn.
      queueMicrotask(() => {
        this.scheduled = false;
        this.start();
      });
    });
  }

  /** Resolves when nothing is asked for any more. */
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
      for (const { keys: requestKeys, resolve } of requests) {
        resolve(rows.slice(at, at + requestKeys.length));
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
