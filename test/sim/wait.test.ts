/** Tests that WAIT and WAITAOF tell the truth about async tables across failovers, splits, merges and moves. */
import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { ASYNC_TABLE } from './async-workload.js';
import {
  asyncTable,
  type ScriptedClient,
  type ScriptedFailover,
  withScriptedFailover,
} from './scripted-failover.js';

/** Machine 2 leads both slots. The keys `a` and `b` are in different slots. */
function withAsyncTable(
  body: (cluster: ScriptedFailover, client: ScriptedClient) => Promise<void>,
): Promise<void> {
  return withScriptedFailover({ asyncTable: asyncTable(2) }, async (cluster) => {
    await cluster.lead(2);
    await body(cluster, await connect(cluster));
  });
}

async function connect(cluster: ScriptedFailover): Promise<ScriptedClient> {
  const client = cluster.connect();
  await client.run(`SELECT ${ASYNC_TABLE}`);
  return client;
}

/** Has a leader acknowledge a write while it is cut off, so that its successor does not have the write. */
async function loseWrite(cluster: ScriptedFailover, client: ScriptedClient, key: string): Promise<void> {
  const { network } = cluster.sim;
  await cluster.lead(1);
  const [leader, ...others] = [1, 2, 3].map((machine) => cluster.nodeId(machine));
  for (const other of others) network.partition(leader!, other);
  assert.deepEqual(await client.run(`SET ${key} lost`), ['OK']);
  await cluster.pass(1000);
  for (const other of others) network.heal(leader!, other);
  await cluster.settle();
  assert.deepEqual(await client.run(`GET ${key}`), [null]);
}

async function compactLogs(cluster: ScriptedFailover): Promise<void> {
  for (const { node } of cluster.sim.machines) void node!.checkpointer.runRound();
  await cluster.pass(200);
  for (const { node } of cluster.sim.machines) for (const slot of node!.replicas.all) slot.releaseLogTail();
}

test('a later write to the same slot does not hide a lost write', () =>
  withAsyncTable(async (cluster, client) => {
    await loseWrite(cluster, client, 'a');
    assert.deepEqual(await client.run('SET {a}2 v', 'WAIT 1 0', 'WAITAOF 0 1 0'), ['OK', 0, [0, 0]]);
  }));

test('a loss is reported until the connection writes again, to any slot', () =>
  withAsyncTable(async (cluster, client) => {
    await loseWrite(cluster, client, 'a');
    assert.deepEqual(await client.run('WAIT 1 0', 'WAIT 1 0'), [0, 0]);
    assert.deepEqual(await client.run('SET b v', 'WAIT 2 0'), ['OK', 2]);
  }));

test('SAVE does not take the report of a loss away from WAIT', () =>
  withAsyncTable(async (cluster, client) => {
    await loseWrite(cluster, client, 'a');
    assert.deepEqual(await client.run('SAVE', 'SET a v', 'WAIT 1 0'), ['OK', 'OK', 0]);
  }));

test('a write that has survived counts after its entry is compacted and the other nodes have restarted', () =>
  withAsyncTable(async (cluster, client) => {
    await client.run('SET a v');
    await cluster.lead(3);
    await compactLogs(cluster);
    for (const machine of [2, 3]) await cluster.crash(machine);
    await compactLogs(cluster);
    assert.deepEqual(await client.run('WAIT 2 0', 'SET a w', 'WAIT 2 0'), [2, 'OK', 2]);
  }));

for (const [change, slots] of [
  ['merge', 1],
  ['split', 4],
] as const)
  test(`a ${change} neither hides a loss nor changes the count`, () =>
    withAsyncTable(async (cluster) => {
      const [lucky, unlucky]: [ScriptedClient[], ScriptedClient[]] = [[], []];
      for (const key of ['a', 'b']) {
        lucky.push(await connect(cluster));
        unlucky.push(await connect(cluster));
        await lucky.at(-1)!.run(`SET {${key}}kept v`);
        await loseWrite(cluster, unlucky.at(-1)!, key);
      }
      await cluster.setSlots(ASYNC_TABLE, slots);
      for (const client of unlucky) assert.deepEqual(await client.run('WAIT 1 0'), [0]);
      for (const client of lucky) assert.deepEqual(await client.run('WAIT 0 0', 'WAIT 5 50'), [2, 2]);
    }));

test('a node without a replica follows its writes across a move and a leader change', () =>
  withScriptedFailover({ machines: 4, asyncTable: asyncTable(1) }, async (cluster) => {
    const { sim } = cluster;
    const groupId = sim.groupIds().at(-1)!;
    const moveAwayFrom = async (machine: number): Promise<void> => {
      const spare = sim.machines.find(({ node }) => node!.replicas.get(groupId) === undefined)!.number;
      if (spare === machine) return;
      void sim.placement.pm!.manager.operations.move(ASYNC_TABLE, 0, `node-${machine}`, `node-${spare}`);
      await cluster.pass(100);
      await cluster.settle();
    };
    await moveAwayFrom(1);
    await cluster.lead(2);
    const client = await connect(cluster);
    await client.run('SET a v');
    await cluster.lead(3);
    await compactLogs(cluster);
    await moveAwayFrom(2);
    await cluster.lead(1);
    assert.deepEqual(await client.run('WAIT 2 0'), [2]);
  }));

test('WAITAOF covers async writes after the connection has selected a quorum table', () =>
  withAsyncTable(async (cluster, client) => {
    await loseWrite(cluster, client, 'a');
    assert.deepEqual(await client.run('SELECT 0', 'WAITAOF 1 0 0'), ['OK', [0, 0]]);
    await client.run(`SELECT ${ASYNC_TABLE}`, 'SET a v', 'SELECT 0');
    assert.deepEqual(await client.run('WAITAOF 1 2 0'), [[1, 2]]);
  }));

/** Machine 2 leads both slots. Machine 3 then no longer receives the entries of one of them. */
function starveFollower({ mock }: TestContext, cluster: ScriptedFailover, groupId: number): () => void {
  const { replicas } = cluster.sim.machines[2]!.node!;
  const receiveAll = replicas.receiveAll.bind(replicas);
  const starved = mock.method(replicas, 'receiveAll', (frames: Parameters<typeof receiveAll>[0]) =>
    receiveAll([...frames].filter((frame) => frame.groupId !== groupId)),
  );
  return () => starved.mock.restore();
}

const LARGE_REPLY = `EVAL redis.call('MSET','a',1,'b',1)return('x'):rep(6e5) 2 a b`;

for (const table of ['0', ASYNC_TABLE])
  for (const [name, command] of [
    ['MSET', 'MSET a 1 b 1'],
    ['a script with a large reply', LARGE_REPLY],
  ] as const)
    test(`WAIT after ${name} in table ${table} has the lowest count among its slots`, (context) =>
      withScriptedFailover({ slots: 2, asyncTable: asyncTable(2) }, async (cluster) => {
        const { groups } = cluster.sim.machines[0]!.node!.topology().table(table)!;
        for (const machine of [1, 2])
          for (const { groupId } of groups) {
            await cluster.lead(2);
            const client = cluster.connect(machine);
            const restore = starveFollower(context, cluster, groupId);
            const replies = await client.run(`SELECT ${table}`, command, 'WAIT 2 50');
            assert.equal(replies.at(-1), 1);
            restore();
            assert.deepEqual(await client.run('WAIT 2 0'), [2]);
          }
      }));

test('a cross-slot write in an async table does not count as lost after a failover', () =>
  withAsyncTable(async (cluster, client) => {
    assert.deepEqual(await client.run('MSET a 1 b 1'), ['OK']);
    await cluster.crash(2);
    await compactLogs(cluster);
    assert.deepEqual(await client.run('WAIT 2 0', 'MGET a b'), [2, ['1', '1']]);
  }));

test('a cross-slot write does not hide a lost write to a slot other than its anchor', () =>
  withAsyncTable(async (cluster, client) => {
    await loseWrite(cluster, client, 'b');
    assert.deepEqual(await client.run('MSET a 1 {b}2 1', 'WAIT 1 0'), ['OK', 0]);
  }));
