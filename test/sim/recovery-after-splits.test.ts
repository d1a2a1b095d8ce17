/** Tests recovery from the loss of two machines out of three, when the metadata lags behind splits and merges. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { splittingOrMergingGroups } from '../../src/cluster/changing-groups.js';
import { desiredNodeIds } from '../../src/cluster/group-members.js';
import { listReplicaRanges } from '../../src/node/splits/replica-ranges.js';
import { withNewManagerTable } from '../../src/pm/initial-metadata.js';
import { isRecoverable } from '../../src/pm/replicas/quorum.js';
import { describeRangeMismatches, withReplicaLayout } from '../../src/pm/slots/recovered-layout.js';
import { asyncTable, type ScriptedFailover, withScriptedFailover } from './scripted-failover.js';

const WAIT_MS_MAX = 30_000;
const KEYS = [...'abcdefghijklmnopqrstuvwxyz'];
const THREE = { machines: 3, replicas: 3 } as const;
/** Exceeds the time that a split or merge takes in the simulator. */
const CHANGE_MS = 3000;

type Step = readonly ['split', slot: number, key: string] | readonly ['merge', slot: number];

function tableOf({ sim }: ScriptedFailover) {
  return sim.placement.topology!.tables.find(({ name }) => name === 'default')!;
}

function begin(cluster: ScriptedFailover, step: Step): void {
  const { placement, scheduler } = cluster.sim;
  const { operations } = placement.pm!.manager;
  const point = step[0] === 'split' && tableOf(cluster).by === 'range' ? { key: step[2] } : {};
  const started =
    step[0] === 'split'
      ? operations.splitSlot('default', step[1], point)
      : operations.mergeSlot('default', step[1]);
  started.catch((reason) => scheduler.fail(reason));
}

async function writeKeys(cluster: ScriptedFailover): Promise<void> {
  const { sim } = cluster;
  const isReplicated = () => sim.groupIds().every((groupId) => sim.replicasOf(groupId).length === 3);
  await sim.wait('three replicas', WAIT_MS_MAX, isReplicated);
  await cluster.settle();
  await cluster.connect().run(...KEYS.map((key) => `SET ${key} ${key}`));
  await cluster.lead(2);
  // Every node reports to the new PM leader, and the pipeline's transaction records are deleted.
  await cluster.pass(CHANGE_MS);
}

function loseOtherMachines({ sim }: ScriptedFailover): void {
  for (const machine of sim.machines.slice(1)) sim.stopMachine(machine, 'kill');
}

/** Cuts the first machine off from PM until it has a recovered topology. */
function endSurvivorSession({ sim }: ScriptedFailover): void {
  const survivor = sim.machines[0]!;
  const epoch = () => survivor.node?.publishedTopology().epoch ?? 0;
  const lastEpoch = epoch();
  const isPartitioned = sim.placement.isPartitioned.bind(sim.placement);
  sim.placement.isPartitioned = (nodeId, pm) =>
    (nodeId === survivor.nodeId && epoch() <= lastEpoch) || isPartitioned(nodeId, pm);
}

/** Does what `talus pm recover --in-nodes` does. */
async function recoverPm({ sim }: ScriptedFailover): Promise<void> {
  const survivor = sim.machines[0]!;
  await sim.wait(
    'PM to step down',
    WAIT_MS_MAX,
    () => survivor.node !== undefined && sim.placement.pm === undefined,
  );
  const node = survivor.node!;
  const listed = sim.scheduler.settle(listReplicaRanges(node), WAIT_MS_MAX * 1000, 'the ranges');
  const ranges = new Map([[node.nodeId, await listed]]);
  const topology = withReplicaLayout(node.publishedTopology().topology, ranges);
  assert.deepEqual(describeRangeMismatches(topology, ranges), []);
  const begun = node.registration.initializeManager(withNewManagerTable(topology, node.nodeId));
  await sim.scheduler.settle(begun, WAIT_MS_MAX * 1000, 'the new PM');
}

/** Does what `talus slot recover` does until no slot needs it, and then checks the table. */
async function recoverSlotsAndCheck(cluster: ScriptedFailover): Promise<void> {
  const { sim } = cluster;
  await sim.wait('PM', WAIT_MS_MAX, () => sim.placement.pm?.manager.isAwaitingReports === false);
  const { slotRecovery, nodeRegistry } = sim.placement.pm!.manager;
  const isAloneAlive = () => sim.machines.filter(({ nodeId }) => nodeRegistry.isAlive(nodeId)).length === 1;
  await sim.wait('PM to notice the loss', WAIT_MS_MAX, isAloneAlive);
  for (;;) {
    await cluster.pass(CHANGE_MS);
    const slot = tableOf(cluster).groups.findIndex((group) => isRecoverable(group, nodeRegistry));
    if (slot < 0) break;
    await sim.scheduler.settle(slotRecovery.recover('default', slot, false), WAIT_MS_MAX * 1000, 'recovery');
  }
  for (const { recovery } of tableOf(cluster).groups)
    assert.ok((recovery?.givenUp.length ?? 0) < sim.machines.length, 'only real members are abandoned');
  const isStable = () => splittingOrMergingGroups(tableOf(cluster)).size === 0;
  await sim.wait('the pending splits and merges', WAIT_MS_MAX, isStable);
  await cluster.pass(CHANGE_MS);
  const client = cluster.connect();
  assert.deepEqual(await client.run(`MGET ${KEYS.join(' ')}`, 'DBSIZE'), [KEYS, KEYS.length]);
  assert.deepEqual(await client.run(...KEYS.map((key) => `DEL ${key}`), 'DBSIZE'), [...KEYS.map(() => 1), 0]);
  const node = sim.machines[0]!.node!;
  const groupIds = [...node.replicas.all]
    .filter(({ descriptor }) => descriptor.tableId === tableOf(cluster).tableId)
    .map(({ descriptor }) => descriptor.groupId);
  assert.deepEqual(new Set(groupIds), new Set(tableOf(cluster).groups.map(({ groupId }) => groupId)));
}

const HISTORIES: Readonly<Record<string, readonly Step[]>> = {
  'a split': [['split', 0, 'm']],
  'splits of both halves': [
    ['split', 0, 'm'],
    ['split', 1, 't'],
    ['split', 0, 'f'],
  ],
  'a split that a merge has undone': [
    ['split', 0, 'm'],
    ['merge', 0],
  ],
  'a merge into the slot on the right': [
    ['split', 0, 'm'],
    ['split', 0, 'f'],
    ['merge', 2],
  ],
};

for (const by of [undefined, 'range'] as const)
  for (const [name, steps] of Object.entries(HISTORIES))
    for (const knownSteps of new Set([0, steps.length - 1]))
      test(`${by ?? 'hash'} table: PM is recovered from a node that knows ${knownSteps} steps of ${name}`, () =>
        withScriptedFailover({ ...THREE, by, isCarried: true }, async (cluster) => {
          await writeKeys(cluster);
          for (const [at, step] of steps.entries()) {
            if (at === knownSteps) endSurvivorSession(cluster);
            // A node without a session would not perform the step.
            for (const slot of cluster.leaders) slot.transferLeadershipTo(cluster.nodeId(2));
            await cluster.pass(CHANGE_MS);
            begin(cluster, step);
            await cluster.pass(CHANGE_MS);
          }
          loseOtherMachines(cluster);
          await recoverPm(cluster);
          await recoverSlotsAndCheck(cluster);
          const splits = steps.filter(([kind]) => kind === 'split').length;
          assert.equal(tableOf(cluster).slots, 1 + splits - (steps.length - splits));
        }));

test('PM is recovered only once the survivor has applied its queued splits', () =>
  withScriptedFailover({ ...THREE, isCarried: true }, async (cluster) => {
    await writeKeys(cluster);
    endSurvivorSession(cluster);
    const node = cluster.sim.machines[0]!.node!;
    let release = () => {};
    void node.replicas.enqueueWork(() => new Promise((resolve) => (release = resolve)));
    for (const key of ['m', 'f']) {
      for (const slot of cluster.leaders) slot.transferLeadershipTo(cluster.nodeId(2));
      await cluster.pass(CHANGE_MS);
      begin(cluster, ['split', 0, key]);
      await cluster.pass(CHANGE_MS);
    }
    loseOtherMachines(cluster);
    await assert.rejects(recoverPm(cluster), /still applying splits/);
    release();
    await cluster.pass(CHANGE_MS);
    await recoverPm(cluster);
    await recoverSlotsAndCheck(cluster);
    assert.equal(tableOf(cluster).slots, 3);
  }));

test('a split that the leader of an async slot has applied, but cannot commit, is recovered as pending', () =>
  withScriptedFailover({ ...THREE, asyncTable: asyncTable(1) }, async (cluster) => {
    const { machines, placement, scheduler } = cluster.sim;
    await cluster.lead(1);
    const node = machines[0]!.node!;
    const outdated = node.publishedTopology().topology;
    const at = outdated.tables.findIndex(({ mode }) => mode === 'async');
    const { name, groups } = outdated.tables[at]!;
    const { splitMerge } = node.replicas.get(groups[0]!.groupId)!;
    placement.pm!.manager.operations.splitSlot(name, 0, {}).catch((reason) => scheduler.fail(reason));
    await scheduler.runUntil(scheduler.nowUs + CHANGE_MS * 1000, () => splitMerge.isPaused);
    loseOtherMachines(cluster);
    await cluster.pass(CHANGE_MS);
    assert.ok(splitMerge.blocksReads);
    const listed = await scheduler.settle(listReplicaRanges(node), WAIT_MS_MAX * 1000, 'the ranges');
    const recovered = withReplicaLayout(outdated, new Map([[node.nodeId, listed]]));
    assert.equal(recovered.tables[at]!.cuts?.length, 1);
    assert.deepEqual(recovered.tables[at]!.cuts, placement.topology!.tables[at]!.cuts);
  }));

for (const step of [
  ['split', 0, 'm'],
  ['merge', 0],
] as const)
  for (const isPmLost of [false, true])
    test(`${isPmLost ? 'PM and the ' : ''}slots are recovered after each log entry of a ${step[0]}`, async () => {
      let isFinished = false;
      for (let changes = 1; !isFinished; changes++)
        await withScriptedFailover({ ...THREE, slots: 2, isCarried: isPmLost }, async (cluster) => {
          const { sim } = cluster;
          const survivor = sim.machines[0]!;
          await writeKeys(cluster);
          if (isPmLost) endSurvivorSession(cluster);
          const { tableId } = tableOf(cluster);
          const progress = () =>
            [...survivor.node!.replicas.all]
              .filter(({ descriptor }) => descriptor.tableId === tableId)
              .map(({ status }) => [status.lastIndex, status.appliedIndex])
              .join();
          begin(cluster, step);
          for (let change = 0; change < changes && !isFinished; change++) {
            const before = progress();
            const deadlineUs = sim.scheduler.nowUs + CHANGE_MS * 1000;
            isFinished = !(await sim.scheduler.runUntil(deadlineUs, () => progress() !== before));
          }
          loseOtherMachines(cluster);
          if (isPmLost) {
            // After a restart, entries that were applied since the last checkpoint are unapplied again.
            await cluster.pass(CHANGE_MS);
            sim.stopMachine(survivor, 'kill');
            survivor.boot();
            await recoverPm(cluster);
          }
          await recoverSlotsAndCheck(cluster);
          assert.equal(tableOf(cluster).slots, step[0] === 'split' ? 3 : 1);
        });
    });

for (const missesSplit of [true, false])
  test(`a recovery ${missesSplit ? 'warns' : 'does not warn'} if the restarted survivor ${missesSplit ? 'missed' : 'applied'} a split`, () =>
    withScriptedFailover({ slots: 1, ...THREE }, async (cluster) => {
      const { sim } = cluster;
      const survivor = sim.machines[0]!;
      await writeKeys(cluster);
      if (missesSplit) sim.stopMachine(survivor, 'kill');
      begin(cluster, ['split', 0, 'm']);
      await sim.wait('the split', WAIT_MS_MAX, () => tableOf(cluster).slots === 2);
      await cluster.pass(CHANGE_MS);
      loseOtherMachines(cluster);
      if (!missesSplit) sim.stopMachine(survivor, 'kill');
      survivor.boot();
      await cluster.pass(CHANGE_MS);
      // Only at this start does the stored topology show the split.
      sim.stopMachine(survivor, 'kill');
      survivor.boot();
      await cluster.pass(CHANGE_MS);
      const preview = sim.placement.pm!.manager.slotRecovery.recover('default', 0, true);
      const { text } = await sim.scheduler.settle(preview, WAIT_MS_MAX * 1000, 'the preview');
      assert.equal(text.includes('has not applied a split'), missesSplit, text);
    }));

for (const isSourceDown of [false, true])
  test(`a pending merge keeps its ${isSourceDown ? 'unreachable' : 'healthy'} source if the target is recovered from a replica that missed the split`, () =>
    withScriptedFailover({ machines: 6, replicas: 3, by: 'range' }, async (cluster) => {
      const { sim } = cluster;
      const manager = () => sim.placement.pm!.manager;
      const settle = <T>(work: Promise<T>) => sim.scheduler.settle(work, WAIT_MS_MAX * 1000, 'PM');
      const machineOf = (id: number) => sim.machines.find(({ nodeId }) => nodeId === id)!;
      const nameOf = (id: number) => sim.placement.topology!.nodes.find(({ nodeId }) => nodeId === id)!.name;
      const isReplicated = () => sim.replicasOf(tableOf(cluster).groups[0]!.groupId).length === 3;
      await sim.wait('three replicas', WAIT_MS_MAX, isReplicated);
      await cluster.settle();
      const hosts = desiredNodeIds(tableOf(cluster).groups[0]!).toSorted((a, b) => a - b);
      const spares = sim.machines.filter(({ nodeId }) => !hosts.includes(nodeId));
      const [survivor, ...lost] = hosts.map(machineOf);
      sim.stopMachine(survivor!, 'kill');
      begin(cluster, ['split', 0, 'm']);
      await sim.wait('the split', WAIT_MS_MAX, () => tableOf(cluster).slots === 2);
      for (const [at, { nodeId }] of spares.entries()) {
        await settle(manager().operations.move('default', 1, nameOf(hosts[at]!), nameOf(nodeId)));
        await cluster.pass(3 * CHANGE_MS);
      }
      begin(cluster, ['merge', 0]);
      await cluster.pass(CHANGE_MS);
      for (const machine of lost) sim.stopMachine(machine, 'kill');
      survivor!.boot();
      await cluster.pass(4 * CHANGE_MS);
      assert.deepEqual(await cluster.connect().run('SET z acknowledged'), ['OK']);
      if (isSourceDown) {
        for (const machine of spares) sim.stopMachine(machine, 'kill');
        sim.placement.crash();
        sim.placement.start();
        await cluster.pass(5 * CHANGE_MS);
      }

      sim.isHistoryRewritten = true;
      assert.match(
        (await settle(manager().slotRecovery.recover('default', 0, false))).text,
        /has not applied a split/,
      );
      await cluster.pass(4 * CHANGE_MS);
      if (isSourceDown) for (const machine of spares) machine.boot();
      await sim.wait('the merge to end', WAIT_MS_MAX, () => tableOf(cluster).merges === undefined);
      await cluster.pass(CHANGE_MS);
      // A SCAN tells the node the survivor's range, which must not change where it sends the source's keys.
      await cluster.connect().run('SCAN 0');
      assert.deepEqual(await cluster.connect().run('GET z'), ['acknowledged']);
    }));
