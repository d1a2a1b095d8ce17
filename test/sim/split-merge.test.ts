/** Tests of slot splits and merges in simulated clusters. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { NodeSlot } from '../../src/node/node-slot.js';
import { desiredMemberIds } from '../../src/node/topology/members.js';
import type { MemberId } from '../../src/raft/message.js';
import { withSimCluster } from './cluster-with-client.js';
import { FAULT_FREE_SCENARIO } from './crash-script.js';
import { startKeyCountClients } from './key-count-workload.js';
import type { SimCluster } from './sim-cluster.js';
import { runSimulation } from './simulate.js';
import { setSlotCount } from './split-merge-scenario.js';

const AHEAD_MS = 60_000;
const KEYS = ['a', 'b', 'c', 'd', 'e', 'f'];
/** Belongs to the upper half of a table. */
const HIGH = '{a}';

test('keys keep their TTL through a split while the wall clock of the leader is a minute ahead', () =>
  withSimCluster({ slots: 1, wallOffsetMsMax: AHEAD_MS }, async (sim, execute) => {
    for (const { clock } of sim.machines) clock.wallOffsetMs = 0;
    await sim.scheduler.runUntil(sim.scheduler.nowUs + 3_000_000);
    await execute(KEYS.map((key) => ['SET', key, 'v', 'EX', '30']));
    const leads = ({ node }: SimCluster['machines'][number]) =>
      node!.replicas.get(sim.groupIds()[0]!)!.isLeader;
    sim.machines.find(leads)!.clock.wallOffsetMs = AHEAD_MS;
    await setSlotCount(sim, 2);
    const replies = await execute(KEYS.map((key) => ['GET', key]));
    assert.deepEqual(
      replies.map(({ kind }) => kind),
      KEYS.map(() => 'bulk'),
    );
  }));

test('a large key that a split moved shares no pages with a key that is created later', () =>
  withSimCluster({ slots: 2 }, async (sim, execute) => {
    // The merged slot numbers generations by its source's longer log, and the new slot by its own log.
    for (let count = 0; count < 60; count++) await execute([['SET', HIGH, 'v']]);
    await setSlotCount(sim, 1);
    const listOf = (name: string): string[] => Array.from({ length: 600 }, (_, at) => `${name} ${at}`);
    const old = listOf('old');
    await execute([['RPUSH', `${HIGH}old`, ...old]]);
    await setSlotCount(sim, 2);
    for (let count = 0; count < 100; count++) await execute([['RPUSH', `${HIGH}${count}`, ...listOf('new')]]);
    const [reply] = await execute([['LRANGE', `${HIGH}old`, '0', '-1']]);
    assert.ok(reply?.kind === 'array');
    const items = reply.items.map((item) => item.kind === 'bulk' && item.bytes.toString());
    assert.deepEqual(items, old);
  }));

test('a merge completes even if the members of the two slots diverge after it was prepared', async () => {
  await withSimCluster({ slots: 2 }, async (sim, execute) => {
    await execute(KEYS.map((key) => ['SET', key, 'v']));
    const [target, source] = sim.groupIds().map((groupId) => leaderOf(sim, groupId)) as [NodeSlot, NodeSlot];
    target.splitMerge.propose({ kind: 'expectMerge', groupId: source.descriptor.groupId });
    await sim.wait(
      'the merge to be prepared',
      1000,
      () => target.state.ownership.expectedSource !== undefined,
    );
    const desired = (): readonly MemberId[] => {
      const { groups } = sim.placement.topology!.tables[0]!;
      return desiredMemberIds(groups.find(({ groupId }) => groupId === source.descriptor.groupId)!);
    };
    void sim.placement.pm!.manager.setReplicas('default', 1);
    await sim.wait('the desired members to change', 1000, () => desired().length === 1);
    // The source's leader does the same if its node has not applied `expectMerge` yet.
    const remove = source.status.configuration.voters.filter((member) => !desired().includes(member));
    source.proposeConfiguration({ add: [], addLearners: [], remove, transition: 'auto' });
    await setSlotCount(sim, 1);
    const replies = await execute(KEYS.map((key) => ['GET', key]));
    assert.ok(replies.every(({ kind }) => kind === 'bulk'));
  });
});

test('a merge waits for a member that is down, without blocking writes', () =>
  withSimCluster({ slots: 2 }, async (sim, execute) => {
    await execute(KEYS.map((key) => ['SET', key, 'v']));
    const down = sim.machines[2]!;
    const slots = (): readonly NodeSlot[] => sim.groupIds().flatMap((groupId) => sim.replicasOf(groupId));
    const led = (): number => slots().filter((slot) => slot.isLeader).length;
    sim.stopMachine(down, 'kill');
    const pass = async (ms: number, onPoll = (): void => {}): Promise<void> => {
      const endMs = sim.scheduler.nowMs + ms;
      await sim.wait('time to pass', 2 * ms, () => {
        onPoll();
        return sim.scheduler.nowMs >= endMs;
      });
    };
    await pass(5000);
    assert.equal(led(), 2);
    const merged = setSlotCount(sim, 1);
    let held = 0;
    await pass(12_000, () => {
      held += slots().filter(({ splitMerge }) => splitMerge.blocksWrites).length;
    });
    assert.equal(held, 0, 'writes are not blocked');
    down.boot();
    await merged;
    const replies = await execute(KEYS.map((key) => ['GET', key]));
    assert.ok(replies.every(({ kind }) => kind === 'bulk'));
  }));

for (const [what, commands] of [
  ['a pipeline whose keys end up in different slots', KEYS.map((key) => ['SET', key, 'v'])],
  ['a command whose keys end up in different slots', [['SUNIONSTORE', ...KEYS]]],
] as const)
  test(`a split causes no client errors: ${what}`, () =>
    withSimCluster({ slots: 1 }, async (sim, execute) => {
      const { manager } = sim.placement.pm!;
      await sim.scheduler.settle(manager.operations.setSlots('default', 2), 1_000_000, 'a split');
      while (manager.state().tables[0]!.slots === 1) {
        const errors = (await execute(commands)).filter(({ kind }) => kind === 'error');
        assert.deepEqual(errors, []);
      }
    }));

test('SCAN works right after a merge, before PM has learned of it', () =>
  withSimCluster(
    { slots: 2, node: { ...FAULT_FREE_SCENARIO.node, reportIntervalMs: AHEAD_MS } },
    async (sim, execute) => {
      await execute(KEYS.map((key) => ['SET', key, 'v']));
      await sim.scheduler.settle(
        sim.placement.pm!.manager.operations.setSlots('default', 1),
        1_000_000,
        'a merge',
      );
      await sim.wait('the merge', 10_000, () => sim.counters.has('slots merge'));
      const [page] = await execute([['SCAN', '0']]);
      assert.equal(sim.placement.topology!.tables[0]!.slots, 2);
      assert.equal(page!.kind, 'array', JSON.stringify(page));
    },
  ));

function leaderOf(sim: SimCluster, groupId: number): NodeSlot {
  return sim.replicasOf(groupId).find((slot) => slot.isLeader)!;
}

for (const by of [undefined, 'range'] as const) {
  test(`KEYS, SCAN and DBSIZE are exact during splits and merges${by ? ' of a range-partitioned table' : ''}`, async () => {
    const { counters } = await runSimulation(
      { seed: 1, scenario: { ...FAULT_FREE_SCENARIO, by, slots: 1 } },
      async (sim) => {
        await sim.start();
        let shouldContinue = true;
        const clients = await startKeyCountClients(sim, {
          keys: 300,
          hasNoOtherKeys: true,
          client: { pipeline: 1, thinkUsMax: 5000 },
          shouldContinue: () => shouldContinue,
        });
        for (const client of clients) client.start();
        for (const slots of by === undefined ? [2, 5, 3, 4, 1] : [2, 1, 2, 1]) await setSlotCount(sim, slots);
        shouldContinue = false;
        await sim.wait('the counters to finish', 10_000, () => clients.every(({ ended }) => ended));
        return 0;
      },
    );
    for (const command of ['KEYS', 'SCAN', 'DBSIZE'])
      assert.ok(counters.get(`${command} of keys that stay`)! > 20, `${command} ran too rarely`);
  });
}
