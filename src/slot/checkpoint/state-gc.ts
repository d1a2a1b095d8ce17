/**
 * Garbage collection of abandoned states. A state is one version of a replica's data. It is abandoned when
 * the replica is removed, or when a snapshot or FLUSHALL replaces it. Its rows are deleted in the background,
 * in steps of limited size.
 *
 * A row is a key-value pair in the storage engine. The keys of a state's rows start with its *state id*, and
 * a replica's *state pointer* is the row that names its current state id.
 *
 * Each abandoned state has a garbage marker row. The state's rows are deleted and synced first, and the
 * marker last, so the deletion restarts after a crash.
 */

import type { Job } from '../../runtime/jobs/job.js';
import { catchCorruption } from '../../storage/corruption.js';
import type { Engine, EngineRange, EngineWrite } from '../../storage/engine/engine.js';
import { readFirstRows, readNextRows } from '../../storage/engine/rows.js';
import { invariant } from '../../util/assert.js';
import { nodeAreaRange, nodeKey, parseNodeKey, stateRange } from '../model/key-encoding.js';
import { engineBytes, growthDebt, rowsPerBatch } from './garbage-debt.js';
import type { Exclusive } from './page-gc.js';

/** The remainder of a state is measured once in this many batches. */
const BATCHES_PER_MEASUREMENT = 32;

export class StateGc {
  /** The approximate size of the rows that the current run has yet to delete. */
  garbageBytes = 0;
  /** The size of the engine when that run began. */
  private startBytes: number | undefined;

  constructor(
    private readonly engine: Engine,
    /** States that must not be deleted, such as those into which incoming snapshots are being written. */
    private readonly reserved: ReadonlySet<number>,
    private readonly exclusive: Exclusive,
  ) {}

  /** Never slows writers down, because deleting a row costs much less than writing it. */
  get debt(): number {
    return this.startBytes === undefined
      ? 0
      : Math.min(1, growthDebt(this.startBytes, engineBytes(this.engine)));
  }

  /**
   * Marks a new state as garbage before its first row is written, so that it is collected if the node crashes
   * before a state pointer refers to it. `extraWrites` go into the same batch; they update the state id
   * counter, so that the id is never reused. Resolves with the write that deletes the marker.
   */
  async markAsGarbage(stateId: number, extraWrites: readonly EngineWrite[]): Promise<EngineWrite> {
    const key = nodeKey('garbage', stateId);
    await this.engine.write([{ kind: 'put', key, value: Buffer.alloc(0) }, ...extraWrites], { sync: true });
    return { kind: 'delete', key };
  }

  /** Deletes the states that are garbage now. */
  async collect(job: Job): Promise<void> {
    // A state that a checkpoint is writing for the first time also has a marker.
    const listing = this.exclusive(async () => {
      const range = { ...nodeAreaRange('garbage'), keysOnly: true } as const;
      const marked = await readFirstRows(this.engine, range, Number.POSITIVE_INFINITY, parseNodeKey);
      return marked.filter((stateId) => !this.reserved.has(stateId));
    });
    const sizes = new Map<number, number>();
    this.startBytes = engineBytes(this.engine);
    this.garbageBytes = 0;
    for (const stateId of await job.wait(listing)) {
      sizes.set(stateId, await this.measure(stateRange(stateId)));
      this.garbageBytes += sizes.get(stateId)!;
    }
    job.progress(0, this.garbageBytes);
    for (const [stateId, bytes] of sizes) await this.deleteState(stateId, this.garbageBytes - bytes, job);
    this.startBytes = undefined;
  }

  /** `laterBytes` is the size of the states that follow this one. */
  private async deleteState(stateId: number, laterBytes: number, job: Job): Promise<void> {
    const range = stateRange(stateId);
    const rows = this.engine.iterate({ ...range, keysOnly: true });
    for (let batches = 1; ; batches++) {
      const batch = await readNextRows(rows, rowsPerBatch(job.debt), toDeletion);
      if (batch.length === 0) break;
      invariant(!this.reserved.has(stateId), 'garbage collecting a state that is reserved for a snapshot', {
        stateId,
      });
      // Sync, so that the marker's deletion cannot become durable before these deletions. LevelDB gives no
      // such guarantee for unsynced batches.
      await this.engine.write(batch, { sync: true });
      if (batches % BATCHES_PER_MEASUREMENT === 0)
        this.garbageBytes = laterBytes + (await this.measure({ ...range, from: batch.at(-1)!.key }));
      job.progress(Math.max(job.done, job.total - this.garbageBytes));
      await job.yield();
    }
    await rows.close();
    const markers = [nodeKey('garbage', stateId), nodeKey('parts', stateId)];
    await this.engine.write(markers.map(toDeletion), { sync: true });
    this.garbageBytes = laterBytes;
  }

  private async measure(range: EngineRange): Promise<number> {
    const bytes = await this.engine.approximateSize?.(range).catch(catchCorruption);
    return typeof bytes === 'number' ? bytes : 0;
  }
}

const toDeletion = (key: Buffer): EngineWrite => ({ kind: 'delete', key });
