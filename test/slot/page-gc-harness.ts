/** Test harness for `PageGc`: an engine that holds the pages of deleted large keys. */
import { silentLog } from '../../src/runtime/env.js';
import { systemEnv } from '../../src/runtime/system-env.js';
import { PageGc, type PageGcTarget } from '../../src/slot/checkpoint/page-gc.js';
import { stateRange } from '../../src/slot/model/key-encoding.js';
import { pageKey, reclaimKey } from '../../src/slot/model/page-keys.js';
import { createGeneration } from '../../src/slot/model/value-body.js';
import { WriteBuffer } from '../../src/slot/state/buffer/write-buffer.js';
import { PagePool } from '../../src/slot/state/pool/page-pool.js';
import type { EngineWrite } from '../../src/storage/engine/engine.js';
import { MemoryEngine } from '../../src/storage/engine/memory-engine.js';
import { readAllRows } from '../../src/storage/engine/rows.js';

/** More pages than one garbage collection step deletes. */
export const PAGES = 1500;

export const range = (first: number, last: number): number[] =>
  Array.from({ length: last - first + 1 }, (_, at) => first + at);

export class PageGcHarness {
  readonly engine = new MemoryEngine();
  readonly states: PageGcTarget[] = [];
  private readonly jobs = systemEnv(silentLog).jobs;
  readonly gc = new PageGc(this.engine, (work) => work());

  async add(stateId: number, generations: number, pagesEach = PAGES): Promise<void> {
    this.states.push({ stateId, pages: new PagePool(new WriteBuffer(stateId)) });
    for (let index = 1; index <= generations; index++) await this.putGeneration(stateId, index, pagesEach);
  }

  putGeneration(stateId: number, index: number, pagesEach = PAGES): Promise<void> {
    return this.putPages(stateId, index, range(1, pagesEach));
  }

  async putPages(stateId: number, index: number, pages: readonly number[]): Promise<void> {
    const generation = createGeneration(index, 0, 5);
    const batch: EngineWrite[] = [
      { kind: 'put', key: reclaimKey(stateId, generation), value: Buffer.alloc(0) },
    ];
    for (const page of pages)
      batch.push({ kind: 'put', key: pageKey(stateId, generation, page), value: Buffer.alloc(1) });
    await this.engine.write(batch, { sync: true });
  }

  /** Runs a round that has time for `steps` steps. Calls `onStep` before each step. */
  async round(steps: number, onStep: () => void = () => {}): Promise<void> {
    let left = steps;
    for (const state of this.states) this.gc.add(state);
    const isNeeded = (): boolean => {
      if (this.states.some(({ pages }) => pages.isBeingReclaimed)) onStep();
      return left-- > 0;
    };
    await this.jobs.run({ kind: 'page-gc', isNeeded }, (job) => this.gc.collect(job));
  }

  /** Returns how many rounds of `steps` steps it takes to delete all rows of the state. */
  async roundsToEmpty(stateId: number, steps: number): Promise<number> {
    let rounds = 0;
    for (; (await this.countRows(stateId)) > 0; rounds++) await this.round(steps);
    return rounds;
  }

  async countRows(stateId: number): Promise<number> {
    return (await readAllRows(this.engine, stateRange(stateId))).length;
  }
}
