/** Resolutions that leaders apply before they are logged. The keys `a` and `b` are in different slots. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Rollback } from '../../src/slot/checkpoint/rollback.js';
import { RESOLUTION_DELAY_MS } from '../../src/slot/requests/early-resolution.js';
import { ASYNC_TABLE } from './async-workload.js';
import { compareReplicas } from './checks/dumps.js';
import { entriesLogged } from './cluster-with-client.js';
import { FAULT_FREE_SCENARIO } from './crash-script.js';
import { asyncTable, type ScriptedFailover, withScriptedFailover } from './scripted-failover.js';
import { encodeCommand } from './workload.js';

/** The list is stored in pages, whose keys depend on the index of the entry that resolves the part. */
const CREATE_LIST = ['MULTI', `RPUSH a ${'x '.repeat(199)}x`, 'SET b 1', 'EXEC'];

async function createList(cluster: ScriptedFailover): Promise<void> {
  const client = cluster.connect(1);
  assert.deepEqual((await client.run(...CREATE_LIST)).at(-1), [200, 'OK']);
  await cluster.pass(10);
  assert.ok(cluster.leaders.every(({ earlyResolution }) => earlyResolution.unlogged !== undefined));
}

async function assertListEverywhere(cluster: ScriptedFailover): Promise<void> {
  await cluster.pass(2000);
  await cluster.settle();
  assert.deepEqual(await cluster.connect(2).run('LLEN a', 'GET b'), [200, '1']);
  await compareReplicas(cluster.sim);
}

/** Each client sends the command again as soon as it has its reply. Returns the count of replies. */
function keepSending({ sim }: ScriptedFailover, clients: number, command: string): { count: number } {
  const replies = { count: 0 };
  for (let client = 0; client < clients; client++) {
    const send = (): void => connection.send(encodeCommand(command.split(' ')));
    const reply = ({ kind }: { kind: string }): void => {
      assert.notEqual(kind, 'error');
      replies.count++;
      send();
    };
    const connection = sim.connect(1 + (client % 3), { reply, closed: () => {} })!;
    send();
  }
  return replies;
}

for (const leaders of [
  [1, 1],
  [1, 2],
])
  test(`consecutive transactions log one entry in each slot, with leaders on ${leaders}`, () =>
    withScriptedFailover({ slots: 2 }, async (cluster) => {
      await cluster.placeLeaders(leaders);
      const before = entriesLogged(cluster.sim);
      const replies = keepSending(cluster, 1, 'MSET a 1 b 1');
      await cluster.pass(700);
      const entries = entriesLogged(cluster.sim) - before;
      assert.ok(entries < 2.2 * replies.count, `${entries} entries for ${replies.count} transactions`);
    }));

test('a batch in many slots waits for the clients of the one before it', () =>
  withScriptedFailover({ slots: 4 }, async (cluster) => {
    await cluster.lead(1);
    const before = entriesLogged(cluster.sim);
    const replies = keepSending(cluster, 30, 'MSET a 1 b 1 c 1 d 1');
    await cluster.pass(100);
    // Two groups of clients that took turns would average 15.
    const batches = (entriesLogged(cluster.sim) - before) / 4;
    assert.ok(replies.count > 16 * batches, `${batches} batches for ${replies.count} transactions`);
  }));

test('a leader that is cut off rolls its resolution back, and repeats that of the log', ({ mock }) =>
  withScriptedFailover({ slots: 2 }, async (cluster) => {
    const rollbacks = mock.method(Rollback.prototype, 'start');
    await cluster.lead(1);
    await createList(cluster);
    cluster.clog(1, 2, 3);
    await cluster.pass(2000);
    for (const other of [2, 3]) cluster.sim.network.heal(cluster.nodeId(1), cluster.nodeId(other));
    await assertListEverywhere(cluster);
    assert.equal(rollbacks.mock.callCount(), 2);
  }));

test('no checkpoint contains a resolution that may not be committed', () =>
  withScriptedFailover({ slots: 2 }, async (cluster) => {
    await cluster.lead(1);
    await createList(cluster);
    cluster.clog(1, 2, 3);
    void cluster.sim.machines[0]!.node!.checkpointer.runRound();
    await cluster.pass(400);
    await cluster.crash(1);
    await assertListEverywhere(cluster);
  }));

test('a transfer of leadership logs the resolution first', ({ mock }) =>
  withScriptedFailover({ slots: 2 }, async (cluster) => {
    const rollbacks = mock.method(Rollback.prototype, 'start');
    await cluster.lead(1);
    await createList(cluster);
    for (const slot of cluster.leaders) slot.transferLeadershipTo(cluster.nodeId(2));
    await assertListEverywhere(cluster);
    assert.equal(rollbacks.mock.callCount(), 0);
  }));

test('the other slots remember a commit for as long as its resolution can be lost', () =>
  withScriptedFailover({ slots: 2, raft: { electionTimeoutMs: 1000 } }, async (cluster) => {
    await cluster.placeLeaders([1, 2]);
    await createList(cluster);
    const { streamFaults } = cluster.sim.network;
    const resumes = [1, 3].map((to) =>
      streamFaults.inject(cluster.nodeId(2), cluster.nodeId(to), 'sync', 'stall'),
    );
    await cluster.pass(900);
    await cluster.crash(2);
    for (const resume of resumes) resume();
    await assertListEverywhere(cluster);
  }));

test('the entry of a resolution does not restart a script that is running', () =>
  withScriptedFailover({ slots: 2 }, async (cluster) => {
    await cluster.placeLeaders([1, 2]);
    await createList(cluster);
    const { streamFaults } = cluster.sim.network;
    const resume = streamFaults.inject(cluster.nodeId(2), cluster.nodeId(1), 'reply', 'stall');
    const client = cluster.connect(1);
    client.send(`EVAL redis.call('INCR','b')redis.call('LPOP','a') 2 a b`);
    await cluster.pass(2 * RESOLUTION_DELAY_MS);
    assert.ok(cluster.leaders.every(({ earlyResolution }) => !earlyResolution.isAhead));
    resume();
    await client.replies();
    assert.deepEqual(await client.run('LLEN a', 'GET b'), [199, '2']);
    assert.equal(cluster.sim.machines[0]!.node!.replicas.stats.crossSlotRetries, 0);
  }));

test('a steady stream of transactions keeps neither checkpoints nor itself waiting', () => {
  const { node } = FAULT_FREE_SCENARIO;
  const checkpoint = { ...node.checkpoint, dirtyBytesTarget: 1000, dirtyBytesMax: 2000 };
  return withScriptedFailover({ slots: 2, node: { ...node, checkpoint } }, async (cluster) => {
    await cluster.lead(1);
    const replies = keepSending(cluster, 4, `MSET a ${'x'.repeat(1000)} b ${'x'.repeat(1000)}`);
    for (let round = 0; round < 3; round++) {
      const { count } = replies;
      const indexes = cluster.leaders.map(({ applier }) => applier.index);
      await cluster.pass(300);
      assert.ok(replies.count > count);
      assert.ok(cluster.leaders.every(({ stored }, at) => stored!.meta.appliedIndex > indexes[at]!));
    }
  });
});

test('an async table applies the entry of a resolution only once it is committed', () =>
  withScriptedFailover({ asyncTable: asyncTable(2), raft: { electionTimeoutMs: 1000 } }, async (cluster) => {
    await cluster.lead(1);
    const last = cluster.leaders.findLast(({ descriptor }) => descriptor.isAsync)!;
    last.transferLeadershipTo(cluster.nodeId(2));
    await cluster.pass(100);
    await cluster.settle();
    assert.deepEqual(await cluster.connect(1).run(`SELECT ${ASYNC_TABLE}`, 'MSET a 1 b 1'), ['OK', 'OK']);
    await cluster.pass(10);
    const { streamFaults } = cluster.sim.network;
    const resumes = [1, 3].map((to) =>
      streamFaults.inject(cluster.nodeId(2), cluster.nodeId(to), 'sync', 'stall'),
    );
    await cluster.pass(900);
    await cluster.crash(2);
    for (const resume of resumes) resume();
    await cluster.pass(2000);
    assert.deepEqual(await cluster.connect(1).run(`SELECT ${ASYNC_TABLE}`, 'MGET a b'), ['OK', ['1', '1']]);
  }));

test('a follower read does not wait until a resolution is logged', () =>
  withScriptedFailover({ slots: 2 }, async (cluster) => {
    await cluster.lead(1);
    const reader = cluster.connect(2);
    await reader.run('READONLY');
    await createList(cluster);
    assert.deepEqual(await reader.run('GET b'), ['1']);
    assert.ok(cluster.leaders.every(({ earlyResolution }) => earlyResolution.unlogged !== undefined));
  }));

test('the replay after a rollback publishes no events for earlier writes', ({ mock }) =>
  withScriptedFailover({ slots: 2 }, async (cluster) => {
    const rollbacks = mock.method(Rollback.prototype, 'start');
    await cluster.lead(1);
    const listener = cluster.connect(1);
    await listener.run('HELLO 3', 'INCR counter');
    await listener.run('CONFIG SET notify-keyspace-events K$');
    listener.send('SUBSCRIBE __keyspace@0__:counter');
    await createList(cluster);
    cluster.clog(1, 2, 3);
    await cluster.pass(2000);
    for (const other of [2, 3]) cluster.sim.network.heal(cluster.nodeId(1), cluster.nodeId(other));
    await cluster.pass(2000);
    assert.equal(rollbacks.mock.callCount(), 2);
    assert.deepEqual(listener.pushes, [['subscribe', '__keyspace@0__:counter', 1]]);
  }));
