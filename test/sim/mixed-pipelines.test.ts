/** Tests pipelines that mix reads, writes and rejected commands: their cost, and their replies in a failover. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ASYNC_TABLE } from './async-workload.js';
import { entriesLogged } from './cluster-with-client.js';
import { FAULT_FREE_SCENARIO } from './crash-script.js';
import {
  asyncTable,
  type ScriptedClient,
  type ScriptedFailover,
  withScriptedFailover,
} from './scripted-failover.js';

const LARGE = 'x'.repeat(20_000);
const SMALL_STORE = { slot: { retainedReplyBytes: 200_000 } };

function repeat<Item>(count: number, create: (i: number) => readonly Item[]): Item[] {
  return Array.from({ length: count }, (_, i) => create(i + 1)).flat();
}

/** Lets the leader on machine 2 commit what it can, and kills it before any reply has been delivered. */
async function runLosingReplies(
  cluster: ScriptedFailover,
  client: ScriptedClient,
  commands: readonly string[],
): Promise<unknown[]> {
  await cluster.lead(2);
  cluster.clog(2, 1);
  client.send(...commands);
  await cluster.pass(50);
  await cluster.crash(2);
  return (await client.replies()).map((reply) => (reply === LARGE ? 'large' : reply));
}

const PAIRS: readonly (readonly [write: string, read: string, reply: (i: number) => unknown])[] = [
  ['HINCRBY k f 1', 'HGETALL k', (i) => ['f', `${i}`]],
  ['HINCRBY k f 1', 'HGETALL other', () => []],
  ['RPUSH k v', 'LRANGE k 0 0', () => ['v']],
  ['INCR k', 'GETRANGE k 0 -1', (i) => `${i}`],
];

for (const [write, read, reply] of PAIRS)
  test(`a pipeline of ${write} and ${read} shares log entries, and survives a failover`, () =>
    withScriptedFailover({}, async (cluster) => {
      await cluster.lead(2);
      const client = cluster.connect();
      const commands = repeat(100, () => [write, read]);
      const expected = repeat(100, (i) => [i, reply(i)]);
      const before = entriesLogged(cluster.sim);
      assert.deepEqual(await client.run(...commands), expected);
      const entries = entriesLogged(cluster.sim) - before;
      assert.ok(entries <= 20, `${entries} entries`);
      await client.run('DEL k');
      assert.deepEqual(await runLosingReplies(cluster, client, commands), expected);
    }));

test('the pipeline of a caching client shares log entries, and its reads are tracked', () =>
  withScriptedFailover({}, async (cluster) => {
    await cluster.lead(2);
    const client = cluster.connect();
    await client.run('HELLO 3', 'CLIENT TRACKING ON');
    const before = entriesLogged(cluster.sim);
    await client.run(...repeat(100, (i) => ['INCR n', `GET k${i}`]));
    const entries = entriesLogged(cluster.sim) - before;
    assert.ok(entries <= 20, `${entries} entries`);
    await cluster.connect().run('SET k50 v');
    await cluster.pass(50);
    assert.deepEqual(client.pushes, [['invalidate', ['k50']]]);
  }));

test('large reads do not displace the replies that a failover needs', () =>
  withScriptedFailover(SMALL_STORE, async (cluster) => {
    const client = cluster.connect();
    await client.run(`SET k ${LARGE}`);
    const replies = await runLosingReplies(
      cluster,
      client,
      repeat(30, () => ['INCR n', 'GET k']),
    );
    assert.deepEqual(
      replies,
      repeat<unknown>(30, (i) => [i, 'large']),
    );
  }));

for (const write of [`SET k ${LARGE}`, 'RENAME source k'])
  test(`a read is not taken for a small one while ${write.split(' ')[0]} is about to enlarge its key`, () =>
    withScriptedFailover(SMALL_STORE, async (cluster) => {
      const client = cluster.connect();
      await client.run(`SET source ${LARGE}`);
      const replies = await runLosingReplies(cluster, client, [
        write,
        ...repeat(30, () => ['GET k', 'INCR n']),
      ]);
      assert.deepEqual(replies, ['OK', ...repeat<unknown>(30, (i) => ['large', i])]);
    }));

test('a pipeline shares log entries again after a read that was too large to log', () =>
  withScriptedFailover(SMALL_STORE, async (cluster) => {
    await cluster.lead(2);
    const client = cluster.connect();
    await client.run(`RPUSH list ${LARGE} ${LARGE}`);
    const before = entriesLogged(cluster.sim);
    const replies = await client.run(
      'DEL n',
      'LRANGE list 0 -1',
      ...repeat(200, () => ['INCR n', 'GETRANGE n 0 9']),
    );
    assert.deepEqual(replies, [0, [LARGE, LARGE], ...repeat<unknown>(200, (i) => [i, `${i}`])]);
    const entries = entriesLogged(cluster.sim) - before;
    assert.ok(entries <= 50, `${entries} entries`);
  }));

test('an EXEC that WATCH has aborted returns null even if that reply is lost', () =>
  withScriptedFailover({}, async (cluster) => {
    await cluster.lead(2);
    const client = cluster.connect();
    await client.run('WATCH k', 'SET k changed');
    const replies = await runLosingReplies(cluster, client, ['MULTI', 'SET k v', 'EXEC', 'INCR n', 'GET k']);
    assert.deepEqual(replies, ['OK', 'QUEUED', null, 1, 'changed']);
  }));

test('a rejected write returns its own error even if that reply is lost', () => {
  const raft = { ...FAULT_FREE_SCENARIO.node.slot.raft, proposalBytesMax: 10_000 };
  return withScriptedFailover({ slot: { raft } }, async (cluster) => {
    const replies = await runLosingReplies(cluster, cluster.connect(), [`SET k ${LARGE}`, 'INCR n']);
    assert.deepEqual(replies, ['ERR the command is larger than proposal-bytes-max', 1]);
  });
});

for (const reads of ['lease', 'index'] as const)
  test(`planned leader changes cause no errors in an async table with ${reads} reads`, () => {
    const raft = { ...FAULT_FREE_SCENARIO.node.slot.raft, reads, heartbeatMs: 20, sendEveryMs: 5 };
    return withScriptedFailover({ asyncTable: asyncTable(1), slot: { raft } }, async (cluster) => {
      const client = cluster.connect();
      await client.run(`SELECT ${ASYNC_TABLE}`);
      for (let round = 0; round < 30; round++) {
        for (let burst = 0; burst < 10; burst++) {
          client.send(...repeat(3, () => [`INCR k${round}`, `GET k${round}`]));
          await cluster.pass(0.2);
          if (burst === round % 7)
            for (const slot of cluster.leaders) slot.transferLeadershipTo(cluster.nodeId(1 + (round % 3)));
        }
        assert.deepEqual(
          await client.replies(),
          repeat<unknown>(30, (i) => [i, `${i}`]),
        );
        await cluster.settle();
      }
    });
  });

test('an async leader that is cut off does not serve a read between two writes', () =>
  withScriptedFailover({ asyncTable: asyncTable(1) }, async (cluster) => {
    await cluster.lead(1);
    const client = cluster.connect();
    await client.run(`SELECT ${ASYNC_TABLE}`);
    cluster.clog(1, 2, 3);
    await cluster.pass(60);
    const [first, read, second] = await client.run('INCR n', 'GET k', 'INCR n');
    assert.deepEqual([first, second], [1, 2]);
    assert.match(String(read), /^(CLUSTERDOWN|TRYAGAIN)/);
    for (const other of [2, 3]) cluster.sim.network.heal(cluster.nodeId(1), cluster.nodeId(other));
    await cluster.settle();
  }));
