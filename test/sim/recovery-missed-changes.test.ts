/** Tests unsafe recovery of a slot whose live replicas have missed a replica move or a split, or were quarantined during one. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { desiredNodeIds } from '../../src/cluster/group-members.js';
import { replicationRisks } from '../../src/pm/health/risks.js';
import { type ScriptedFailover, withScriptedFailover } from './scripted-failover.js';

const WAIT_MS_MAX = 30_000;
const KEYS = [...'abcdefghijklmnopqrstuvwxyz'];
/** The simulator fails on any other reason for a quarantine. */
const EXPECTED_FAULT = 'cannot merge Raft group into this replica';

const tableOf = ({ sim }: ScriptedFailover) =>
  sim.placement.topology!.tables.find(({ name }) => name === 'default')!;

const nameOf = ({ sim }: ScriptedFailover, id: number) =>
  sim.placement.topology!.nodes.find(({ nodeId }) => nodeId === id)!.name;

function move(cluster: ScriptedFailover, from: number, to: number) {
  const { placement, scheduler } = cluster.sim;
  const started = placement.pm!.manager.operations.move(
    'default',
    0,
    nameOf(cluster, from),
    nameOf(cluster, to),
  );
  return scheduler.settle(started, WAIT_MS_MAX * 1000, 'the move');
}

function recover({ sim }: ScriptedFailover, slot: number) {
  sim.isHistoryRewritten = true;
  const recovery = sim.placement.pm!.manager.slotRecovery.recover('default', slot, false);
  return sim.scheduler.settle(recovery, WAIT_MS_MAX * 1000, 'the recovery');
}

/** Stops one replica's machine, and then moves the other two replicas to the first two spare machines. */
async function missTwoMoves(cluster: ScriptedFailover) {
  const { sim } = cluster;
  await cluster.settle();
  const hostIds = desiredNodeIds(tableOf(cluster).groups[0]!);
  const [survivor, ...oldMembers] = sim.machines.filter(({ nodeId }) => hostIds.includes(nodeId));
  const spares = sim.machines.filter(({ nodeId }) => !hostIds.includes(nodeId));
  await cluster.connect().run('SET key old');
  await cluster.pass(500);
  sim.stopMachine(survivor!, 'kill');
  await cluster.pass(1000);
  for (const [at, { nodeId }] of oldMembers.entries()) {
    await move(cluster, nodeId, spares[at]!.nodeId);
    await cluster.pass(10_000);
  }
  return { survivor, oldMembers, spares };
}

for (const areOldMembersDown of [false, true])
  test(`a recovery abandons the members that the survivor never saw while the old ones are ${areOldMembersDown ? 'down' : 'up'}`, () =>
    withScriptedFailover({ machines: 5, replicas: 3 }, async (cluster) => {
      const { sim } = cluster;
      const manager = () => sim.placement.pm!.manager;
      const { survivor, oldMembers, spares } = await missTwoMoves(cluster);
      const failed = areOldMembersDown ? [...oldMembers, ...spares] : spares;
      for (const machine of failed) sim.stopMachine(machine, 'kill');
      sim.placement.crash();
      sim.placement.start();
      survivor!.boot();
      await cluster.pass(20_000);
      const [risk] = replicationRisks(manager().state(), manager().nodeRegistry);
      for (const { nodeId } of failed)
        assert.ok(risk!.text.includes(`${nameOf(cluster, nodeId)} (${nodeId}) is down`), risk!.text);

      assert.match((await recover(cluster, 0)).text, /any number of acknowledged writes may be lost/);
      await cluster.pass(10_000);
      assert.deepEqual(await cluster.connect(survivor!.number).run('GET key', 'SET key new'), ['old', 'OK']);
      for (const machine of failed) machine.boot();
      await cluster.pass(20_000);
      assert.equal(cluster.leaders.length, 1);
      assert.deepEqual(await cluster.connect(survivor!.number).run('GET key'), ['new']);
    }));

test('a recovery abandons a voter that the survivor never saw and that was being moved away', () =>
  withScriptedFailover({ machines: 6, replicas: 3 }, async (cluster) => {
    const { sim } = cluster;
    const { survivor, oldMembers, spares } = await missTwoMoves(cluster);
    const [leaving, , arriving] = spares;
    const desired = () => desiredNodeIds(tableOf(cluster).groups[0]!);
    for (const slot of cluster.leaders) slot.transferLeadershipTo(leaving!.nodeId);
    await cluster.pass(WAIT_MS_MAX);
    await move(cluster, leaving!.nodeId, arriving!.nodeId);
    await sim.wait('the third move', WAIT_MS_MAX, () => desired().includes(arriving!.nodeId));

    for (const machine of [...oldMembers, ...spares]) sim.stopMachine(machine, 'kill');
    sim.placement.crash();
    sim.placement.start();
    survivor!.boot();
    await cluster.pass(20_000);
    await recover(cluster, 0);
    await cluster.pass(10_000);
    const client = cluster.connect(survivor!.number);
    assert.deepEqual(await client.run('SET key new'), ['OK']);

    // Without PM, the returning nodes do not learn of the recovery, and elect a leader of their own.
    sim.placement.crash();
    for (const machine of spares) machine.boot();
    await cluster.pass(10_000);
    sim.placement.start();
    await cluster.pass(20_000);
    assert.deepEqual(await client.run('GET key'), ['new']);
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
      replicas.quarantine(replicas.get(groupId)!, EXPECTED_FAULT);
      sim.stopMachine(failed!, 'kill');
      await cluster.pass(10_000);

      await recover(cluster, 0);
      await sim.wait('two leaders', 2 * WAIT_MS_MAX, () => cluster.leaders.length === 2);
      assert.deepEqual(await cluster.connect().run(...KEYS.map((key) => `GET ${key}`)), KEYS);
    }));

for (const replicas of [2, 3])
  for (const isRestarted of [false, true])
    test(`the new slot of a split is recovered if one of ${replicas} voters is quarantined before its first election${isRestarted ? ' and restarts' : ''}`, () =>
      withScriptedFailover({ machines: replicas, replicas, by: 'range' }, async (cluster) => {
        const { sim } = cluster;
        const { scheduler } = sim;
        const [survivor, corrupt, failed] = sim.machines;
        await cluster.connect().run(...KEYS.map((key) => `SET ${key} ${key}`));
        await cluster.lead(1);
        const split = sim.placement.pm!.manager.operations.splitSlot('default', 0, { key: 'm' });
        split.catch((reason) => scheduler.fail(reason));
        const isApplied = () =>
          [survivor!, corrupt!].every(({ node }) => [...node!.replicas.all].length === 2);
        assert.ok(await scheduler.runUntil(scheduler.nowUs + WAIT_MS_MAX * 1000, isApplied));
        const host = corrupt!.node!.replicas;
        for (const replica of [...host.all]) host.quarantine(replica, EXPECTED_FAULT);
        if (failed !== undefined) sim.stopMachine(failed, 'kill');
        await cluster.pass(10_000);
        if (isRestarted) {
          sim.stopMachine(corrupt!, 'kill');
          corrupt!.boot();
          await cluster.pass(10_000);
        }

        for (const slot of [0, 1]) {
          await recover(cluster, slot);
          await cluster.pass(10_000);
        }
        assert.deepEqual(await cluster.connect().run(...KEYS.map((key) => `GET ${key}`)), KEYS);
      }));

test('the new slot of a split is recovered if one voter is quarantined and another is lost and replaced', () =>
  withScriptedFailover({ machines: 4, replicas: 3, by: 'range' }, async (cluster) => {
    const { sim } = cluster;
    const { scheduler } = sim;
    await cluster.settle();
    const hostIds = desiredNodeIds(tableOf(cluster).groups[0]!);
    const [survivor, corrupt, failed] = sim.machines.filter(({ nodeId }) => hostIds.includes(nodeId));
    const client = cluster.connect(survivor!.number);
    await client.run(...KEYS.map((key) => `SET ${key} ${key}`));
    await cluster.lead(survivor!.number);
    const { operations } = sim.placement.pm!.manager;
    await scheduler.settle(operations.splitSlot('default', 0, { key: 'm' }), WAIT_MS_MAX * 1000, 'PM');
    const newId = tableOf(cluster).cuts![0]!.sisterId;
    const isApplied = () =>
      [survivor!, corrupt!].every(({ node }) => node!.replicas.get(newId) !== undefined);
    assert.ok(await scheduler.runUntil(scheduler.nowUs + WAIT_MS_MAX * 1000, isApplied));
    const { replicas } = corrupt!.node!;
    replicas.quarantine(replicas.get(newId)!, EXPECTED_FAULT);
    sim.stopMachine(failed!, 'kill');
    await cluster.pass(10_000);
    assert.equal(tableOf(cluster).slots, 1, 'the split waits for the node to return');

    await scheduler.settle(operations.drain(nameOf(cluster, failed!.nodeId)), WAIT_MS_MAX * 1000, 'PM');
    await sim.wait('the new slot', WAIT_MS_MAX, () => tableOf(cluster).slots === 2);
    await recover(cluster, 1);
    await cluster.pass(10_000);
    assert.deepEqual(await client.run(...KEYS.map((key) => `GET ${key}`)), KEYS);
  }));

for (const stage of ['planned', 'applied'])
  test(`the new slot keeps its writes when abandoned nodes return that had ${stage} the same split`, () =>
    withScriptedFailover({ machines: 3, replicas: 3, by: 'range' }, async (cluster) => {
      const { sim } = cluster;
      const { scheduler, network } = sim;
      const [survivor, ...failed] = sim.machines;
      const split = (key: string) =>
        scheduler.settle(
          sim.placement.pm!.manager.operations.splitSlot('default', 0, { key }),
          WAIT_MS_MAX * 1000,
          'PM',
        );
      await cluster.connect().run('SET a old', 'SET z old');
      await cluster.lead(2);
      for (const { nodeId } of failed) network.partition(nodeId, survivor!.nodeId);
      await split('m');
      const newId = tableOf(cluster).cuts![0]!.sisterId;
      const hasReachedStage = () =>
        failed.every(({ node }) =>
          stage === 'applied'
            ? node!.replicas.get(newId)
            : node!.publishedTopology().topology.tables[0]!.cuts,
        );
      assert.ok(await scheduler.runUntil(scheduler.nowUs + WAIT_MS_MAX * 1000, hasReachedStage));
      for (const machine of failed) sim.stopMachine(machine, 'kill');
      for (const { nodeId } of failed) network.heal(nodeId, survivor!.nodeId);
      await cluster.pass(15_000);
      await recover(cluster, 0);
      await cluster.pass(10_000);
      assert.deepEqual(await cluster.connect().run('SET a new', 'SET z new'), ['OK', 'OK']);

      sim.placement.crash();
      for (const machine of failed) machine.boot();
      await cluster.pass(3000);
      sim.placement.start();
      await cluster.pass(WAIT_MS_MAX);
      for (const { number } of sim.machines)
        assert.deepEqual(await cluster.connect(number).run('GET a', 'GET z'), ['new', 'new']);

      await split('f');
      await sim.wait('the second split', WAIT_MS_MAX, () => tableOf(cluster).slots === 3);
      assert.equal(tableOf(cluster).groups[2]!.recovery, undefined, 'a later split inherits no fence');
    }));

test('the preview asks to stop a node that has applied a split that the survivor missed, and that keeps the slots intact', () =>
  withScriptedFailover({ machines: 3, replicas: 3, by: 'range' }, async (cluster) => {
    const { sim } = cluster;
    const { scheduler, network } = sim;
    const [survivor, corrupt, failed] = sim.machines;
    const settle = <T>(promise: Promise<T>) => scheduler.settle(promise, WAIT_MS_MAX * 1000, 'PM');
    const preview = async () =>
      (await settle(sim.placement.pm!.manager.slotRecovery.recover('default', 0, true))).text;
    await cluster.connect().run('SET a old', 'SET z old');
    await cluster.lead(2);
    for (const { nodeId } of [corrupt!, failed!]) network.partition(nodeId, survivor!.nodeId);
    await settle(sim.placement.pm!.manager.operations.splitSlot('default', 0, { key: 'm' }));
    const { groupId } = tableOf(cluster).cuts![0]!;
    const isPlanned = () =>
      sim.machines.every(({ node }) => node!.publishedTopology().topology.tables[0]!.cuts);
    assert.ok(await scheduler.runUntil(scheduler.nowUs + WAIT_MS_MAX * 1000, isPlanned));
    sim.placement.crash();
    await cluster.pass(5000);
    sim.stopMachine(failed!, 'kill');
    const { replicas } = corrupt!.node!;
    replicas.quarantine(replicas.get(groupId)!, EXPECTED_FAULT);
    for (const { nodeId } of [corrupt!, failed!]) network.heal(nodeId, survivor!.nodeId);
    await cluster.pass(2000);
    sim.placement.start();
    await cluster.pass(15_000);
    assert.ok((await preview()).includes(`(${nameOf(cluster, corrupt!.nodeId)}) has applied a split`));

    sim.stopMachine(corrupt!, 'kill');
    await cluster.pass(15_000);
    assert.doesNotMatch(await preview(), /has applied a split/);
    await recover(cluster, 0);
    await cluster.pass(10_000);
    assert.deepEqual(await cluster.connect().run('SET z new'), ['OK']);
    corrupt!.boot();
    await cluster.pass(WAIT_MS_MAX);
    for (const { nodeId } of [corrupt!, survivor!]) {
      for (const slot of cluster.leaders) slot.transferLeadershipTo(nodeId);
      await cluster.pass(2000);
      assert.deepEqual(await cluster.connect().run('GET a', 'GET z', 'DBSIZE'), ['old', 'new', 2]);
    }
  }));
