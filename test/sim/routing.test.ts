/** Splits and merges while nodes route wrongly, clients block, or leaders change at the worst moment. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { NodeSlot } from '../../src/node/node-slot.js';
import type { Reply } from '../../src/resp/reply.js';
import { show } from '../commands/harness.js';
import { withSimCluster } from './cluster-with-client.js';
import { misroute } from './misrouting.js';
import type { SimCluster } from './sim-cluster.js';
import { setSlotCount } from './split-merge-scenario.js';
import { encodeCommand } from './workload.js';

/** In a table of two slots, `LOW` belongs to the first and `HIGH` to the second. */
const [LOW, HIGH] = ['b', 'a'];

/** Sends one command on a connection of its own. The returned list receives the reply. */
function send(sim: SimCluster, machine: number, ...argv: string[]): Reply[] {
  const replies: Reply[] = [];
  const events = { reply: (reply: Reply) => void replies.push(reply), closed: () => {} };
  sim.connect(machine, events)!.send(encodeCommand(argv));
  return replies;
}

async function replyTo(sim: SimCluster, replies: readonly Reply[], withinMs = 2000): Promise<string> {
  await sim.wait('a reply', withinMs, () => replies.length > 0);
  return show(replies[0]!);
}

async function pass(sim: SimCluster, ms: number): Promise<void> {
  await sim.scheduler.runUntil(sim.scheduler.nowUs + ms * 1000);
}

function leaderOf(sim: SimCluster, groupId: number): NodeSlot {
  return sim.replicasOf(groupId).find((slot) => slot.isLeader)!;
}

test('a slot that was never split or merged does not lock or write the key of its neighbor', () =>
  withSimCluster({ slots: 2 }, async (sim, execute) => {
    await execute([
      ['RPUSH', LOW, 'moved'],
      ['RPUSH', HIGH, 'kept'],
    ]);
    const random = { ...sim.rng(1), u32: () => 0, below: () => 0 };
    const ends = sim.machines.map(({ node }) => misroute(node!, 'invented', [], random));
    const replies = send(sim, 1, 'LMOVE', LOW, HIGH, 'LEFT', 'RIGHT');
    await pass(sim, 100);
    assert.equal(replies.length, 0);
    for (const end of ends) end();
    assert.equal(await replyTo(sim, replies), '"moved"');
    assert.deepEqual((await execute([['LRANGE', HIGH, '0', '-1']])).map(show), ['["kept", "moved"]']);
  }));

test('a rejection during a planned merge does not make a node believe that the merge has happened', () =>
  withSimCluster({ slots: 2 }, async (sim, execute) => {
    await execute([['SET', HIGH, 'v']]);
    const [target, source] = sim.groupIds() as [number, number];
    // The merge cannot begin while a member is down.
    const down = sim.machines[2]!;
    sim.stopMachine(down, 'kill');
    await pass(sim, 3000);
    void sim.placement.pm!.manager.operations.mergeSlot('default', 0).catch(() => {});
    await pass(sim, 500);
    for (const { node } of sim.machines.slice(0, 2)) {
      assert.notEqual(node!.topology().plannedMerge(source), undefined);
      for (const groupId of [target, source])
        node!.rangeReported(groupId, node!.replicas.rangeOf(groupId)!, node!.topology().epoch);
      assert.notEqual(node!.topology().locate(source), undefined);
    }
    assert.deepEqual((await execute([['GET', HIGH]])).map(show), ['"v"']);
    sim.bootIfDown(down);
    await sim.wait('the merge', 20_000, () => sim.groupIds().length === 1);
  }));

for (const [before, after] of [
  [1, 2],
  [2, 1],
] as const) {
  test(`every node finds every key after a change from ${before} to ${after} slots that PM has not published`, () =>
    withSimCluster({ slots: before }, async (sim, execute) => {
      await execute([['MSET', LOW, 'low', HIGH, 'high']]);
      const [first] = sim.groupIds() as [number];
      void sim.placement.pm!.manager.operations.setSlots('default', after).catch(() => {});
      const isPlanned = ({ node }: SimCluster['machines'][number]) =>
        node!.topology().changingGroupIds().length > 0;
      await sim.wait('the plan', 5000, () => sim.machines.every(isPlanned));
      sim.placement.crash();
      await sim.wait('the change', 10_000, () =>
        sim
          .replicasOf(first)
          .every(({ state }) => state.ownership.interval !== undefined && !state.ownership.needsHandover),
      );
      for (const { number, node } of sim.machines) {
        assert.equal(await replyTo(sim, send(sim, number, 'MGET', LOW, HIGH)), '["low", "high"]');
        assert.equal(node!.publishedTopology().table('default')!.slots, before);
      }
    }));

  test(`blocked clients are served at once after a change from ${before} to ${after} slots`, () =>
    withSimCluster({ slots: before }, async (sim, execute) => {
      const waiting = sim.machines.map(({ number }) => ({
        pop: send(sim, number, 'BLPOP', `{${HIGH}}pop${number}`, '0'),
        move: send(sim, number, 'BLMOVE', `{${LOW}}move${number}`, HIGH, 'LEFT', 'RIGHT', '0'),
        idle: send(sim, number, 'BLMOVE', `{${HIGH}}idle`, LOW, 'LEFT', 'RIGHT', '20'),
      }));
      await pass(sim, 100);
      await setSlotCount(sim, after);
      for (const [at, { pop, move }] of waiting.entries()) {
        await execute([
          ['RPUSH', `{${HIGH}}pop${at + 1}`, 'x'],
          ['RPUSH', `{${LOW}}move${at + 1}`, 'y'],
        ]);
        assert.equal(await replyTo(sim, pop, 300), `["{${HIGH}}pop${at + 1}", "x"]`);
        assert.equal(await replyTo(sim, move, 300), '"y"');
      }
      for (const { idle } of waiting) assert.equal(await replyTo(sim, idle, 20_000), 'nil');
    }));
}

test('no write is logged behind the step that gives up its key, even if the merge attempt is abandoned', () =>
  withSimCluster({ slots: 2 }, async (sim, execute) => {
    await execute([['SET', HIGH, 'old']]);
    const [target, source] = sim.groupIds() as [number, number];
    const leader = leaderOf(sim, source);
    leader.splitMerge.pauseWrites();
    const replies = send(sim, 1, 'SET', HIGH, 'new');
    await pass(sim, 50);
    leader.splitMerge.propose({ kind: 'leave', target: { groupId: target, isComplete: false } });
    const { lastIndex } = leader.status;
    leader.splitMerge.resumeWrites();
    await pass(sim, 50);
    assert.equal(leader.status.lastIndex, lastIndex);
    await setSlotCount(sim, 1);
    assert.equal(await replyTo(sim, replies), '+OK');
    assert.deepEqual((await execute([['GET', HIGH]])).map(show), ['"new"']);
  }));

test('a lagging replica takes its range from the log, not from a topology that is ahead of it', () =>
  withSimCluster({ slots: 2 }, async (sim, execute) => {
    const [first] = sim.groupIds() as [number];
    const follower = sim.replicasOf(first).find((slot) => !slot.isLeader)!;
    // This is what the replica is opened with if its node already knows of a later split.
    follower.state.ownership.initialInterval = { from: 0, to: 1 };
    const script = "return redis.call('incr', KEYS[1])";
    assert.deepEqual((await execute([['EVAL', script, '1', LOW]])).map(show), [':1']);
    await sim.wait('equal replicas', 2000, () => sim.hasConverged());
    assert.deepEqual(
      sim.replicasOf(first).map(({ state }) => state.keys),
      [1, 1, 1],
    );
  }));
