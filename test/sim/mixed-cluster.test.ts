/**
 * Tests transactions at the previous feature level, and while the level rises. The keys `a` and `b` are in different
 * slots. Replay a random run with `npm run sim -- --short --mixed --seed N`.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FEATURE_LEVEL } from '../../src/cluster/features.js';
import { Grants } from '../../src/slot/requests/grants.js';
import { listTxnRecords } from '../../src/slot/txn/txn-records.js';
import { PREVIOUS_LEVEL, raiseLevel } from './mixed-cluster.js';
import { type ScriptedFailover, withScriptedFailover } from './scripted-failover.js';
import { simulate } from './simulate.js';

const WAIT_MS_MAX = 20_000;

function withMixedCluster(body: (cluster: ScriptedFailover) => Promise<void>): Promise<void> {
  return withScriptedFailover({ slots: 2, featureLevel: PREVIOUS_LEVEL }, async (cluster) => {
    await cluster.settle();
    for (const [at, slot] of cluster.leaders.entries()) slot.transferLeadershipTo(cluster.nodeId(at + 1));
    await cluster.pass(100);
    await cluster.settle();
    await body(cluster);
  });
}

function hasOpenTxn({ leaders }: ScriptedFailover): boolean {
  return leaders.some(
    ({ state }) => !state.locks.hasNoLockHolders || listTxnRecords(state.internal).length > 0,
  );
}

test('every kind of transaction runs without grants', (context) =>
  withMixedCluster(async (cluster) => {
    const grants = context.mock.method(Grants.prototype, 'request');
    const client = cluster.connect(3);
    const exec = async (...commands: string[]) => (await client.run('MULTI', ...commands, 'EXEC')).at(-1);
    assert.deepEqual(await client.run('MSET a 1 b 2', 'INCR a', 'INCR b', 'MGET a b'), [
      'OK',
      2,
      3,
      ['2', '3'],
    ]);
    assert.deepEqual(await client.run("EVAL return(redis.call('INCRBY','a',redis.call('GET','b'))) 0"), [5]);
    const items = Array.from({ length: 2000 }, (_, at) => `item${at}`);
    assert.deepEqual(await client.run('DEL a', `RPUSH a ${items.join(' ')}`), [1, 2000]);
    assert.deepEqual(await exec('RENAME a b', 'LRANGE b 0 -1'), ['OK', items]);
    assert.deepEqual(await client.run(`MSET ${items.flatMap((item) => [item, item]).join(' ')}`), ['OK']);
    assert.deepEqual(await client.run(`MGET ${items.join(' ')}`), [items]);
    assert.deepEqual(await exec('SET a 1', 'DBSIZE', 'KEYS b'), ['OK', 2002, ['b']]);
    assert.deepEqual(await exec('FLUSHDB', 'SET b 1', 'DBSIZE'), ['OK', 'OK', 1]);
    assert.deepEqual(await client.run('KEYS *'), [['b']]);
    await client.run('WATCH a b');
    assert.deepEqual(await exec('INCR a', 'INCR b'), [1, 2]);
    await client.run('WATCH a b');
    await cluster.connect(2).run('INCR b');
    assert.equal(await exec('INCR a'), null);
    assert.equal(grants.mock.callCount(), 0);
    await cluster.sim.wait('the transactions to end', WAIT_MS_MAX, () => !hasOpenTxn(cluster));
  }));

test('scripts that need the same undeclared keys in opposite orders all complete', () =>
  withMixedCluster(async (cluster) => {
    const script = "EVAL redis.call('INCR',KEYS[1])redis.call('INCR',ARGV[1]) 1";
    const clients = [1, 2, 3].map((machine) => cluster.connect(machine));
    for (let round = 0; round < 10; round++) {
      for (const [at, client] of clients.entries()) client.send(`${script} ${at === 1 ? 'a b' : 'b a'}`);
      for (const client of clients) assert.deepEqual(await client.replies(), [null]);
    }
    assert.deepEqual(await clients[0]!.run('MGET a b'), [['30', '30']]);
  }));

test('a transaction that is open when all nodes are killed is finished at the new level', async () => {
  const outcomes = new Set<string>();
  for (let delayMs = 0.5; !outcomes.has('new') || !outcomes.has('old'); delayMs += 0.5) {
    assert.ok(delayMs < 20, `the open transactions had only these outcomes: ${[...outcomes]}`);
    await withMixedCluster(async (cluster) => {
      const { sim } = cluster;
      const client = cluster.connect(3);
      await client.run('SET a old');
      await client.run('SET b old');
      client.send('MSET a new b new');
      await cluster.pass(delayMs);
      if (!hasOpenTxn(cluster)) return;
      for (const machine of sim.machines) sim.stopMachine(machine, 'kill');
      raiseLevel(sim);
      for (const machine of sim.machines) machine.boot();
      await sim.wait(
        'the new level',
        WAIT_MS_MAX,
        () => sim.placement.topology?.featureLevel === FEATURE_LEVEL,
      );
      await cluster.settle();
      await sim.wait('the transaction to end', WAIT_MS_MAX, () => !hasOpenTxn(cluster));
      const [[a, b]] = (await cluster.connect(3).run('MGET a b')) as [[string, string]];
      assert.equal(a, b);
      outcomes.add(a);
    });
  }
});

test('random runs satisfy all invariants', async () => {
  for (const seed of [1, 2, 3, 4]) await simulate(seed, { form: 'short', isMixed: true, isStrict: seed > 2 });
});
