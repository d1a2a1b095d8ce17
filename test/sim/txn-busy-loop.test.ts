/** Cross-slot requests on a node where other work, such as a long script, uses up every iteration of the event loop. */
import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { Execution } from '../../src/node/txn/execution.js';
import { LOOP_BUDGET_MS } from '../../src/runtime/env.js';
import { type ScriptedFailover, withScriptedFailover } from './scripted-failover.js';

const SLOTS = 16;
const KEYS = Array.from({ length: 8 * SLOTS }, (_, at) => `k${at}`);
const WRITE = `MSET ${KEYS.map((key) => `${key} 1`).join(' ')}`;

/** From now on, an iteration on machine 1 lasts for the whole budget, which is spent before any deferred work runs. */
function makeBusy({ sim }: ScriptedFailover, mock: TestContext['mock']): { iterations: number } {
  const env = sim.machines[0]!.proc!;
  const loop = { iterations: 0 };
  const deferred: (() => void)[] = [];
  const iterate = (): void => {
    loop.iterations++;
    for (const run of deferred.splice(0)) run();
  };
  mock.method(env, 'loopIterationMs', () => LOOP_BUDGET_MS);
  mock.method(env, 'defer', (run: () => void) => {
    if (deferred.push(run) === 1) env.after(LOOP_BUDGET_MS, iterate);
  });
  return loop;
}

test('a busy node resolves the small parts of a transaction together', ({ mock }) =>
  withScriptedFailover({ slots: SLOTS }, async (cluster) => {
    await cluster.lead(1);
    const loop = makeBusy(cluster, mock);
    assert.deepEqual(await cluster.connect(1).run(WRITE), ['OK']);
    loop.iterations = 0;
    const isUnlocked = () => cluster.leaders.every(({ state }) => state.locks.hasNoLockHolders);
    await cluster.sim.wait('the resolutions', 1000, isUnlocked);
    assert.ok(loop.iterations <= 4, `keys stayed locked for ${loop.iterations} iterations after the reply`);
  }));

test('a busy node does not serve the small reads that arrive together one iteration after the other', ({
  mock,
}) =>
  withScriptedFailover({ slots: SLOTS }, async (cluster) => {
    await cluster.lead(1);
    const readers = Array.from({ length: 30 }, () => cluster.connect(2));
    const loop = makeBusy(cluster, mock);
    // The requests reach the leader in one piece.
    cluster.clog(2, 1);
    for (const reader of readers) reader.send('MGET a b c d');
    await cluster.pass(10);
    cluster.sim.network.heal(cluster.nodeId(2), cluster.nodeId(1));
    loop.iterations = 0;
    for (const reader of readers) assert.deepEqual(await reader.replies(), [[null, null, null, null]]);
    assert.ok(loop.iterations <= 8, `the reads took ${loop.iterations} iterations`);
  }));

test('a read on a busy node does not wait for the pipelines of other clients that arrived with it', ({
  mock,
}) =>
  withScriptedFailover({ slots: SLOTS }, async (cluster) => {
    await cluster.lead(1);
    const reader = cluster.connect(2);
    const others = Array.from({ length: 20 }, () => cluster.connect(2));
    const loop = makeBusy(cluster, mock);
    cluster.clog(2, 1);
    reader.send('MGET a b c d');
    await cluster.pass(2);
    for (const other of others) other.send(...KEYS.slice(0, 15).map((key) => `GET ${key}`));
    await cluster.pass(10);
    cluster.sim.network.heal(cluster.nodeId(2), cluster.nodeId(1));
    loop.iterations = 0;
    assert.deepEqual(await reader.replies(), [[null, null, null, null]]);
    assert.ok(loop.iterations <= 8, `the first read took ${loop.iterations} iterations`);
  }));

test('slow reads that arrive together do not all run in one iteration', ({ mock }) =>
  withScriptedFailover({ slots: SLOTS }, async (cluster) => {
    const READ_MS = 30;
    await cluster.lead(1);
    const readers = Array.from({ length: 64 }, () => cluster.connect(2));
    const loop = makeBusy(cluster, mock);
    // Only the reads take time, as they would on sets of 20,000 members.
    const spentMs = new Map<number, number>();
    const iterationMs = () => spentMs.get(loop.iterations) ?? 0;
    mock.method(cluster.sim.machines[0]!.proc!, 'loopIterationMs', iterationMs);
    const { run } = Execution.prototype;
    mock.method(Execution.prototype, 'run', function (this: Execution, ...args: Parameters<typeof run>) {
      spentMs.set(loop.iterations, iterationMs() + READ_MS);
      return run.apply(this, args);
    });
    cluster.clog(2, 1);
    for (const reader of readers) reader.send('ZINTERCARD 2 a b');
    await cluster.pass(10);
    cluster.sim.network.heal(cluster.nodeId(2), cluster.nodeId(1));
    for (const reader of readers) assert.deepEqual(await reader.replies(), [0]);
    const longestMs = Math.max(...spentMs.values());
    assert.ok(longestMs <= 8 * READ_MS, `the event loop was blocked for ${longestMs} ms`);
  }));
