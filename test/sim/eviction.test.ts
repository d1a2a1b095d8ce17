/** Which keys a simulated cluster evicts, and what it knows about their use. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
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
