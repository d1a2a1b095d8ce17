/** Regression tests for transactions on the node that runs them. The keys `a` and `b` are in different slots. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Slot } from '../../src/slot/slot.js';
import { ASYNC_TABLE } from './async-workload.js';
import { asyncTable, withScriptedFailover } from './scripted-failover.js';

/** The test client separates arguments with spaces. */
const script = (code: string, ...keys: string[]): string =>
  ['EVAL', code.replaceAll(' ', '\t'), keys.length, ...keys].join(' ');

test('a COPY that changes only another database is committed', () =>
  withScriptedFailover({ slots: 2, asyncTable: asyncTable(1) }, async (cluster) => {
    const { tableId } = cluster.sim.placement.topology!.tables.find(({ name }) => name === ASYNC_TABLE)!;
    const client = cluster.connect();
    await client.run('SET a 1');
    assert.deepEqual(await client.run(`COPY a b DB ${tableId}`), [1]);
    assert.deepEqual(await client.run(`SELECT ${ASYNC_TABLE}`, 'GET b'), ['OK', '1']);
  }));

for (const slots of [1, 2])
  test(`a flush in a transaction invalidates all keys of a BCAST client, with ${slots} slots`, () =>
    withScriptedFailover({ slots }, async (cluster) => {
      const [writer, tracker] = [cluster.connect(1), cluster.connect(2)];
      await tracker.run('HELLO 3', 'CLIENT TRACKING ON BCAST PREFIX a');
      for (const flush of ['FLUSHDB', script(`return redis.call('FLUSHDB')`)]) {
        await writer.run('MSET a 1 b 1');
        await cluster.pass(300);
        const earlier = tracker.pushes.length;
        await writer.run(flush);
        await cluster.pass(100);
        assert.deepEqual(tracker.pushes.slice(earlier), [['invalidate', null]], flush);
      }
    }));

test('a script that overwrites a large value many times logs it once', () =>
  withScriptedFailover({}, async (cluster) => {
    const client = cluster.connect();
    // Together, the values exceed the size of an entry.
    const code = `for i = 1, 20 do redis.call('SET', 'a', string.rep('x', 100000) .. i) end return 1`;
    assert.deepEqual(await client.run(script(code, 'a')), [1]);
    assert.deepEqual(await client.run('STRLEN a', 'GETRANGE a -3 -1'), [100_002, 'x20']);
  }));

test('a steady stream of transactions does not starve a write to one of their keys', () =>
  withScriptedFailover({ slots: 2 }, async (cluster) => {
    await cluster.placeLeaders([1, 2]);
    const clients = Array.from({ length: 60 }, (_, at) => cluster.connect(1 + (at % 3)));
    const writer = cluster.connect();
    const transaction = script(`redis.call('INCR', 'a') return redis.call('INCR', 'b')`, 'a', 'b');
    const count = 600;
    for (let at = 0; at < count; at++) {
      if (at === 100) writer.send('GETSET b 0');
      clients[at % clients.length]!.send(transaction);
      await cluster.pass(0.2);
    }
    const [earlier] = await writer.replies();
    assert.ok(Number(earlier) < count / 2, `the write followed ${earlier} transactions`);
  }));

test('each replica announces a stall before it resolves a large part', ({ mock }) =>
  withScriptedFailover({ slots: 2, raft: { inflightBytesMax: 1 << 20 } }, async (cluster) => {
    const announcers = new Set<unknown>();
    mock.method(Slot.prototype, 'announceStall', function (this: Slot<unknown>) {
      if (!this.state.locks.hasNoLockHolders) announcers.add(this);
    });
    const code = `for i = 1, 700 do redis.call('RPUSH', 'a', string.rep('x', 1000)) end return redis.call('INCR', 'b')`;
    assert.deepEqual(await cluster.connect().run(script(code, 'a', 'b')), [1]);
    await cluster.settle();
    assert.equal(announcers.size, 3);
  }));

test('a request that fetches too much from another node does not fail the others in its batch', () =>
  withScriptedFailover({ slots: 2 }, async (cluster) => {
    await cluster.placeLeaders([2, 1]);
    const [large, small] = [cluster.connect(), cluster.connect()];
    const keys = Array.from({ length: 600 }, (_, at) => `{a}${at}`);
    for (let at = 0; at < keys.length; at += 50)
      await large.run(...keys.slice(at, at + 50).map((key) => `SET ${key} ${'x'.repeat(2000)}`));
    await small.run('MSET a 1 b 2');
    large.send(`MGET b ${keys.join(' ')}`);
    assert.deepEqual(await small.run('MGET a b'), [['1', '2']]);
    assert.match(JSON.stringify(await large.replies()), /larger than client-output-buffer-max/);
  }));
