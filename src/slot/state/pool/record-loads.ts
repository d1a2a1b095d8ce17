/**
 * Combines the record loads that a slot's commands request at the same time into a few engine reads, and loads
 * each key only once. Under many concurrent cache misses, the cost of a read's promises and thread pool job is
 * then shared among its keys.
 */
import { ChurnMap } from '../../../util/churn-map.js';

/** A batch completes when its slowest key has been read, so batches are kept small. */
const BATCH_KEYS_MAX = 32;

interface Batch {
  readonly names: string[];
  readonly done: Promise<void>;
}

export class RecordLoads {
  private readonly inFlight = new ChurnMap<string, Batch>();
  /** The batch that still accepts keys. It starts as soon as the running code has finished. */
  private open: Batch | undefined;

  constructor(private readonly read: (names: readonly string[]) => Promise<void>) {}

  /** Resolves when the batch that contains the key has been read. */
  load(name: string): Promise<void> {
    const existing = this.inFlight.get(name);
    if (existing !== undefined) return existing.done;
    if (this.open === undefined || this.open.names.length >= BATCH_KEYS_MAX) this.open = this.createBatch();
    this.open.names.push(name);
    this.inFlight.set(name, this.open);
    return this.open.done;
  }

  private createBatch(): Batch {
    const batch: Batch = { names: [], done: Promise.resolve().then(() => this.run(batch)) };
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
