/**
 * Tests `RaftScheduler` with scripted slots: its loop iterations, its binlog batches, and the callbacks that
 * wait for a batch.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { withJobs } from '../../src/runtime/env.js';
import type { SaveBatch } from '../../src/slot/async/save-batch.js';
import { RaftScheduler } from '../../src/slot/raft-scheduler.js';
import type { Slot } from '../../src/slot/slot.js';
import { VirtualClock } from '../pm/virtual-env.js';
import { ManualBinlog } from './group-harness.js';

class SchedulerHarness {
  readonly clock = new VirtualClock();
  readonly events: string[] = [];
  readonly binlog = new ManualBinlog((what) => void this.events.push(what));
  readonly scheduler = new RaftScheduler<string>(
    this.clock.env(1).env,
    this.binlog,
    10,
    (reason) => void this.events.push(`fatal ${reason}`),
    () => {},
  );

  constructor() {
    this.binlog.autoFlush = false;
  }

  /**
   * Adds a slot that performs the next action each time it is handled, and records when its callbacks run.
   */
  slot(name: string, ...actions: readonly ('record' | 'unhurried' | 'message' | undefined)[]): Slot<string> {
    let at = 0;
    const script = {
      wantsToPropose: true,
      proposeWaiting: () => void this.events.push(`${name} proposes`),
      tick: () => {},
      tickDueMs: 0,
      isQuiesced: false,
      handleReady: (batch: SaveBatch) => {
        const now = at++;
        const record = { kind: 'hardState', replicaId: 1, term: now, votedFor: 0, commit: 0 } as const;
        if (actions[now] === 'record') batch.records.push(record);
        if (actions[now] === 'unhurried') {
          batch.addWithDeferredSync([record]);
          batch.afterWrite.push(() => void this.events.push(`${name} ${now} written`));
        }
        const after = actions[now] === 'message' ? batch.afterEarlier : batch.afterSave;
        if (actions[now] !== undefined) after.push(() => void this.events.push(`${name} ${now} let go`));
      },
    } as unknown as Slot<string>;
    this.scheduler.add(script);
    return script;
  }

  async runIteration(...slots: readonly Slot<string>[]): Promise<string[]> {
    const from = this.events.length;
    for (const slot of slots) this.scheduler.wake(slot);
    for (let round = 0; round < 4; round++) await this.clock.pass(0);
    return this.events.slice(from);
  }
}

test('all slots in one iteration share one batch', async () => {
  const harness = new SchedulerHarness();
  harness.slot('a', 'record');
  harness.slot('b', 'record');
  assert.deepEqual(await harness.runIteration(), ['a proposes', 'b proposes', 'append hardState+hardState']);
  harness.binlog.flush();
  assert.deepEqual(await harness.runIteration(), ['a 0 let go', 'b 0 let go']);
});

test('a message without records waits for the batch in flight, and is sent immediately if there is none', async () => {
  const harness = new SchedulerHarness();
  const slot = harness.slot('a', 'record', 'message', 'message');
  await harness.runIteration();
  assert.deepEqual(await harness.runIteration(slot), []);
  harness.binlog.flush();
  // The slot wanted to propose while the batch was in flight, so it is scheduled again automatically.
  assert.deepEqual(await harness.runIteration(), ['a 0 let go', 'a 1 let go', 'a proposes', 'a 2 let go']);
});

test('slots do not propose while a batch is in flight, but their records are still appended', async () => {
  const harness = new SchedulerHarness();
  const a = harness.slot('a', 'record');
  await harness.runIteration();
  const b = harness.slot('b', 'record');
  assert.deepEqual(await harness.runIteration(a, b), ['append hardState']);
  harness.binlog.flush();
  const after = await harness.runIteration();
  assert.deepEqual(after.filter((event) => event.endsWith('proposes')).sort(), ['a proposes', 'b proposes']);
});

test('a slot woken by a message is handled synchronously, and proposes in a later loop iteration', async () => {
  const harness = new SchedulerHarness();
  const slot = harness.slot('a', undefined, 'record', undefined);
  await harness.runIteration();
  const from = harness.events.length;
  harness.scheduler.coalesce(() => harness.scheduler.wake(slot));
  assert.deepEqual(
    harness.events.slice(from),
    ['append hardState'],
    'records from a peer are appended immediately',
  );
  assert.deepEqual(await harness.runIteration(), [], 'no slot proposes while a batch is in flight');
  harness.binlog.flush();
  assert.deepEqual(await harness.runIteration(), ['a 1 let go', 'a proposes']);
  harness.scheduler.coalesce(() => harness.scheduler.wake(slot));
  assert.deepEqual(
    await harness.runIteration(),
    ['a proposes'],
    'a slot proposes without waiting if no batch is in flight',
  );
});

test("a pass for a peer's message leaves out the slots that only want to propose", async () => {
  const harness = new SchedulerHarness();
  const { scheduler } = harness;
  const a = harness.slot('a', undefined, 'record');
  const b = harness.slot('b', undefined, undefined, 'record');
  await harness.runIteration();
  const from = harness.events.length;
  scheduler.wakeToPropose(a);
  scheduler.coalesce(() => scheduler.wake(b));
  await harness.runIteration();
  assert.deepEqual(harness.events.slice(from), ['a proposes', 'b proposes', 'append hardState+hardState']);
});

test('no callbacks run after a failed batch, including those queued behind it', async () => {
  const harness = new SchedulerHarness();
  const slot = harness.slot('a', 'record', 'message', 'record');
  await harness.runIteration();
  await harness.runIteration(slot);
  harness.binlog.fail();
  assert.deepEqual(await harness.runIteration(), ['fatal Error: EIO']);
  assert.deepEqual(await harness.runIteration(slot), []);
});

test('a removed slot is no longer scheduled', async () => {
  const harness = new SchedulerHarness();
  const slot = harness.slot('a', 'record');
  harness.scheduler.remove(slot);
  assert.deepEqual(await harness.runIteration(slot), []);
});

test('quiesced slots are ticked rarely, and a woken slot resumes ticking immediately', async () => {
  const harness = new SchedulerHarness();
  let quiesced = true;
  let ticks = 0;
  const slot = {
    wantsToPropose: false,
    proposeWaiting: () => {},
    handleReady: () => {},
    tick: () => void ticks++,
    tickDueMs: 0,
    get isQuiesced() {
      return quiesced;
    },
  } as unknown as Slot<string>;
  harness.scheduler.add(slot);
  harness.scheduler.start();
  await harness.clock.pass(1000);
  const quiescedTicks = ticks;
  assert.ok(quiescedTicks <= 6, `${quiescedTicks} ticks of a quiesced slot`);
  await harness.clock.pass(10_000);
  assert.ok(ticks > quiescedTicks, 'a quiesced slot must still be ticked, so that its keys expire');
  quiesced = false;
  ticks = 0;
  harness.scheduler.wake(slot);
  await harness.clock.pass(100);
  assert.ok(ticks >= 9, `${ticks} ticks of an active slot`);
});

test('a record with a deferred sync does not block proposals, and its callback runs after the sync', async () => {
  const harness = new SchedulerHarness();
  const slot = harness.slot('a', 'unhurried');
  assert.deepEqual(await harness.runIteration(slot), ['a proposes', 'write hardState', 'a 0 written']);
  assert.deepEqual(await harness.runIteration(slot), ['a proposes']);
  harness.binlog.autoFlush = true;
  const from = harness.events.length;
  await harness.clock.pass(1000);
  assert.deepEqual(harness.events.slice(from), ['durable', 'a 0 let go']);
});

test('a deferred record is synced with other records in its batch, and otherwise delays no other slot', async () => {
  const harness = new SchedulerHarness();
  const a = harness.slot('a', 'unhurried', 'unhurried');
  const together = await harness.runIteration(a, harness.slot('b', 'record'));
  assert.deepEqual(together, ['a proposes', 'b proposes', 'append hardState+hardState']);
  harness.binlog.flush();
  const behind = await harness.runIteration(a, harness.slot('c', 'message'));
  assert.ok(behind.includes('a 1 written') && behind.includes('c 0 let go'), behind.join());
  assert.ok(!behind.includes('a 1 let go'), behind.join());
});

test('slots that apply slowly run round-robin, one per loop iteration', () => {
  let iterationMs = 0;
  const deferred: (() => void)[] = [];
  const env = withJobs({
    ...new VirtualClock().env(1).env,
    loopIterationMs: () => iterationMs,
    defer: (run: () => void) => void deferred.push(run),
  });
  const scheduler = new RaftScheduler<string>(
    env,
    new ManualBinlog(() => {}),
    10,
    (reason) => assert.fail(String(reason)),
    () => {},
  );
  const iterations: string[][] = [];
  const slots = ['a', 'b', 'c'].map((name) => {
    let left = 2;
    const slot = {
      wantsToPropose: false,
      proposeWaiting: () => {},
      tickDueMs: 0,
      isQuiesced: false,
      handleReady: () => {
        if (left === 0 || !scheduler.mayApply(slot)) return;
        iterations.at(-1)!.push(name);
        iterationMs += 10;
        if (--left > 0) scheduler.wakeLast(slot);
      },
    } as unknown as Slot<string>;
    return slot;
  });
  for (const slot of slots) scheduler.add(slot);
  for (let iteration = 0; iteration < 6; iteration++) {
    // Simulate other work that has already used up this iteration.
    iterationMs = 50;
    iterations.push([]);
    for (const run of deferred.splice(0)) run();
  }
  assert.deepEqual(iterations, [['a'], ['b'], ['c'], ['a'], ['b'], ['c']]);
});

test('a sole replica starts its next batch before it applies the last one', async () => {
  const harness = new SchedulerHarness();
  const slot = harness.slot('a', 'record', undefined, 'record');
  await harness.runIteration();
  await harness.runIteration(slot);
  const handleRecords = slot.handleReady;
  const handleReady = (batch: SaveBatch) => {
    handleRecords(batch);
    if (harness.scheduler.mayApply(slot)) harness.events.push('a applies');
  };
  Object.assign(slot, { isSoleReplica: true, handleReady });
  harness.binlog.flush();
  assert.deepEqual(await harness.runIteration(), [
    'a 0 let go',
    'a proposes',
    'append hardState',
    'a applies',
  ]);
});
