/**
 * Garbage collection of pages: deletes the pages of deleted large keys from the storage engine, in the
 * background and in steps of limited size.
 *
 * A large value is stored as many pages, each in its own row (key-value pair) of the engine. Deleting the key
 * only schedules those rows for deletion, so the cost of the command does not depend on the size of the
 * value. The rows belong to a *state*, one version of a replica's data, and their keys start with its state
 * id.
 *
 * A *reclaim row* marks a generation (one incarnation of a large key) whose pages can be deleted. The row is
 * deleted last and every batch is synced, so the deletion restarts after a crash. A generation with few pages
 * needs no reclaim row, because the checkpoint deletes them (`PagePool.retire`).
 */

import type { Job } from '../../runtime/jobs/job.js';
import type { Engine, EngineWrite } from '../../storage/engine/engine.js';
import { keysInSteps } from '../../storage/engine/rows.js';
import { generationRange, parseReclaimKey, reclaimRange } from '../model/page-keys.js';
import type { PagePool } from '../state/pool/page-pool.js';
import { PAGE_BYTES_TARGET } from '../tree/tree.js';
import { engineBytes, growthDebt, rowsPerBatch } from './garbage-debt.js';

/** Listing even a small generation takes several event loop iterations, so this many are listed at once. */
const CONCURRENT_LISTINGS = 16;

export interface PageGcTarget {
  readonly stateId: number;
  readonly pages: PagePool;
}

/** Runs `work` while no checkpoint, split or snapshot changes a state or opens a view of it. */
export type Exclusive = <Result>(work: () => Promise<Result>) => Promise<Result>;

/** One pass over the reclaim rows of a state. */
interface Sweep {
  readonly stateId: number;
  /** Yields the pages of each generation in lists, and then its reclaim row. */
  readonly keys: AsyncGenerator<readonly Buffer[] | Buffer, void>;
  /** The size of the engine when the sweep began. */
  readonly startBytes: number;
}

export class PageGc {
  private readonly sweeps = new Map<PageGcTarget, Sweep>();

  constructor(
    private readonly engine: Engine,
    private readonly exclusive: Exclusive,
  ) {}

  /** Exceeds 1, which slows writers down, only if they have made more garbage during a sweep. */
  get debt(): number {
    const bytes = engineBytes(this.engine);
    let debt = 0;
    for (const [{ pages }, { startBytes }] of this.sweeps)
      debt = Math.max(debt, Math.min(pages.mayHaveReclaimRows ? 2 : 1, growthDebt(startBytes, bytes)));
    return debt;
  }

  get garbageBytes(): number {
    let bytes = 0;
    for (const { pages } of this.sweeps.keys()) bytes += pages.garbageBytes;
    return bytes;
  }

  /** Schedules a sweep of the state, and returns true, if it needs a new one. */
  add(state: PageGcTarget): boolean {
    const { stateId, pages } = state;
    if (!pages.mayHaveReclaimRows || this.sweeps.has(state)) return false;
    pages.mayHaveReclaimRows = false;
    pages.isBeingReclaimed = true;
    this.sweeps.set(state, {
      stateId,
      keys: this.garbageKeys(stateId),
      startBytes: engineBytes(this.engine),
    });
    return true;
  }

  remove(state: PageGcTarget): boolean {
    state.pages.isBeingReclaimed = false;
    return this.sweeps.delete(state);
  }

  /** Runs the sweeps to their end. They take turns, so that no state starves the others. */
  async collect(job: Job): Promise<void> {
    while (this.sweeps.size > 0) {
      for (const [state, sweep] of this.sweeps) {
        try {
          if (!(await this.deleteBatch(state, sweep, job))) this.endSweep(state);
        } catch (error) {
          state.pages.mayHaveReclaimRows = true;
          this.endSweep(state);
          throw error;
        }
        await job.yield();
      }
    }
  }

  private endSweep(state: PageGcTarget): void {
    if (this.remove(state) && !this.add(state)) state.pages.garbageBytes = 0;
  }

  /** Returns false if the sweep is over. */
  private async deleteBatch(state: PageGcTarget, sweep: Sweep, job: Job): Promise<boolean> {
    const batch: EngineWrite[] = [];
    const reclaimRows: EngineWrite[] = [];
    const rowsMax = rowsPerBatch(job.debt);
    while (batch.length + reclaimRows.length < rowsMax) {
      const { done, value } = await sweep.keys.next();
      if (done) break;
      if (Buffer.isBuffer(value)) reclaimRows.push({ kind: 'delete', key: value });
      else for (const key of value) batch.push({ kind: 'delete', key });
    }
    if (batch.length + reclaimRows.length === 0) return false;
    return this.exclusive(async () => {
      // The rows of a replaced state are either abandoned, or have been handed over with their reclaim rows.
      if (state.stateId !== sweep.stateId || this.sweeps.get(state) !== sweep) return false;
      for (const rows of [batch, reclaimRows])
        if (rows.length > 0) await this.engine.write(rows, { sync: true });
      const bytes = batch.length * PAGE_BYTES_TARGET;
      state.pages.garbageBytes = Math.max(0, state.pages.garbageBytes - bytes);
      job.progress(job.done + bytes, job.done + bytes + this.garbageBytes);
      return batch.length + reclaimRows.length >= rowsMax;
    });
  }

  private async *garbageKeys(stateId: number): Sweep['keys'] {
    for await (const rows of keysInSteps(this.engine, reclaimRange(stateId))) {
      for (let from = 0; from < rows.length; from += CONCURRENT_LISTINGS) {
        const listings = rows.slice(from, from + CONCURRENT_LISTINGS).map(async (row) => {
          const rest = keysInSteps(this.engine, generationRange(stateId, parseReclaimKey(row)));
          return { row, first: (await rest.next()).value ?? [], rest };
        });
        for (const { row, first, rest } of await Promise.all(listings)) {
          yield first;
          yield* rest;
          yield row;
        }
      }
    }
  }
}
