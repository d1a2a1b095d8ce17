/** Splits and merges while nodes route wrongly, clients block, or leaders change at the worst moment. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { NodeSlot } from '../../src/node/node-slot.js';
import type { Reply } from '../../src/resp/reply.js';
import { show } from '../commands/harness.js';
import { askWorld } from './asked-world.js';
import { misroute } from './misrouting.js';
import { reshape } from './reshape-story.js';
import { encodeCommand } from './workload.js';
import type { World } from './world.js';

/** In a table of two slots, `LOW` belongs to the first and `HIGH` to the second. */
const [LOW, HIGH] = ['b', 'a'];

/** Sends one command on a connection of its own. The returned list receives the reply. */
function send(world: World, machine: number, ...argv: string[]): Reply[] {
  const replies: Reply[] = [];
  const events = { reply: (reply: Reply) => void replies.push(reply), closed: () => {} };
  world.connect(machine, events)!.send(encodeCommand(argv));
  return replies;
}

async function replyTo(world: World, replies: readonly Reply[], withinMs = 2000): Promise<string> {
  await world.wait('a reply', withinMs, () => replies.length > 0);
  return show(replies[0]!);
}

async function pass(world: World, ms: number): Promise<void> {
  await world.scheduler.runUntil(world.scheduler.nowUs + ms * 1000);
}

function leaderOf(world: World, groupId: number): NodeSlot {
  return world.replicasOf(groupId).find((slot) => slot.isLeader)!;
}

test('a slot that was never split or merged does not lock or write the key of its neighbor', () =>
  askWorld({ slots: 2 }, async (world, ask) => {
    await ask([
      ['RPUSH', LOW, 'moved'],
      ['RPUSH', HIGH, 'kept'],
    ]);
    const random = { ...world.rng(1), u32: () => 0, below: () => 0 };
    const ends = world.machines.map(({ node }) => misroute(node!, 'invented', [], random));
    const replies = send(world, 1, 'LMOVE', LOW, HIGH, 'LEFT', 'RIGHT');
    await pass(world, 100);
    assert.equal(replies.length, 0);
    for (const end of ends) end();
    assert.equal(await replyTo(world, replies), '"moved"');
    assert.deepEqual((await ask([['LRANGE', HIGH, '0', '-1']])).map(show), ['["kept", "moved"]']);
  }));

test('a rejection during a planned merge does not make a node believe that the merge has happened', () =>
  askWorld({ slots: 2 }, async (world, ask) => {
    await ask([['SET', HIGH, 'v']]);
    const [target, source] = world.groupIds() as [number, number];
    // The merge cannot begin while a member is down.
    const away = world.machines[2]!;
    world.endMachine(away, 'kill');
    await pass(world, 3000);
    void world.placement.pm!.manager.operations.mergeSlot('default', 0).catch(() => {});
    await pass(world, 500);
    for (const { node } of world.machines.slice(0, 2)) {
      assert.notEqual(node!.topology().plannedMerge(source), undefined);
      for (const groupId of [target, source])
        node!.rangeReported(groupId, node!.replicas.rangeOf(groupId)!, node!.topology().epoch);
      assert.notEqual(node!.topology().locate(source), undefined);
    }
    assert.deepEqual((await ask([['GET', HIGH]])).map(show), ['"v"']);
    world.bootIfDown(away);
    await world.wait('the merge', 20_000, () => world.groupIds().length === 1);
  }));

for (const [before, after] of [
  [1, 2],
  [2, 1],
] as const) {
  test(`every node finds every key after a change from ${before} to ${after} slots that PM has not published`, () =>
    askWorld({ slots: before }, async (world, ask) => {
      await ask([['MSET', LOW, 'low', HIGH, 'high']]);
      const [first] = world.groupIds() as [number];
      void world.placement.pm!.manager.operations.setSlots('default', after).catch(() => {});
      const isPlanned = ({ node }: World['machines'][number]) =>
        node!.topology().changingGroupIds().length > 0;
      await world.wait('the plan', 5000, () => world.machines.every(isPlanned));
      world.placement.crash();
      await world.wait('the change', 10_000, () =>
        world
          .replicasOf(first)
          .every(({ state }) => state.ownership.interval !== undefined && !state.ownership.needsHandover),
      );
      for (const { number, node } of world.machines) {
        assert.equal(await replyTo(world, send(world, number, 'MGET', LOW, HIGH)), '["low", "high"]');
        assert.equal(node!.publishedTopology().table('default')!.slots, before);
      }
    }));

  test(`blocked clients are served at once after a change from ${before} to ${after} slots`, () =>
    askWorld({ slots: before }, async (world, ask) => {
      const waiting = world.machines.map(({ number }) => ({
        pop: send(world, number, 'BLPOP', `{${HIGH}}pop${number}`, '0'),
        move: send(world, number, 'BLMOVE', `{${LOW}}move${number}`, HIGH, 'LEFT', 'RIGHT', '0'),
        idle: send(world, number, 'BLMOVE', `{${HIGH}}idle`, LOW, 'LEFT', 'RIGHT', '20'),
      }));
      await pass(world, 100);
      await reshape(world, after);
      for (const [at, { pop, move }] of waiting.entries()) {
        await ask([
          ['RPUSH', `{${HIGH}}pop${at + 1}`, 'x'],
          ['RPUSH', `{${LOW}}move${at + 1}`, 'y'],
        ]);
        assert.equal(await replyTo(world, pop, 300), `["{${HIGH}}pop${at + 1}", "x"]`);
        assert.equal(await replyTo(world, move, 300), '"y"');
      }
      for (const { idle } of waiting) assert.equal(await replyTo(world, idle, 20_000), 'nil');
    }));
}

test('no write is logged behind the step that gives up its key, even if the merge attempt is abandoned', () =>
  askWorld({ slots: 2 }, async (world, ask) => {
    await ask([['SET', HIGH, 'old']]);
    const [target, source] = world.groupIds() as [number, number];
    const leader = leaderOf(world, source);
    leader.splitMerge.pauseWrites();
    const replies = send(world, 1, 'SET', HIGH, 'new');
    await pass(world, 50);
    leader.splitMerge.propose({ kind: 'leave', target: { groupId: target, isComplete: false } });
    const { lastIndex } = leader.status;
    leader.splitMerge.resumeWrites();
    await pass(world, 50);
    assert.equal(leader.status.lastIndex, lastIndex);
    await reshape(world, 1);
    assert.equal(await replyTo(world, replies), '+OK');
    assert.deepEqual((await ask([['GET', HIGH]])).map(show), ['"new"']);
  }));

test('a lagging replica takes its range from the log, not from a topology that is ahead of it', () =>
  askWorld({ slots: 2 }, async (world, ask) => {
    const [first] = world.groupIds() as [number];
    const follower = world.replicasOf(first).find((slot) => !slot.isLeader)!;
    // This is what the replica is opened with if its node already knows of a later split.
    follower.state.ownership.initialInterval = { from: 0, to: 1 };
    const script = "return redis.call('incr', KEYS[1])";
    assert.deepEqual((await ask([['EVAL', script, '1', LOW]])).map(show), [':1']);
    await world.wait('equal replicas', 2000, () => world.allEqual());
    assert.deepEqual(
      world.replicasOf(first).map(({ state }) => state.keys),
      [1, 1, 1],
    );
  }));
