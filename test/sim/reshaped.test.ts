/** What holds for slots that are split and merged. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { NodeSlot } from '../../src/node/node-slot.js';
import { desiredMemberIds } from '../../src/node/topology/members.js';
import type { MemberId } from '../../src/raft/message.js';
import { askWorld } from './asked-world.js';
import { startCensus } from './census.js';
import { QUIET_WORLD } from './crash-script.js';
import { reshape } from './reshape-story.js';
import { runWorld } from './simulate.js';
import type { World } from './world.js';

const AHEAD_MS = 60_000;
const KEYS = ['a', 'b', 'c', 'd', 'e', 'f'];
/** Lies in the upper half of a table. */
const HIGH = '{a}';

test('keys that expire live through a split as long as they were given, with the leader’s wall clock a minute ahead', () =>
  askWorld({ slots: 1, wallOffsetMsMax: AHEAD_MS }, async (world, ask) => {
    for (const { clock } of world.machines) clock.wallOffsetMs = 0;
    await world.scheduler.runUntil(world.scheduler.nowUs + 3_000_000);
    await ask(KEYS.map((key) => ['SET', key, 'v', 'EX', '30']));
    const leads = ({ node }: World['machines'][number]) => node!.replicas.get(world.groupIds()[0]!)!.isLeader;
    world.machines.find(leads)!.clock.wallOffsetMs = AHEAD_MS;
    await reshape(world, 2);
    const replies = await ask(KEYS.map((key) => ['GET', key]));
    assert.deepEqual(
      replies.map(({ kind }) => kind),
      KEYS.map(() => 'bulk'),
    );
  }));

test('a large key that went over in a split shares no pages with one that is made after it', () =>
  askWorld({ slots: 2 }, async (world, ask) => {
    // The merged slot numbers lives by the longer log of its source, and the new slot by its own.
    for (let count = 0; count < 60; count++) await ask([['SET', HIGH, 'v']]);
    await reshape(world, 1);
    const listOf = (name: string): string[] => Array.from({ length: 600 }, (_, at) => `${name} ${at}`);
    const old = listOf('old');
    await ask([['RPUSH', `${HIGH}old`, ...old]]);
    await reshape(world, 2);
    for (let count = 0; count < 100; count++) await ask([['RPUSH', `${HIGH}${count}`, ...listOf('new')]]);
    const [reply] = await ask([['LRANGE', `${HIGH}old`, '0', '-1']]);
    assert.ok(reply?.kind === 'array');
    const items = reply.items.map((item) => item.kind === 'bulk' && item.bytes.toString());
    assert.deepEqual(items, old);
  }));

test('two slots whose copies came apart after one was promised to the other get together again, and are merged', async () => {
  await askWorld({ slots: 2 }, async (world, ask) => {
    await ask(KEYS.map((key) => ['SET', key, 'v']));
    const [target, source] = world.groupIds().map((groupId) => leaderOf(world, groupId)) as [
      NodeSlot,
      NodeSlot,
    ];
    target.splitMerge.propose({ kind: 'expectMerge', groupId: source.descriptor.groupId });
    await world.wait('the promise', 1000, () => target.state.ownership.expectedSource !== undefined);
    const desired = (): readonly MemberId[] => {
      const { groups } = world.placement.topology!.tables[0]!;
      return desiredMemberIds(groups.find(({ groupId }) => groupId === source.descriptor.groupId)!);
    };
    void world.placement.pm!.manager.setReplicas('default', 1);
    await world.wait('the wish', 1000, () => desired().length === 1);
    // As whoever leads the source does where the promise is not applied yet.
    const remove = source.status.configuration.voters.filter((member) => !desired().includes(member));
    source.proposeConfiguration({ add: [], addLearners: [], remove, transition: 'auto' });
    await reshape(world, 1);
    const replies = await ask(KEYS.map((key) => ['GET', key]));
    assert.ok(replies.every(({ kind }) => kind === 'bulk'));
  });
});

test('a merge that is asked for while a member is down waits until it is back, and no client waits for it', () =>
  askWorld({ slots: 2 }, async (world, ask) => {
    await ask(KEYS.map((key) => ['SET', key, 'v']));
    const away = world.machines[2]!;
    const slots = (): readonly NodeSlot[] => world.groupIds().flatMap((groupId) => world.replicasOf(groupId));
    const led = (): number => slots().filter((slot) => slot.isLeader).length;
    world.endMachine(away, 'kill');
    const pass = async (ms: number, look = (): void => {}): Promise<void> => {
      const endMs = world.scheduler.nowMs + ms;
      await world.wait('time to pass', 2 * ms, () => {
        look();
        return world.scheduler.nowMs >= endMs;
      });
    };
    await pass(5000);
    assert.equal(led(), 2);
    const merged = reshape(world, 1);
    let held = 0;
    await pass(12_000, () => {
      held += slots().filter(({ splitMerge }) => splitMerge.blocksWrites).length;
    });
    assert.equal(held, 0, 'writes go on');
    away.boot();
    await merged;
    const replies = await ask(KEYS.map((key) => ['GET', key]));
    assert.ok(replies.every(({ kind }) => kind === 'bulk'));
  }));

for (const [what, commands] of [
  ['a pipeline whose keys are parted', KEYS.map((key) => ['SET', key, 'v'])],
  ['a command whose keys are parted', [['SUNIONSTORE', ...KEYS]]],
] as const)
  test(`while a slot is split, no client hears of it: ${what}`, () =>
    askWorld({ slots: 1 }, async (world, ask) => {
      const { manager } = world.placement.pm!;
      await world.scheduler.settle(manager.operations.setSlots('default', 2), 1_000_000, 'a split');
      while (manager.state().tables[0]!.slots === 1) {
        const errors = (await ask(commands)).filter(({ kind }) => kind === 'error');
        assert.deepEqual(errors, []);
      }
    }));

test('a SCAN of the slot that stays goes on right after a merge, though the placement manager has not heard of it', () =>
  askWorld({ slots: 2, node: { ...QUIET_WORLD.node, reportIntervalMs: AHEAD_MS } }, async (world, ask) => {
    await ask(KEYS.map((key) => ['SET', key, 'v']));
    await world.scheduler.settle(
      world.placement.pm!.manager.operations.setSlots('default', 1),
      1_000_000,
      'a merge',
    );
    await world.wait('the merge', 10_000, () => world.counters.has('slots merge'));
    const [page] = await ask([['SCAN', '0']]);
    assert.equal(world.placement.topology!.tables[0]!.slots, 2);
    assert.equal(page!.kind, 'array', JSON.stringify(page));
  }));

function leaderOf(world: World, groupId: number): NodeSlot {
  return world.replicasOf(groupId).find((slot) => slot.isLeader)!;
}

for (const by of [undefined, 'range'] as const) {
  test(`keys that stay are given once, and counted right, while slots are split and merged${by ? ', also by range' : ''}`, async () => {
    const { counters } = await runWorld(
      { seed: 1, scenario: { ...QUIET_WORLD, by, slots: 1 } },
      async (world) => {
        await world.start();
        let goesOn = true;
        const clients = await startCensus(world, {
          keys: 300,
          isAlone: true,
          client: { pipeline: 1, thinkUsMax: 5000 },
          goesOn: () => goesOn,
        });
        for (const client of clients) client.start();
        for (const slots of by === undefined ? [2, 5, 3, 4, 1] : [2, 1, 2, 1]) await reshape(world, slots);
        goesOn = false;
        await world.wait('the counters to finish', 10_000, () => clients.every(({ ended }) => ended));
        return 0;
      },
    );
    for (const command of ['KEYS', 'SCAN', 'DBSIZE'])
      assert.ok(counters.get(`${command} of keys that stay`)! > 20, `${command} was hardly tried`);
  });
}
