/**
 * The workload of the value log's crash matrix (docs/internals/crash-matrix.md). It is deterministic, so a test
 * can run it once for each of its I/O operations and inject a fault at that operation.
 */
import assert from 'node:assert/strict';
import { isDeepStrictEqual } from 'node:util';
import { type Random, seededRandom } from '../../../src/runtime/random.js';
import type { Engine, EngineWrite } from '../../../src/storage/engine/engine.js';
import { EngineReopened } from '../../../src/storage/engine/reopening-engine.js';
import {
  deleteRows,
  type Model,
  putRows,
  readModel,
  reclaim,
  rowNumbers,
  SYNCED,
  TINY_SETTINGS,
  TWO_HEAD_LAYOUT,
  ValueLogDisk,
  withBatch,
} from './harness.js';

const ROWS = 12;

export class Workload {
  readonly disk = new ValueLogDisk(TINY_SETTINGS, TWO_HEAD_LAYOUT);
  readonly random: Random;
  engine!: Engine;
  private acknowledged: Model = new Map();
  /** Includes the batch in flight. */
  private submitted: Model = new Map();

  constructor(seed: number) {
    this.random = seededRandom(seed);
  }

  /** Calls `beforeOperation` before each I/O operation, with the number of earlier operations. */
  async run(beforeOperation: (number: number, label: string) => void): Promise<void> {
    const { disk, random } = this;
    const { schedule } = disk;
    // These values are left for the migration.
    this.engine = disk.tree;
    await this.write(putRows(rowNumbers(6), random));
    let operations = 0;
    disk.schedule = (label, run) =>
      schedule(label, () => {
        beforeOperation(operations++, label);
        run();
      });
    this.engine = await disk.open();
    await this.write(putRows(rowNumbers(6, 6), random));
    await Promise.all([this.reclaim('worthwhile'), this.changeRows(2)]);
    await this.engine.close();
    this.engine = await disk.open();
    await this.changeRows(2);
    await Promise.all([this.reclaim('all'), this.changeRows(3)]);
    disk.schedule = schedule;
  }

  /** Checks the state after a restart, in which the batch in flight may or may not have survived. */
  async reopenAndVerify(): Promise<void> {
    this.engine = await this.disk.open();
    const found = await readModel(this.engine);
    if (!isDeepStrictEqual(found, this.submitted)) assert.deepEqual(found, this.acknowledged);
    this.acknowledged = found;
    this.submitted = found;
    await this.disk.assertNoOrphanFiles();
  }

  /** Checks that writes, migration and garbage collection still work, and survive a power failure. */
  async verifyProgress(): Promise<void> {
    const { disk } = this;
    await this.changeRows(1);
    await reclaim(this.engine, 'all');
    disk.stop('drop');
    await this.reopenAndVerify();
    assert.deepEqual(await disk.separatedKeys(), [...this.acknowledged.keys()], 'the migration is complete');
    await this.write(deleteRows(rowNumbers(ROWS)));
    await reclaim(this.engine, 'all');
    assert.deepEqual(disk.logPaths, [], 'an empty engine has no log files');
  }

  private async changeRows(batches: number): Promise<void> {
    const { random } = this;
    const randomRows = (count: number): number[] => rowNumbers(count).map(() => random.below(ROWS));
    for (let batch = 0; batch < batches; batch++)
      await this.write([...putRows(randomRows(3), random), ...deleteRows(randomRows(1))]);
  }

  private async write(batch: readonly EngineWrite[]): Promise<void> {
    this.submitted = withBatch(this.acknowledged, batch);
    await this.engine.write(batch, SYNCED);
    this.acknowledged = this.submitted;
  }

  private reclaim(scope: 'worthwhile' | 'all'): Promise<void> {
    return reclaim(this.engine, scope).catch((error) => {
      if (!(error instanceof EngineReopened)) throw error;
    });
  }
}

/** Returns the labels of the workload's I/O operations, in order. */
export async function listOperations(seed: number): Promise<string[]> {
  const labels: string[] = [];
  await new Workload(seed).run((_number, label) => labels.push(label));
  return labels;
}

/** Calls `check` for each I/O operation of the workload, and names the operation if the check fails. */
export async function forEachOperation(
  seed: number,
  check: (workload: Workload, number: number) => Promise<void>,
): Promise<void> {
  for (const [number, label] of (await listOperations(seed)).entries())
    await check(new Workload(seed), number).catch((cause) => {
      throw new Error(`seed ${seed} failed with a fault at operation ${number} (${label})`, { cause });
    });
}
