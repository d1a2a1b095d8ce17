/** Tests how the space reclaimer runs the engine's background work, with a scripted engine and a manual clock. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { JobScheduler } from '../../src/runtime/jobs/scheduler.js';
import { SpaceReclaimer } from '../../src/slot/checkpoint/space-reclaimer.js';
import { WritePressure } from '../../src/slot/checkpoint/write-pressure.js';
import { EMPTY_ENGINE_STATS, type Engine, type ReclaimScope } from '../../src/storage/engine/engine.js';
import { EngineReopened } from '../../src/storage/engine/reopening-engine.js';
import { immediateEnv, nextTurn } from '../storage/values/harness.js';

const STEP_MS = 10;
const REVIEW_INTERVAL_MS = 1000;

class Fixture {
  nowMs = 0;
  readonly scopes: ReclaimScope[] = [];
  readonly fatalErrors: unknown[] = [];
  readonly stats = { ...EMPTY_ENGINE_STATS };
  readonly clock = { ...immediateEnv, monotonicMs: () => this.nowMs, cachedMonotonicMs: () => this.nowMs };
  readonly env = { ...this.clock, jobs: new JobScheduler(this.clock) };
  readonly reclaimer: SpaceReclaimer;

  /** The engine's steps have the given outcomes. A full compaction lasts until they are used up. */
  constructor(readonly outcomes: (boolean | Error)[]) {
    const reclaimSpace = async (scope: ReclaimScope): Promise<boolean> => {
      this.scopes.push(scope);
      this.nowMs += STEP_MS;
      const outcome = outcomes.shift() ?? false;
      const { stats } = this;
      stats.isFullCompactionRunning =
        (stats.isFullCompactionRunning || scope === 'all') && outcomes.length > 0;
      if (outcome instanceof Error) throw outcome;
      return outcome;
    };
    const idle = { debt: 0, collect: async () => {} };
    this.reclaimer = new SpaceReclaimer(
      this.env,
      { reclaimSpace, stats: () => this.stats } as unknown as Engine,
      { stateGc: idle, pageGc: idle },
      REVIEW_INTERVAL_MS,
      (error) => this.fatalErrors.push(error),
    );
  }

  /** Returns the scopes of the steps that run before the reclaimer stops. */
  async stepsAfter(action: () => void = () => this.reclaimer.engineJob.wake()): Promise<ReclaimScope[]> {
    action();
    await nextTurn();
    await this.reclaimer.engineJob.finished;
    return this.scopes.splice(0);
  }
}

test('new work is looked for once per interval, and in every step while disk space is low', async () => {
  const fixture = new Fixture([true, false]);
  assert.deepEqual(await fixture.stepsAfter(), ['worthwhile', 'scheduled']);
  assert.deepEqual(await fixture.stepsAfter(), ['scheduled']);
  fixture.nowMs += REVIEW_INTERVAL_MS;
  assert.deepEqual(await fixture.stepsAfter(), ['worthwhile']);
  const low = new Fixture([true, true]);
  low.reclaimer.setDiskLow(true);
  low.reclaimer.engineJob.wake();
  assert.equal(low.env.jobs.list()[0]!.debt, 1);
  assert.deepEqual(await low.stepsAfter(() => {}), ['all', 'deleted', 'deleted']);
});

test('debt beyond 1 slows writers down gradually, but never stops them or delays deletions on a full disk', async () => {
  const fixture = new Fixture([]);
  const pressure = new WritePressure(fixture.env, {});
  const pressureAt = (debt: number, isDiskLow = false): number => {
    fixture.nowMs += REVIEW_INTERVAL_MS;
    fixture.stats.garbageDebt = debt;
    return pressure.at(0, isDiskLow);
  };
  fixture.reclaimer.engineJob.wake();
  assert.deepEqual(
    [1, 1.1, 1.2, 2].map((debt) => pressureAt(debt).toFixed(3)),
    ['0.000', '0.500', '0.750', '0.999'],
  );
  assert.equal(pressureAt(2, true), 0);
  await fixture.reclaimer.close();
});

test('at the maximum debt, checkpoints wait until it falls, the disk is low, or the job stops', async () => {
  const releases: ((fixture: Fixture) => unknown)[] = [
    ({ stats }) => Object.assign(stats, { garbageDebt: 1.9 }),
    ({ reclaimer }) => reclaimer.setDiskLow(true),
    ({ outcomes }) => outcomes.unshift(false),
    ({ reclaimer }) => reclaimer.close(),
  ];
  for (const release of releases) {
    const fixture = new Fixture(new Array(100).fill(true));
    const { reclaimer } = fixture;
    fixture.stats.garbageDebt = 2;
    assert.equal(reclaimer.catchUp(), undefined);
    reclaimer.engineJob.wake();
    const stepsBeforeRound = reclaimer.catchUp()!.then(() => fixture.scopes.length);
    while (fixture.scopes.length < 5) await nextTurn();
    release(fixture);
    assert.ok([5, 6].includes(await stepsBeforeRound));
    await reclaimer.close();
  }
});

test('a full compaction survives a reopen, and resolves only when it has finished', async () => {
  const fixture = new Fixture([true, new EngineReopened(), false, true, false]);
  let isDone = false;
  const compact = async (): Promise<void> => {
    await fixture.reclaimer.compactAll();
    isDone = true;
  };
  assert.deepEqual(await fixture.stepsAfter(compact), ['all', 'worthwhile', 'scheduled']);
  assert.equal(isDone, false, 'the engine could not continue');
  assert.deepEqual(await fixture.stepsAfter(), ['scheduled', 'scheduled']);
  assert.equal(isDone, true);
  assert.deepEqual(fixture.fatalErrors, []);
});

test('closing ends the jobs, and releases the callers of a compaction that cannot finish', async () => {
  const stuck = new Fixture([false, false]);
  const compaction = stuck.reclaimer.compactAll();
  assert.deepEqual(await stuck.stepsAfter(() => {}), ['all']);
  await Promise.all([stuck.reclaimer.close(), compaction]);
  assert.deepEqual(await stuck.stepsAfter(), []);
  assert.deepEqual(stuck.env.jobs.list(), []);
});

test('a failed step is fatal, and no other step follows', async () => {
  const error = new Error('EIO');
  const fixture = new Fixture([error, true]);
  await fixture.stepsAfter();
  assert.deepEqual(fixture.fatalErrors, [error]);
  assert.deepEqual(await fixture.stepsAfter(), []);
});
