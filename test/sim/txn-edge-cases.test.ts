/** Transactions that span databases or block the event loop. The keys `a` and `b` are in different slots. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Execution } from '../../src/node/txn/execution.js';
import { pause } from '../../src/runtime/env.js';
import { ASYNC_TABLE } from './async-workload.js';
import { FAULT_FREE_SCENARIO } from './crash-script.js';
import { asyncTable, withScriptedFailover } from './scripted-failover.js';

test('a script is found in its own database, whatever else its pipeline contains', () =>
  withScriptedFailover({ slots: 2, asyncTable: asyncTable(1) }, async (cluster) => {
    const [client, other] = [cluster.connect(), cluster.connect()];
    const [, sha] = await other.run(`SELECT ${ASYNC_TABLE}`, 'SCRIPT LOAD return(7)');
    const block = ['MULTI', 'SET a 1', `SELECT ${ASYNC_TABLE}`, `EVALSHA ${sha} 0`, 'SELECT 0', 'EXEC'];
    assert.deepEqual((await client.run(...block)).at(-1), ['OK', 'OK', 7, 'OK']);
    assert.deepEqual((await client.run('EVAL return(1) 0', ...block)).at(-1), ['OK', 'OK', 7, 'OK']);
  }));

for (const reads of ['lease', 'index'] as const)
  test(`a read of slots with different leaders needs one attempt, with ${reads} reads`, () =>
    withScriptedFailover({ slots: 2, raft: { reads } }, async (cluster) => {
      await cluster.placeLeaders([1, 2]);
      const client = cluster.connect();
      await client.run('MSET a 1 b 2');
      assert.deepEqual(await client.run('MGET a b'), [['1', '2']]);
      assert.deepEqual(await client.run('DBSIZE'), [2]);
      for (const { node } of cluster.sim.machines) assert.equal(node!.replicas.stats.crossSlotRetries, 0);
      assert.ok(cluster.leaders.every(({ state }) => state.locks.grantee === undefined));
    }));

test('a command that blocks its node for seconds keeps the grants of other nodes', ({ mock }) => {
  const { node: base } = FAULT_FREE_SCENARIO;
  const node = {
    ...base,
    router: { requestTimeoutMs: 5000, noLeaderTimeoutMs: 5000 },
    slot: { ...base.slot, requestTimeoutMs: 5000 },
  };
  return withScriptedFailover({ slots: 2, node }, async (cluster) => {
    await cluster.placeLeaders([1, 2]);
    const client = cluster.connect();
    await client.run('MSET a 1 b 1');
    const proc = cluster.sim.machines[0]!.proc!;
    const { run } = Execution.prototype;
    const runs = mock.method(
      Execution.prototype,
      'run',
      async function (this: Execution, ...args: Parameters<typeof run>) {
        const hasWritten = await run.apply(this, args);
        proc.pause(1_300_000);
        await pause(proc, 1);
        return hasWritten;
      },
    );
    // This many arguments announce a stall of 1.6 seconds.
    assert.deepEqual(await client.run(`DEL a${' b'.repeat(80_000)}`), [2]);
    assert.equal(runs.mock.callCount(), 1);
  });
});

test('reads that span slots count against spreading their table, wherever its leaders are', () =>
  withScriptedFailover({ slots: 2 }, async (cluster) => {
    const client = cluster.connect(3);
    const countCrossing = async (...commands: string[]) => {
      const counts = cluster.sim.machines.flatMap(({ node }) => [...node!.view.costs.runCounts.values()]);
      for (const count of counts) count.crossSlotRuns = 0;
      await client.run(...commands);
      return counts.reduce((sum, { crossSlotRuns }) => sum + crossSlotRuns, 0);
    };
    for (const leaders of [
      [1, 1],
      [1, 2],
    ]) {
      await cluster.placeLeaders(leaders);
      await client.run('MSET a 1 b 1');
      await client.run('GET a');
      await client.run('GET b');
      assert.equal(await countCrossing('GET a', 'GET a'), 0);
      assert.ok((await countCrossing('MGET a b')) > 0, `MGET with leaders ${leaders}`);
      assert.ok((await countCrossing('GET a', 'GET b')) > 0, `a pipeline with leaders ${leaders}`);
    }
  }));
