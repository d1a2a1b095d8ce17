/** Size limits and eviction in simulated clusters, through the commands that clients use. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Reply } from '../../src/resp/reply.js';
import { LIMIT, plain, range, VALUE, withCache } from './cache.js';
import { setSlotCount } from './split-merge-scenario.js';
import { encodeCommand } from './workload.js';

const OOM = "OOM command not allowed when used memory > 'maxmemory'.";

test('noeviction rejects commands that need space, until keys are deleted', () =>
  withCache({ slots: 2 }, async (cache) => {
    await cache.set('{a}', range(30));
    await cache.limit(25_000, 'noeviction');
    assert.deepEqual(await cache.run('CONFIG', 'GET', 'maxmemory', 'maxmemory-policy'), [
      ...['maxmemory', '25000', 'maxmemory-policy', 'noeviction'],
    ]);
    assert.deepEqual(
      await cache.runAll([
        ['SET', '{a}x', '1'],
        ['SET', '{b}x', '1'],
        ['GET', '{a}0'],
      ]),
      [OOM, OOM, VALUE],
    );
    const across = (...argv: string[]) => [
      ['MULTI'],
      [argv[0]!, '{a}0', ...argv.slice(1)],
      [argv[0]!, '{b}0', ...argv.slice(1)],
      ['EXEC'],
    ];
    assert.match(String((await cache.runAll(across('SET', '1')))[3]), /OOM command/);
    assert.deepEqual((await cache.runAll(across('DEL')))[3], [1, 0]);
    assert.equal(await cache.run('DBSIZE'), 29);
    await cache.run('DEL', ...range(10).map((number) => `{a}${number}`));
    assert.equal(await cache.run('SET', '{a}x', '1'), 'OK');
    await cache.set('{a}', range(10));
    await cache.limit(0, 'noeviction');
    assert.deepEqual(await cache.set('{b}', [0]), ['OK']);
  }));

for (const other of ['{a}', '{b}'])
  test(`scripts clean up a full table, but add nothing to it (keys {a} and ${other})`, () =>
    withCache({ slots: 2 }, async (cache) => {
      await cache.set(other, range(30));
      await cache.limit(5000, 'noeviction');
      const run = (script: string) => cache.run('EVAL', script, '2', '{a}new', `${other}0`);
      const [add, remove] = ["redis.call('incr', KEYS[1])", "redis.call('del', KEYS[2])"];
      assert.match(String(await run(`${add} return ${remove}`)), /^OOM command not allowed/);
      assert.equal(await run(`#!lua\nreturn ${remove}`), OOM);
      assert.equal(await run(`redis.pcall('incr', KEYS[1]) return ${remove}`), 1);
      assert.equal(await run(`${remove} return ${add}`), 1);
      const digest = await cache.run('SCRIPT', 'LOAD', `#!lua flags=allow-oom\nreturn ${add}`);
      assert.equal(await cache.run('EVALSHA', String(digest), '2', '{a}new', `${other}0`), 2);
      await cache.assertEqualReplicas();
    }));

test('CONFIG SET rejects an invalid limit or policy, and changes nothing', () =>
  withCache({ slots: 1 }, async (cache) => {
    for (const settings of [
      ['maxmemory', 'lots'],
      ['maxmemory', '-1'],
      ['maxmemory', '1mb', 'maxmemory-policy', 'lru'],
      ['maxmemory', '1mb', 'timeout', 'x'],
    ])
      assert.match(String(await cache.run('CONFIG', 'SET', ...settings)), /^ERR CONFIG SET failed/);
    assert.deepEqual(await cache.run('CONFIG', 'GET', 'maxmemory'), ['maxmemory', '0']);
  }));

for (const policy of ['allkeys-lru', 'allkeys-lfu', 'allkeys-lrm'])
  test(`${policy} keeps the keys that are in use`, () =>
    withCache({ slots: 2 }, async (cache) => {
      await cache.limit(LIMIT, policy);
      const hot = range(20);
      await cache.set('hot', hot);
      for (let from = 0; from < 400; from += 40) {
        if (policy.endsWith('lrm')) await cache.set('hot', hot, 'XX');
        else await cache.runAll(hot.map((number) => ['STRLEN', `hot${number}`]));
        assert.deepEqual(new Set(await cache.set('cold', range(40, from))), new Set(['OK']));
      }
      await cache.assertAtLimit();
      assert.equal(await cache.countExisting('hot', hot), hot.length);
    }));

test('volatile policies evict only keys with an expiry, and then reject writes', () =>
  withCache({ slots: 1 }, async (cache) => {
    await cache.set('soon', range(60), 'EX', '1000');
    await cache.set('late', range(60), 'EX', '9000');
    await cache.set('kept', range(100));
    await cache.limit(LIMIT, 'volatile-ttl');
    assert.ok(Number(await cache.countExisting('soon', range(60))) <= 40);
    assert.equal(await cache.countExisting('late', range(60)), 60);
    await cache.limit(50_000, 'volatile-random');
    assert.equal(await cache.run('DBSIZE'), 100);
    assert.equal(await cache.countExisting('kept', range(100)), 100);
    assert.deepEqual(await cache.set('kept', [100]), [OOM]);
  }));

test('each eviction is counted and published once', () =>
  withCache({ slots: 2 }, async (cache) => {
    const { sim } = cache;
    const evicted: unknown[] = [];
    const onReply = (reply: Reply): void => {
      const [kind, , key] = plain(reply) as unknown[];
      if (kind === 'message') evicted.push(key);
    };
    sim
      .connect(2, { reply: onReply, closed: () => {} })!
      .send(encodeCommand(['SUBSCRIBE', '__keyevent@0__:evicted']));
    await cache.run('CONFIG', 'SET', 'notify-keyspace-events', 'Ee');
    await cache.set('key', range(50));
    await cache.limit(20_000, 'allkeys-random');
    const missing = 50 - Number(await cache.run('DBSIZE'));
    assert.ok(missing >= 30 && missing <= 35, `${missing} keys were evicted`);
    assert.equal(new Set(evicted).size, missing);
    assert.equal(evicted.length, missing);
    assert.equal(await cache.run('EXISTS', ...evicted.map(String)), 0);
    assert.equal(
      sim.machines.reduce((sum, { node }) => sum + node!.replicas.stats.keysEvicted, 0),
      missing,
    );
  }));

for (const by of [undefined, 'range'] as const)
  test(`the limit holds through a failover, splits and merges, and replicas stay equal (${by ?? 'hash'})`, () =>
    withCache({ slots: 1, by }, async (cache) => {
      const { sim } = cache;
      await cache.limit(LIMIT, 'allkeys-lru');
      await cache.set('a', range(240));
      const [groupId] = sim.groupIds();
      const other = sim.machines[1]!;
      sim
        .replicasOf(groupId!)
        .find(({ isLeader }) => isLeader)!
        .transferLeadershipTo(other.nodeId);
      await sim.wait('the transfer', 5000, () => other.node!.replicas.get(groupId!)!.isLeader);
      await cache.set('b', range(40));
      sim.stopMachine(other, 'kill');
      await cache.set('c', range(60));
      other.boot();
      await cache.assertAtLimit();
      for (const slots of by === undefined ? [3, 1] : []) {
        const keys = await cache.run('DBSIZE');
        await setSlotCount(sim, slots);
        await cache.assertAtLimit();
        assert.equal(await cache.run('DBSIZE'), keys);
        await cache.set(`d${slots}`, range(40));
        await cache.assertAtLimit();
      }
      await cache.assertEqualReplicas();
    }));

test('large collections count with their size, whether it is tracked or measured', () =>
  withCache({ slots: 1 }, async (cache) => {
    const assertSize = async (expected: number): Promise<void> => {
      const tracked = await cache.usedBytes();
      assert.ok(Math.abs(tracked - expected) < 0.1 * expected, `${tracked} bytes instead of ${expected}`);
      await cache.limit(0, 'noeviction');
      await cache.limit(1e9, 'noeviction');
      assert.ok(Math.abs((await cache.usedBytes()) - tracked) < 0.01 * tracked);
    };
    await cache.limit(1e9, 'noeviction');
    const items = range(50).map(() => VALUE);
    await cache.runAll([
      ...range(4).map(() => ['RPUSH', 'list', ...items]),
      ['HSET', 'hash', ...range(100).flatMap((field) => [`${field}`, VALUE])],
      ...range(20).map(() => ['XADD', 'stream', '*', 'f', VALUE]),
      ['SET', 'long', VALUE.repeat(80)],
    ]);
    await assertSize(400_000);
    await cache.runAll([
      ['LTRIM', 'list', '10', '59'],
      ['HDEL', 'hash', ...range(50).map(String)],
      ['HSET', 'hash', ...range(20, 50).flatMap((field) => [`${field}`, ''])],
      ['RENAME', 'stream', 'renamed'],
      ['DEL', 'long'],
    ]);
    await assertSize(100_000);
    await cache.assertEqualReplicas();
    await cache.run('FLUSHDB');
    assert.equal(await cache.usedBytes(), 0);
  }));
