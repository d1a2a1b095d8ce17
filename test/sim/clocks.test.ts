/**
 * Expiry follows the clocks of a majority of the machines, in both directions, and a key that was seen
 * expired never comes back.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { seededRandom } from '../../src/runtime/random.js';
import { type ClockCluster, CORRECTION_MS, HOUR_MS, withClocks } from './clock-cluster.js';
import { FAULT_FREE_SCENARIO } from './crash-script.js';
import { setSlotCount } from './split-merge-scenario.js';

const SINGLE_NODE = { machines: 1, replicas: 1 } as const;
/** `{a}` and `{b}` belong to different halves of a table. */
const TAGS = ['{a}', '{b}'];

/** Has the default timeouts. Those of the simulator are no longer than the pause before a step back. */
const PATIENT_NODE = {
  ...FAULT_FREE_SCENARIO.node,
  router: { requestTimeoutMs: 5000, noLeaderTimeoutMs: 5000 },
  slot: { ...FAULT_FREE_SCENARIO.node.slot, requestTimeoutMs: 5000 },
};

/** Asserts that in every slot a key that expires in an hour by the true time has an hour to live. */
async function assertOnTime(cluster: ClockCluster): Promise<void> {
  for (const tag of TAGS) {
    const [, ttlMs] = await cluster.execute(
      `SET ${tag}probe v PXAT ${cluster.nowMs + HOUR_MS}`,
      `PTTL ${tag}probe`,
    );
    assert.ok(Math.abs(Number(ttlMs) - HOUR_MS) <= CORRECTION_MS, `${tag}: the TTL is ${ttlMs} ms`);
  }
}

for (const [where, scenario] of [
  ['three nodes', { slots: 2 }],
  ['a single node', SINGLE_NODE],
  ['an async table', { mode: 'async' }],
] as const) {
  for (const [wrong, offsetMs] of [
    ['ahead', 2 * HOUR_MS],
    ['behind', -8 * HOUR_MS],
  ] as const) {
    test(`${where}: expiry follows clocks that were ${wrong} and are corrected, also after a restart`, () =>
      withClocks({ ...scenario, offsetMs }, async (cluster) => {
        await cluster.execute('SET {a} v', 'SET {b} v');
        cluster.setClocks(0);
        await cluster.advance(CORRECTION_MS);
        await assertOnTime(cluster);
        await cluster.restart();
        await assertOnTime(cluster);
      }));
  }

  test(`${where}: the first write after a restart with corrected clocks already gets the right time`, () =>
    withClocks({ ...scenario, offsetMs: 2 * HOUR_MS }, async (cluster) => {
      await cluster.execute('SET {a} v EX 100', 'SET {b} v EX 100');
      await cluster.restart(() => cluster.setClocks(0));
      await assertOnTime(cluster);
    }));
}

test('keys expire when all machines resume from a suspension that their monotonic clocks did not count', () =>
  withClocks({ hasSuspends: true }, async (cluster) => {
    await cluster.execute('SET short v EX 30', 'SET long v EX 3000');
    for (const { proc } of cluster.sim.machines) proc!.suspend(60_000_000);
    await cluster.advance(60_000 + CORRECTION_MS);
    assert.deepEqual(await cluster.execute('GET short', 'GET long'), [null, 'v']);
    await assertOnTime(cluster);
  }));

for (const offsetMs of [2 * HOUR_MS, -2 * HOUR_MS]) {
  test(`a leader's clock that is off by ${offsetMs} ms neither steps nor slews slot time`, () =>
    withClocks({}, async (cluster) => {
      await cluster.execute('SET key v EX 100');
      const { leader, nowMs } = cluster;
      cluster.setClocks(offsetMs, [leader]);
      await cluster.advance(10_000);
      const [ttlMs] = await cluster.execute('PTTL key');
      assert.ok(Math.abs(Number(ttlMs) - (nowMs + 100_000 - cluster.nowMs)) < 100, `${ttlMs}`);
      const { node } = leader;
      assert.ok(Math.abs(node!.clusterClock.offsetOf(node!.wallMs()) - offsetMs) < 100);
    }));
}

for (const replicas of [1, 3]) {
  test(`${replicas} replicas: no single clock that is ahead deletes keys when all nodes restart`, () =>
    withClocks({ replicas }, async (cluster) => {
      await cluster.execute('SET key v EX 1000');
      for (const machine of cluster.sim.machines) {
        await cluster.restart(() => {
          cluster.setClocks(0);
          cluster.setClocks(2 * HOUR_MS, [machine]);
        });
        assert.deepEqual(await cluster.execute('GET key', 'SET other v', 'GET key'), ['v', 'OK', 'v']);
      }
    }));
}

test('the first read after all nodes restart succeeds in whatever order they connect', async () => {
  for (let seed = 1; seed <= 20; seed++)
    await withClocks({ replicas: 1, seed }, async (cluster) => {
      await cluster.execute('SET key v EX 1000');
      for (let round = 0; round < 3; round++) {
        await cluster.restart();
        assert.deepEqual(await cluster.execute('GET key'), ['v'], `seed ${seed}`);
      }
    });
});

test('with one machine down, one wrong clock of the other two does no harm', () =>
  withClocks({}, async (cluster) => {
    const { sim } = cluster;
    await cluster.execute('SET key v EX 1000');
    sim.stopMachine(sim.machines[2]!, 'kill');
    for (const machine of sim.machines.slice(0, 2)) {
      cluster.setClocks(0);
      cluster.setClocks(2 * HOUR_MS, [machine]);
      await cluster.advance(8000);
      await assertOnTime(cluster);
    }
    assert.deepEqual(await cluster.execute('GET key'), ['v']);
    sim.bootIfDown(sim.machines[2]!);
  }));

test('keys and fields that expired but were not removed yet stay expired when time is set back', () =>
  withClocks({ offsetMs: 2 * HOUR_MS }, async (cluster) => {
    for (const { node } of cluster.sim.machines) node!.replicas.isActiveExpiryEnabled = false;
    const keys = Array.from({ length: 60 }, (_, at) => `key${at}`);
    const fields = Array.from({ length: 1100 }, (_, at) => `f${at}`);
    await cluster.execute(
      `HSET hash stays v ${fields.join(' v ')} v`,
      `HPEXPIRE hash 500 FIELDS ${fields.length} ${fields.join(' ')}`,
      ...keys.map((key) => `SET ${key} v PX 500`),
      'SET lives v EX 100',
    );
    await cluster.advance(1000);
    const reads = [`EXISTS ${keys.join(' ')}`, 'HLEN hash', 'GET lives'];
    assert.deepEqual((await cluster.execute('SET other v', ...reads)).slice(1), [0, 1, 'v']);
    assert.ok([...cluster.leader.node!.replicas.all][0]!.state.keys > keys.length);
    cluster.setClocks(0);
    await cluster.advance(CORRECTION_MS);
    await assertOnTime(cluster);
    assert.deepEqual(await cluster.execute(...reads), [0, 1, 'v']);
    await cluster.restart();
    assert.deepEqual(await cluster.execute(...reads), [0, 1, 'v']);
  }));

test('stream ids keep increasing, and pending entries can be claimed, after time is set back', () =>
  withClocks({ ...SINGLE_NODE, offsetMs: 2 * HOUR_MS }, async (cluster) => {
    const [id] = await cluster.execute(
      'XADD s * f v',
      'XGROUP CREATE s g 0',
      'XREADGROUP GROUP g one STREAMS s >',
    );
    cluster.setClocks(0);
    await cluster.advance(CORRECTION_MS);
    assert.deepEqual(
      await cluster.execute('XADD s * f v', 'XPENDING s g - + 1', `XCLAIM s g two 0 ${id} JUSTID`),
      [String(id).replace(/-0$/, '-1'), [[id, 'one', 0, 1]], [id]],
    );
  }));

test('a replica that was down during the correction catches up and can lead', () =>
  withClocks({ offsetMs: 2 * HOUR_MS }, async (cluster) => {
    const { sim } = cluster;
    const absent = sim.machines[2]!;
    await cluster.execute('SET first v EX 100');
    sim.stopMachine(absent, 'kill');
    cluster.setClocks(0);
    await cluster.advance(2 * CORRECTION_MS);
    await cluster.execute(
      ...Array.from({ length: 100 }, (_, at) => `SET key${at} ${'v'.repeat(500)} EX 100`),
    );
    await cluster.advance(1000);
    sim.bootIfDown(absent);
    await cluster.converge();
    const slots = sim.replicasOf(sim.groupIds()[0]!);
    assert.equal(new Set(slots.map(({ clock }) => clock.lastStampMs)).size, 1);
    slots.find(({ isLeader }) => isLeader)!.transferLeadershipTo(absent.node!.nodeId);
    await sim.wait('the transfer', 5000, () => cluster.leader === absent);
    assert.deepEqual(await cluster.execute('SET other v', 'DBSIZE'), ['OK', 102]);
  }));

test('clocks that are corrected at any moment of splits, merges and cross-slot transactions neither revive nor lose a key', async () => {
  for (let seed = 1; seed <= 3; seed++)
    await withClocks({ seed, slots: 2, node: PATIENT_NODE }, async (cluster) => {
      const random = seededRandom(seed);
      const { scheduler, machines } = cluster.sim;
      const expired: string[] = [];
      for (const [round, slots] of [1, 2, 1].entries()) {
        cluster.setClocks(2 * HOUR_MS);
        await cluster.advance(500);
        const keys = TAGS.map((tag) => `${tag}${round}`);
        await cluster.execute('MULTI', ...keys.map((key) => `SET ${key} v PX 50`), 'EXEC');
        await cluster.advance(60);
        expired.push(...keys);
        for (const machine of machines)
          scheduler.after(random.below(300_000), 'timer', machine.proc!, () =>
            cluster.setClocks(0, [machine]),
          );
        await cluster.advance(random.below(1500));
        await setSlotCount(cluster.sim, slots);
        for (let step = 0; step < 10; step++) {
          const live = TAGS.map((tag) => `${tag}live${step}`);
          const replies = await cluster.execute(
            ...['MULTI', ...live.map((key) => `SET ${key} v EX 100`), `EXISTS ${expired.join(' ')}`, 'EXEC'],
            ...['MULTI', `EXISTS ${live.join(' ')}`, 'EXEC'],
          );
          assert.deepEqual([replies[4], replies[7]], [['OK', 'OK', 0], [2]], `seed ${seed}, round ${round}`);
          await cluster.advance(200);
        }
        await assertOnTime(cluster);
      }
    });
});
