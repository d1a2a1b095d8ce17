/**
 * Combines the record loads that a slot's commands request at the same time into a few engine reads, and loads
 * each key only once. Under many concurrent cache misses, the cost of a read's promises and thread pool job is
 * then shared among its keys.
 */

import { type Env, yieldToEventLoop } from '../../../runtime/env.js';
import { ChurnMap } from '../../../util/churn-map.js';

/** A batch completes when its slowest key has been read, so batches are kept small. */
const BATCH_KEYS_MAX = 32;
/** A request's timeout starts only after it has waited for `loadAhead`. */
const WAIT_MS_MAX = 100;

interface Batch {
  readonly names: string[];
  readonly done: Promise<void>;
  /** The result of `loadAhead`. */
  awaited?: Promise<void>;
}

export class RecordLoads {
  private readonly inFlight = new ChurnMap<string, Batch>();
  /** The batch that still accepts keys. */
  private open: Batch | undefined;

  constructor(
    private readonly env: Pick<Env, 'after' | 'defer'>,
    private readonly read: (names: readonly string[]) => Promise<void>,
  ) {}

  /** Resolves when the batch that contains the key has been read. */
  load(name: string): Promise<void> {
    return this.batchOf(name).done;
  }

  /** Like `load`, but also resolves if the read is slow or fails. The request then runs into the same delay or error. */
  loadAhead(name: string): Promise<void> {
    const batch = this.batchOf(name);
    batch.awaited ??= new Promise((resolve) => {
      const timer = this.env.after(WAIT_MS_MAX, resolve);
      const end = (): void => {
        timer.cancel();
        resolve();
      };
      batch.done.then(end, end);
    });
    return batch.awaited;
  }

  private batchOf(name: string): Batch {
    const existing = this.inFlight.get(name);
    if (existing !== undefined) return existing;
    if (this.open === undefined || this.open.names.length >= BATCH_KEYS_MAX) this.open = this.createBatch();
    this.open.names.push(name);
    this.inFlight.set(name, this.open);
    return this.open;
  }

  private createBatch(): Batch {
    // Each client is read in a callback of its own, so under load a batch waits for the rest of the iteration.
    const start = this.inFlight.size === 0 ? Promise.resolve() : yieldToEventLoop(this.env);
    const batch: Batch = { names: [], done: start.then(() => this.run(batch)) };
    return batch;
  }

  private async run(batch: Batch): Promise<void> {
    if (this.open === batch) this.open = undefined;
    try {
      await this.read(batch.names);
    } finally {
      for (const name of batch.names) this.inFlight.delete(name);
    }
  }
}
