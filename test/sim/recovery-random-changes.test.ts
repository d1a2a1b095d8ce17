/**
 * Tests unsafe recovery from a survivor that has missed random membership changes. Every other machine fails at a random
 * point of the last change, and returns after the recovery. None of their replicas may affect the recovered slot.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { desiredNodeIds } from '../../src/cluster/group-members.js';
import { PmError } from '../../src/pm/errors.js';
import { type Random, seededRandom } from '../../src/runtime/random.js';
import { pick } from './scenario.js';
import { type ScriptedFailover, withScriptedFailover } from './scripted-failover.js';

const SEEDS = 30;
const WAIT_US_MAX = 30_000_000;
const CHANGES_MAX = 14;

const groupOf = ({ sim }: ScriptedFailover) =>
  sim.placement.topology!.tables.find(({ name }) => name === 'default')!.groups[0]!;

/** Moves a replica or changes the replica count. Returns false if PM refuses. */
async function changeMembers(
  cluster: ScriptedFailover,
  survivorId: number,
  random: Random,
): Promise<boolean> {
  const { placement, scheduler } = cluster.sim;
  const { manager } = placement.pm!;
  const { nodes } = placement.topology!;
  const desired = desiredNodeIds(groupOf(cluster));
  const sources = nodes.filter(({ nodeId }) => nodeId !== survivorId && desired.includes(nodeId));
  const targets = nodes.filter(({ nodeId }) => !desired.includes(nodeId));
  const change: Promise<unknown> =
    random.below(2) === 0
      ? manager.setReplicas('default', desired.length === 3 ? 5 : 3)
      : manager.operations.move('default', 0, pick(random, sources).name, pick(random, targets).name);
  try {
    await scheduler.settle(change, WAIT_US_MAX, 'the change');
    return true;
  } catch (reason) {
    if (reason instanceof PmError) return false;
    throw reason;
  }
}

const outcomes: boolean[] = [];

for (let seed = 1; seed <= SEEDS; seed++)
  test(`writes after a recovery survive the return of members that the survivor never saw, seed ${seed}`, () =>
    withScriptedFailover({ machines: 6, replicas: 3 }, async (cluster) => {
      const { sim } = cluster;
      const random = seededRandom(seed);
      await cluster.settle();
      const survivor = sim.machines.find(({ nodeId }) => nodeId === desiredNodeIds(groupOf(cluster))[0])!;
      const others = sim.machines.filter((machine) => machine !== survivor);
      await cluster.connect().run('SET key old');
      await cluster.pass(500);
      // PM removes a replica that is down first, but cannot tell that one hears nothing from its peers.
      const isDown = random.below(4) === 0;
      if (isDown) sim.stopMachine(survivor, 'kill');
      else for (const { nodeId } of others) sim.network.partition(nodeId, survivor.nodeId);
      for (let changes = 1 + random.below(CHANGES_MAX); changes > 0; changes--) {
        await cluster.pass(4000);
        outcomes.push(await changeMembers(cluster, survivor.nodeId, random));
      }
      await cluster.pass(random.below(2 ** random.below(8)));

      for (const machine of others) sim.stopMachine(machine, 'kill');
      sim.placement.crash();
      sim.placement.start();
      if (isDown) survivor.boot();
      for (const { nodeId } of others) sim.network.heal(nodeId, survivor.nodeId);
      await cluster.pass(20_000);
      sim.isHistoryRewritten = true;
      const recovery = sim.placement.pm!.manager.slotRecovery.recover('default', 0, false);
      await sim.scheduler.settle(recovery, WAIT_US_MAX, 'the recovery');
      await cluster.pass(5000);
      assert.deepEqual(await cluster.connect(survivor.number).run('GET key', 'SET key new'), ['old', 'OK']);

      // Without PM, the returning nodes do not learn of the recovery, and elect a leader of their own. Each gets a turn.
      sim.placement.crash();
      for (const machine of others) machine.boot();
      await cluster.pass(3000);
      for (const { nodeId } of others) {
        for (const slot of cluster.leaders) slot.transferLeadershipTo(nodeId);
        await cluster.pass(500);
      }
      sim.placement.start();
      await cluster.pass(20_000);
      assert.equal(cluster.leaders.length, 1);
      for (const { number } of sim.machines)
        assert.deepEqual(await cluster.connect(number).run('GET key'), ['new']);
      const desired = desiredNodeIds(groupOf(cluster));
      const hosts = sim.replicasOf(groupOf(cluster).groupId).length;
      assert.equal(hosts, desired.length, 'the replicas from before the recovery are deleted');
    }));

test('PM accepted most of the changes', () => {
  const accepted = outcomes.filter(Boolean).length;
  assert.ok(accepted * 2 > outcomes.length, `${accepted} of ${outcomes.length}`);
});
