/** Regression tests for transactions on the node that runs them. The keys `a` and `b` are in different slots. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SlotClock } from '../../src/slot/model/slot-clock.js';
import { Slot } from '../../src/slot/slot.js';
import { ActiveExpiry } from '../../src/slot/state/expiry/active-expiry.js';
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

test('recovery does not take a slot that was merged away for one whose table was dropped', ({ mock }) =>
  withScriptedFailover({ slots: 3, asyncTable: asyncTable(1) }, async (cluster) => {
    const { sim } = cluster;
    const [first, ...others] = sim.placement.topology!.tables[0]!.groups.map(({ groupId }) => groupId);
    const { execute } = Slot.prototype;
    // Only the first slot gets its part, and it cannot reach the others for now.
    const lossy = mock.method(
      Slot.prototype,
      'execute',
      function (this: Slot<unknown>, ...args: Parameters<typeof execute>) {
        const [{ body }] = args;
        const command = body.kind === 'step' ? body.command : undefined;
        if (command?.kind === 'part' && this.descriptor.groupId !== first)
          this.admission.lockQueue.grants.release(command.txnId);
        else if (command?.kind === 'inquire' || command?.kind === 'resolve')
          args[0].done({ kind: 'unknown' });
        else execute.apply(this, args);
      },
    );
    await cluster.lead(1);
    // The keys `b` and `a` are in the first and in the last slot.
    cluster.connect().send('MULTI', 'MSET a 1 b 1', `SELECT ${ASYNC_TABLE}`, 'SET x 1', 'EXEC');
    await cluster.pass(100);
    const { manager } = sim.placement.pm!;
    await sim.scheduler.settle(manager.dropTable(ASYNC_TABLE), 1e7, 'the drop');
    await sim.scheduler.settle(manager.operations.mergeSlot('default', 1), 1e7, 'the merge');
    await sim.wait('the merge', 20_000, () => !sim.groupIds().includes(others.at(-1)!));
    await cluster.pass(1000);
    lossy.mock.restore();
    await cluster.pass(1000);
    assert.deepEqual(await cluster.connect().run('MGET a b'), [[null, null]]);
  }));

test('a script without keys does not need the first slot', ({ mock }) =>
  withScriptedFailover({ slots: 2 }, async (cluster) => {
    await cluster.placeLeaders([2, 3]);
    const [first] = cluster.sim.groupIds();
    const { execute } = Slot.prototype;
    // The client's node still knows the slot's last leader when the script arrives.
    mock.method(
      Slot.prototype,
      'execute',
      function (this: Slot<unknown>, ...args: Parameters<typeof execute>) {
        if (this.descriptor.groupId === first) args[0].done({ kind: 'rejected', reason: 'notLeader' });
        else execute.apply(this, args);
      },
    );
    const client = cluster.connect();
    client.send(script(`return redis.call('INCR', 'a')`));
    for (const slot of cluster.sim.replicasOf(first!)) mock.method(slot.raft, 'step', () => {});
    assert.deepEqual(await client.replies(), [1]);
  }));

test('a transaction does not see a hash field that has expired for an earlier read', ({ mock }) =>
  withScriptedFailover({ slots: 2 }, async (cluster) => {
    await cluster.lead(1);
    const client = cluster.connect();
    await client.run('HSET a kept 1 old 1 brief 1', 'HPEXPIRE a 100 FIELDS 1 brief');
    // The clock of the key's slot is ahead, and the entry that stamps it leaves the field in place.
    const slot = cluster.leaders[1]!;
    const aheadMs = slot.clock.nowMs() + 200;
    const stamp = Object.getOwnPropertyDescriptor(SlotClock.prototype, 'lastStampMs')!.get!;
    mock.getter(SlotClock.prototype, 'lastStampMs', function (this: SlotClock) {
      return Math.max(stamp.call(this), this === slot.clock ? aheadMs : 0);
    });
    const [keys] = await client.run(script(`return redis.call('HKEYS', 'a')`, 'b'));
    assert.deepEqual((keys as string[]).toSorted(), ['kept', 'old']);
  }));

test('a transaction that has seen a hash field as expired leaves a stamp past the expiry', ({ mock }) =>
  withScriptedFailover({ slots: 2 }, async (cluster) => {
    await cluster.lead(1);
    const client = cluster.connect();
    await client.run('HSET a kept 1 brief 1', 'HPEXPIRE a 200 FIELDS 1 brief');
    const [[expireAtMs]] = (await client.run('HPEXPIRETIME a FIELDS 1 brief')) as [[number]];
    const exists = script(`return redis.call('HEXISTS', 'a', 'brief')`, 'a');
    mock.method(ActiveExpiry.prototype, 'checkExpired', () => {});
    await cluster.pass(300);
    assert.deepEqual(await client.run(exists), [0]);
    assert.ok(cluster.leaders[1]!.clock.lastStampMs >= expireAtMs);
  }));

test('MONITOR and commandstats report the calls of a script once, however often it starts', () =>
  withScriptedFailover({ slots: 2 }, async (cluster) => {
    await cluster.placeLeaders([1, 2]);
    const lines: string[] = [];
    const monitor = cluster.sim.connect(1, {
      reply: (reply) => void (reply.kind === 'simple' && lines.push(reply.text)),
      closed: () => {},
    })!;
    monitor.send(Buffer.from('MONITOR\r\n'));
    await cluster.pass(50);
    const client = cluster.connect();
    // The script is tried as a read, then misses a key on another node, and then has to yield.
    const code = `redis.call('STRLEN', 'b') redis.call('INCR', 'b') redis.call('INCR', 'a') for i = 1, 3000000 do end return 1`;
    assert.deepEqual(await client.run(script('return 0'), script(code)), [0, 1]);
    await cluster.pass(50);
    assert.deepEqual(
      lines.flatMap((line) => line.split(' lua] ').slice(1)),
      ['"STRLEN" "b"', '"INCR" "b"', '"INCR" "a"'],
    );
    const stats = String(await client.run('INFO commandstats'));
    assert.match(stats, /cmdstat_strlen:calls=1,/);
    assert.match(stats, /cmdstat_incr:calls=2,/);
  }));
