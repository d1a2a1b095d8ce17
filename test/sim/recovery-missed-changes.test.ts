/** Tests unsafe recovery of a slot whose live replicas have missed a replica move or a split. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { desiredNodeIds } from '../../src/cluster/group-members.js';
import { replicationRisks } from '../../src/pm/health/risks.js';
import { type ScriptedFailover, withScriptedFailover } from './scripted-failover.js';

const WAIT_MS_MAX = 30_000;
const KEYS = [...'abcdefghijklmnopqrstuvwxyz'];

const tableOf = ({ sim }: ScriptedFailover) =>
  sim.placement.topology!.tables.find(({ name }) => name === 'default')!;

function recover({ sim }: ScriptedFailover, slot: number) {
  sim.isHistoryRewritten = true;
  const recovery = sim.placement.pm!.manager.slotRecovery.recover('default', slot, false);
  return sim.scheduler.settle(recovery, WAIT_MS_MAX * 1000, 'the recovery');
}

for (const areOldMembersDown of [false, true])
  test(`a recovery abandons the members that the survivor never saw while the old ones are ${areOldMembersDown ? 'down' : 'up'}`, () =>
    withScriptedFailover({ machines: 5, replicas: 3 }, async (cluster) => {
      const { sim } = cluster;
      const manager = () => sim.placement.pm!.manager;
      const nameOf = (id: number) => sim.placement.topology!.nodes.find(({ nodeId }) => nodeId === id)!.name;
      await cluster.settle();
      const hostIds = desiredNodeIds(tableOf(cluster).groups[0]!);
      const [survivor, ...oldMembers] = sim.machines.filter(({ nodeId }) => hostIds.includes(nodeId));
      const newMembers = sim.machines.filter(({ nodeId }) => !hostIds.includes(nodeId));
      await cluster.connect().run('SET key old');
      await cluster.pass(500);
      sim.stopMachine(survivor!, 'kill');
      await cluster.pass(1000);
      for (const [at, { nodeId }] of oldMembers.entries()) {
        const move = manager().operations.move('default', 0, nameOf(nodeId), nameOf(newMembers[at]!.nodeId));
        await sim.scheduler.settle(move, WAIT_MS_MAX * 1000, 'the move');
        await cluster.pass(10_000);
      }

      const failed = areOldMembersDown ? [...oldMembers, ...newMembers] : newMembers;
      for (const machine of failed) sim.stopMachine(machine, 'kill');
      sim.placement.crash();
      sim.placement.start();
      survivor!.boot();
      await cluster.pass(20_000);
      const [risk] = replicationRisks(manager().state(), manager().nodeRegistry);
      for (const { nodeId } of failed)
        assert.ok(risk!.text.includes(`${nameOf(nodeId)} (${nodeId}) is down`), risk!.text);

      assert.match((await recover(cluster, 0)).text, /any number of acknowledged writes may be lost/);
      await cluster.pass(10_000);
      assert.deepEqual(await cluster.connect(survivor!.number).run('GET key', 'SET key new'), ['old', 'OK']);
      for (const machine of failed) machine.boot();
      await cluster.pass(20_000);
      assert.equal(cluster.leaders.length, 1);
      assert.deepEqual(await cluster.connect(survivor!.number).run('GET key'), ['new']);
    }));

for (const changes of [1, 2])
  test(`both slots are available after a recovery at step ${changes} of a split that a quarantined voter missed`, () =>
    withScriptedFailover({ machines: 3, replicas: 3, by: 'range' }, async (cluster) => {
      const { sim } = cluster;
      const { scheduler } = sim;
      const [survivor, corrupt, failed] = sim.machines;
      await cluster.connect().run(...KEYS.map((key) => `SET ${key} ${key}`));
      await cluster.lead(1);
      const { groupId } = tableOf(cluster).groups[0]!;
      const progress = () =>
        [...survivor!.node!.replicas.all].map(({ status }) => [status.lastIndex, status.appliedIndex]).join();
      const split = sim.placement.pm!.manager.operations.splitSlot('default', 0, { key: 'm' });
      split.catch((reason) => scheduler.fail(reason));
      for (let change = 0; change < changes; change++) {
        const before = progress();
        assert.ok(
          await scheduler.runUntil(scheduler.nowUs + WAIT_MS_MAX * 1000, () => progress() !== before),
        );
      }
      const { replicas } = corrupt!.node!;
      // The simulator tolerates quarantines only with this reason.
      replicas.quarantine(replicas.get(groupId)!, 'cannot merge Raft group into this replica');
      sim.stopMachine(failed!, 'kill');
      await cluster.pass(10_000);

      await recover(cluster, 0);
      await sim.wait('two leaders', 2 * WAIT_MS_MAX, () => cluster.leaders.length === 2);
      assert.deepEqual(await cluster.connect().run(...KEYS.map((key) => `GET ${key}`)), KEYS);
    }));
