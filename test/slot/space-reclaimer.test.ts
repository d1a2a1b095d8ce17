/** Tests how the space reclaimer paces the engine's background work, with a scripted engine and a manual clock. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SpaceReclaimer } from '../../src/slot/checkpoint/space-reclaimer.js';
import { EMPTY_ENGINE_STATS, type Engine, type ReclaimScope } from '../../src/storage/engine/engine.js';
import { EngineReopened } from '../../src/storage/engine/reopening-engine.js';
import { nextTurn } from '../storage/values/harness.js';

const STEP_MS = 10;
const REVIEW_INTERVAL_MS = 1000;

class Fixture {
  nowMs = 0;
  readonly scopes: ReclaimScope[] = [];
  readonly fatalErrors: unknown[] = [];
  readonly stats = { ...EMPTY_ENGINE_STATS };
  /** Ends the current pause. */
  resume: (() => void) | undefined;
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
    const after = (_delayMs: number, run: () => void) => {
      this.resume = run;
      return { cancel: () => {} };
    };
    this.reclaimer = new SpaceReclaimer(
      { monotonicMs: () => this.nowMs, after },
      { reclaimSpace, stats: () => this.stats } as unknown as Engine,
      REVIEW_INTERVAL_MS,
      (error) => this.fatalErrors.push(error),
    );
  }

  /** Returns the scopes of the steps that run before the reclaimer pauses or stops. */
  async stepsAfter(action: () => void = () => this.reclaimer.wake()): Promise<ReclaimScope[]> {
    action();
    await nextTurn();
    return this.scopes.splice(0);
  }
}

test('steps are separated by pauses, and new work is looked for once per interval', async () => {
  const fixture = new Fixture([true, false]);
  assert.deepEqual(await fixture.stepsAfter(), ['worthwhile']);
  assert.deepEqual(await fixture.stepsAfter(), [], 'a round does not end the pause');
  assert.deepEqual(await fixture.stepsAfter(fixture.resume), ['scheduled']);
  fixture.nowMs += REVIEW_INTERVAL_MS;
  assert.deepEqual(await fixture.stepsAfter(), ['worthwhile']);
});

test('steps run without pauses under garbage pressure, and while disk space is low', async () => {
  const pressured = new Fixture([true, true]);
  pressured.stats.garbagePressure = 0.5;
  assert.deepEqual(await pressured.stepsAfter(), ['worthwhile', 'scheduled', 'scheduled']);
  const low = new Fixture([true, true]);
  low.reclaimer.setDiskLow(true);
  assert.deepEqual(await low.stepsAfter(), ['all', 'deleted', 'deleted']);
});

test('a full compaction ends the pause, and resolves only when it has finished', async () => {
  const fixture = new Fixture([true, true, new EngineReopened(), true, false]);
  await fixture.stepsAfter();
  let isDone = false;
  const compact = async (): Promise<void> => {
    await fixture.reclaimer.compactAll();
    isDone = true;
  };
  assert.deepEqual(await fixture.stepsAfter(compact), ['all', 'scheduled']);
  assert.equal(isDone, false, 'the reopen interrupted the compaction');
  assert.deepEqual(await fixture.stepsAfter(), ['scheduled', 'scheduled']);
  assert.equal(isDone, true);
  assert.deepEqual(fixture.fatalErrors, []);
});

test('closing ends the pause, and releases the callers of a compaction that cannot finish', async () => {
  const paused = new Fixture([true, true]);
  await paused.stepsAfter();
  await paused.reclaimer.close();
  assert.deepEqual(await paused.stepsAfter(), []);
  const stuck = new Fixture([false, false]);
  const compaction = stuck.reclaimer.compactAll();
  await nextTurn();
  await Promise.all([stuck.reclaimer.close(), compaction]);
  assert.deepEqual(stuck.scopes, ['all']);
});

test('a failed step is fatal, and no other step follows', async () => {
  const error = new Error('EIO');
  const fixture = new Fixture([error, true]);
  await fixture.stepsAfter();
  assert.deepEqual(fixture.fatalErrors, [error]);
  assert.deepEqual(await fixture.stepsAfter(), []);
});
