/** Which keys a simulated cluster evicts, and what it knows about their use. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Node } from '../../src/node/node.js';
import { pause } from '../../src/runtime/env.js';
import { type Cache, pass, range, withCache } from './cache.js';
import { setSlotCount } from './split-merge-scenario.js';

const names = (prefix: string, count: number) => range(count, 1000).map((number) => `${prefix}${number}`);
const fill = (cache: Cache, keys: readonly string[]) =>
  cache.runAll(
    range(keys.length / 50).map((at) => [
      'MSET',
      ...keys.slice(50 * at, 50 * at + 50).flatMap((key) => [key, 'v']),
    ]),
  );

async function leadFrom({ sim }: Cache, machineOf: (slot: number) => number): Promise<void> {
  for (const [slot, groupId] of sim.groupIds().entries()) {
    const { node, nodeId } = sim.machines[machineOf(slot)]!;
    sim
      .replicasOf(groupId)
      .find(({ isLeader }) => isLeader)!
      .transferLeadershipTo(nodeId);
    await sim.wait('the transfer', 5000, () => node!.replicas.get(groupId)!.isLeaderUpToDate);
  }
}

function delayScans({ engine, runtime }: Node, delayMs: number): void {
  const iterate = engine.iterate.bind(engine);
  engine.iterate = (keys) => {
    const rows = iterate(keys);
    return {
      next: (count) => pause(runtime.env, delayMs).then(() => rows.next(count)),
      close: () => rows.close(),
    };
  };
}

for (const [layout, scenario, policy] of [
  ['share a hash tag', { slots: 1 }, 'allkeys-lru'],
  ['are adjacent in a range table', { slots: 1, by: 'range' }, 'allkeys-lfu'],
  ['fill a slot of their own', { slots: 2 }, 'allkeys-lru'],
] as const)
  test(`${policy} keeps hot keys that ${layout}, after a failover`, () =>
    withCache(scenario, async (cache) => {
      const [hot, cold] = [names('{b}', 1100), names('{d}', 600)];
      await cache.limit(1e6, policy);
      await leadFrom(cache, () => 1);
      await fill(cache, [...hot, ...cold]);
      await pass(cache.sim, 500);
      await cache.run('MGET', ...hot);
      await cache.run('EXISTS', ...cold);
      const usedBytes = await cache.usedBytes();
      cache.sim.stopMachine(cache.sim.machines[1]!, 'kill');
      await pass(cache.sim, 2000);
      await leadFrom(cache, (slot) => 2 * slot);
      await cache.limit(Math.round(0.8 * usedBytes), policy);
      assert.equal(await cache.run('EXISTS', ...hot), hot.length);
      assert.ok(Number(await cache.run('EXISTS', ...cold)) <= 260);
    }));

test('a replica that catches up does not take old writes for recent uses', () =>
  withCache({ slots: 1 }, async (cache) => {
    const { sim } = cache;
    const [hot, cold] = [names('hot', 200), names('cold', 200)];
    await cache.limit(1e6, 'allkeys-lru');
    await leadFrom(cache, () => 0);
    sim.stopMachine(sim.machines[2]!, 'kill');
    await fill(cache, [...hot, ...cold]);
    await pass(sim, 5000);
    await cache.run('TOUCH', ...hot);
    await pass(sim, 1000);
    sim.machines[2]!.boot();
    await pass(sim, 2000);
    await leadFrom(cache, () => 2);
    assert.equal(await cache.run('OBJECT', 'IDLETIME', cold[0]!), 8);
    await cache.limit(Math.round(0.8 * (await cache.usedBytes())), 'allkeys-lru');
    assert.equal(await cache.run('EXISTS', ...hot), hot.length);
  }));

test('a much lower limit spares the hot keys of a slot with a small sample', () =>
  withCache({ slots: 16, replicas: 1 }, async (cache) => {
    const [hot, cold] = [names('{h}', 2500), names('{h}c', 2500)];
    await cache.limit(1e6, 'allkeys-lru');
    await fill(cache, cold);
    await pass(cache.sim, 2000);
    await fill(cache, hot);
    await cache.limit(Math.round(0.6 * (await cache.usedBytes())), 'allkeys-lru');
    assert.ok(Number(await cache.run('EXISTS', ...cold)) < 700);
    assert.equal(await cache.run('EXISTS', ...hot), hot.length);
  }));

test('eviction keeps up in many slots whose reads are slow', () =>
  withCache({ machines: 1, slots: 32, replicas: 1 }, async (cache) => {
    const { sim } = cache;
    const limit = 20_000;
    await cache.limit(limit, 'allkeys-lru');
    const node = sim.machines[0]!.node!;
    const { sizeLimits } = node;
    delayScans(node, 90);
    await cache.runAll(names('key', 1500).map((key) => ['SET', key, 'v']));
    assert.ok(sizeLimits.usedBytes(0)! < 1.15 * limit, `${sizeLimits.usedBytes(0)} bytes`);
  }));

test('a slot does not evict the share of a slot whose evictions are slow to commit', () =>
  withCache({ machines: 1, slots: 2, replicas: 1 }, async (cache) => {
    const { sim } = cache;
    await cache.limit(1e6, 'allkeys-random');
    await fill(cache, names('key', 2000));
    const limit = Math.round(0.7 * (await cache.usedBytes()));
    const node = sim.machines[0]!.node!;
    const slow = node.replicas.get(sim.groupIds()[0]!)!;
    const execute = slow.execute.bind(slow);
    slow.execute = (...args) => void node.runtime.env.after(450, () => execute(...args));
    await cache.limit(limit, 'allkeys-random');
    const usedBytes = node.sizeLimits.usedBytes(0)!;
    assert.ok(usedBytes > 0.97 * limit && usedBytes <= limit, `${usedBytes} of ${limit} bytes`);
  }));

test('a new leader measures urgently if the table is above its limit', () =>
  withCache({ slots: 1 }, async (cache) => {
    await cache.limit(10_000, 'volatile-lru');
    await leadFrom(cache, () => 0);
    await cache.run('SET', 'large', 'v'.repeat(20_000));
    await pass(cache.sim, 500);
    const node = cache.sim.machines[1]!.node!;
    delayScans(node, 300);
    await leadFrom(cache, () => 1);
    await pass(cache.sim, 200);
    assert.equal(node.runtime.env.jobs.list().find(({ spec }) => spec.kind === 'measurement')?.debt, 1);
  }));

test('a transaction with a script can clean up a full table, but not add to it', () =>
  withCache({ slots: 2 }, async (cache) => {
    const script = (...argv: string[]) => ['EVAL', 'return redis.call(unpack(ARGV))', '1', argv[1]!, ...argv];
    const exec = async (...commands: string[][]) =>
      String((await cache.runAll([['MULTI'], ...commands, ['EXEC']])).at(-1));
    for (const tag of ['{a}', '{b}']) await cache.set(tag, range(5));
    await cache.limit(1000, 'noeviction');
    for (const tag of ['{a}', '{b}']) {
      assert.match(await exec(script('DEL', `${tag}0`), ['SET', '{a}new', '1']), /^OOM/);
      assert.equal(await exec(script('DEL', `${tag}0`), ['DEL', '{a}new']), '1,0');
      assert.match(await exec(['DEL', '{a}new'], script('SET', `${tag}0`, '1')), /^0,OOM/);
    }
  }));

test('RENAME keeps the access frequency', () =>
  withCache({ slots: 1 }, async (cache) => {
    await cache.limit(1e6, 'allkeys-lfu');
    await cache.runAll([
      ['SET', 'a', '1'],
      ['GET', 'a'],
      ['RENAME', 'a', 'b'],
    ]);
    assert.equal(await cache.run('OBJECT', 'FREQ', 'b'), 6);
  }));

test('idle times survive a split and a move', () =>
  withCache({ slots: 1, replicas: 1 }, async (cache) => {
    const { sim } = cache;
    await cache.limit(1e6, 'allkeys-lru');
    await cache.run('MSET', '{b}old', '1', '{b}new', '1');
    await pass(sim, 5000);
    await cache.run('GET', '{b}new');
    const readAtUs = sim.scheduler.nowUs;
    await setSlotCount(sim, 2);
    const groupId = sim.groupIds()[0]!;
    const from = sim.machines.find(({ node }) => node!.replicas.get(groupId) !== undefined)!;
    const to = sim.machines.find((machine) => machine !== from)!;
    void sim.placement.pm!.manager.operations.move('default', 0, `id:${from.nodeId}`, `id:${to.nodeId}`);
    await sim.wait('the move', 30_000, () => from.node!.replicas.get(groupId) === undefined);
    await pass(sim, 1000);
    for (const [key, earlier] of [
      ['{b}new', 0],
      ['{b}old', 5],
    ] as const) {
      const idle = Number(await cache.run('OBJECT', 'IDLETIME', key));
      assert.ok(
        Math.abs(idle + 0.5 - earlier - (sim.scheduler.nowUs - readAtUs) / 1e6) < 0.9,
        `${key}: ${idle}`,
      );
    }
  }));

test('the commands that count as a use are those of Redis', () =>
  withCache({ slots: 2 }, async (cache) => {
    const script = (name: string) => `EVAL return(redis.call('${name}',KEYS[1])) 1 @`;
    const uses = [
      'GET @',
      'SET @ 2',
      'EXPIRE @ 99',
      script('get'),
      script('incr'),
      'MULTI;GET @;GET {a};EXEC',
    ];
    const noTouch = (line: string) => `CLIENT NO-TOUCH ON;${line};CLIENT NO-TOUCH OFF`;
    const others = [
      'TTL @;EXISTS @;TYPE @;OBJECT ENCODING @;MEMORY USAGE @;WATCH @;UNWATCH',
      script('ttl'),
      ...uses.map(noTouch),
    ];
    const lines = [...uses, noTouch('TOUCH @'), ...others];
    await cache.limit(1e6, 'allkeys-lru');
    await leadFrom(cache, (slot) => slot + 1);
    await cache.runAll(lines.map((_, at) => ['SET', `{b}${at}`, '1']));
    await pass(cache.sim, 3000);
    for (const [at, line] of lines.entries()) {
      await cache.runAll(
        line
          .replaceAll('@', `{b}${at}`)
          .split(';')
          .map((command) => command.split(' ')),
      );
      await pass(cache.sim, 300);
      assert.equal((await cache.run('OBJECT', 'IDLETIME', `{b}${at}`)) === 0, !others.includes(line), line);
    }
    // Replicas must not store what they may disagree on.
    await cache.run(
      'EVAL',
      "redis.call('set', KEYS[1], redis.call('object', 'idletime', KEYS[1]))",
      '1',
      '{b}0',
    );
    assert.equal(await cache.run('GET', '{b}0'), '0');
    await cache.limit(0, 'noeviction');
    for (const { node } of cache.sim.machines) assert.equal(node!.accessHistories.of(0), undefined);
  }));
