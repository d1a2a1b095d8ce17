/**
 * Scripted tests of the built-in PM, for situations that random runs (`npm run sim -- --carried`) do not
 * reach.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { userTables } from '../../src/cluster/manager-table.js';
import { withNewManagerTable } from '../../src/pm/initial-metadata.js';
import { isRunning } from '../../src/pm/operations/operation.js';
import { metadataGroup, startBuiltInPmCluster } from './built-in-pm-cluster.js';
import { EPOCH_MS } from './sim-env.js';
import { simulate } from './simulate.js';

/** A small sample. `npm run sim -- --carried` runs more. */
const SEEDS = [1, 2, 3, 26, 48];
const ELECTED_MS_MAX = 30_000;
const DAY_MS = 86_400_000;

for (const seed of SEEDS)
  test(`random run, seed ${seed}: managers never disagree on an epoch, and no acknowledged change is lost`, async () => {
    await simulate(seed, { form: 'short', isCarried: true });
  });

test('after two of three machines are lost permanently, PM is reinitialized on the third with all tables and nodes', async () => {
  const sim = await startBuiltInPmCluster(1);
  // Revisions follow the manager's clock. The new slot's revisions must exceed those from a clock that was a
  // day ahead.
  const txn = {
    atMs: EPOCH_MS + DAY_MS,
    compares: [],
    writes: [{ kind: 'put', key: 'late', value: '' }],
  } as const;
  await sim.scheduler.settle(sim.builtInPm!.pm!.machine.node!.manager.propose(txn), 10_000_000, 'a write');
  await sim.wait('all replicas to apply the write', ELECTED_MS_MAX, () => sim.hasConverged());
  const before = sim.placement.topology!;
  const lost = metadataGroup(sim);
  const [survivor, ...others] = sim.machines;
  for (const machine of others) sim.stopMachine(machine, 'kill');
  const node = survivor!.node!;
  await sim.wait('the old manager to step down', ELECTED_MS_MAX, () => sim.builtInPm!.pm === undefined);
  await assert.rejects(
    node.registration.initializeManager({ ...before, epoch: before.epoch - 1 }),
    /is not newer than the node's epoch/,
  );
  const begun = node.registration.initializeManager(withNewManagerTable(before, node.nodeId));
  await sim.scheduler.settle(begun, 10_000_000, 'the node to initialize the manager');
  await sim.wait('a manager', ELECTED_MS_MAX, () => sim.builtInPm!.pm !== undefined);
  const state = sim.builtInPm!.pm!.manager.state();
  assert.notEqual(metadataGroup(sim), lost);
  assert.ok(state.cluster.epoch > before.epoch + 1000);
  assert.deepEqual(
    userTables(state.tables).map(({ name }) => name),
    userTables(before.tables).map(({ name }) => name),
  );
  assert.equal(state.nodes.length, 3);
  await sim.wait(
    'the old metadata replica to be removed',
    ELECTED_MS_MAX,
    () => sim.replicasOf(lost).length === 0,
  );
  for (const machine of sim.machines) machine.proc?.kill();
});

test('metadata survives when machines are lost and replaced one at a time', async () => {
  const sim = await startBuiltInPmCluster(2, 5);
  const manager = () => sim.builtInPm!.pm!.manager;
  const isLed = () => sim.builtInPm!.pm !== undefined && !sim.builtInPm!.pm.manager.isAwaitingReports;
  const created: string[] = [];
  for (const machine of sim.machines.slice(0, 2)) {
    const { nodeId } = machine;
    sim.stopMachine(machine, 'drop');
    await sim.wait('another manager', ELECTED_MS_MAX, isLed);
    // PM may stop waiting for reports before the nodes have noticed that their connections are dead.
    const survivors = sim.machines.slice(sim.machines.indexOf(machine) + 1);
    await sim.wait('the reports', ELECTED_MS_MAX, () =>
      survivors.every((one) => sim.builtInPm!.pm?.manager.nodeRegistry.hasReportedInSession(one.nodeId)),
    );
    const name = `made-without-${nodeId}`;
    await sim.scheduler.settle(manager().createTable({ name, mode: 'quorum', slots: 1 }), 10_000_000, name);
    created.push(name);
    const replaced = manager().nodeChanges.replace(`id:${nodeId}`, '');
    await sim.scheduler.settle(replaced, 10_000_000, 'the node replacement');
    const isReplacedIn = (groupId: number): boolean => {
      const voters = manager().nodeRegistry.votersOf(groupId) ?? [];
      return voters.length > 0 && voters.every((voter) => voter.nodeId !== nodeId);
    };
    await sim.wait('all replicas to be copied', ELECTED_MS_MAX, () =>
      [metadataGroup(sim), ...sim.groupIds()].every(isReplacedIn),
    );
  }
  const names = manager()
    .state()
    .tables.map(({ name }) => name);
  assert.ok(created.every((name) => names.includes(name)));
  for (const machine of sim.machines) machine.proc?.kill();
});

test('a node can be drained even though every node has a metadata replica', async () => {
  const sim = await startBuiltInPmCluster(3, 5);
  const { manager } = sim.builtInPm!.pm!;
  const { nodeId } = sim.machines[4]!;
  const begun = await sim.scheduler.settle(
    manager.operations.drain(`id:${nodeId}`),
    10_000_000,
    'the drain to start',
  );
  const isOver = (): boolean => {
    const { operations } = sim.builtInPm!.pm?.manager.state() ?? { operations: [begun] };
    return !operations.some(isRunning) && sim.machines[4]!.node!.replicas.slotCount === 0;
  };
  await sim.wait('the node to be empty', ELECTED_MS_MAX, isOver);
  for (const machine of sim.machines) machine.proc?.kill();
});

test('nodes that no longer have a metadata replica find the next manager', async () => {
  const sim = await startBuiltInPmCluster(12, 5);
  const drain = sim.builtInPm!.pm!.manager.operations.drain(`id:${sim.machines[4]!.nodeId}`);
  await sim.scheduler.settle(drain, 10_000_000, 'the drain to start');
  const hasThreeReplicas = () => sim.replicasOf(metadataGroup(sim)).length === 3;
  await sim.wait('three metadata replicas', ELECTED_MS_MAX, () => hasThreeReplicas() && !!sim.builtInPm!.pm);
  const lost = sim.builtInPm!.pm!.machine;
  sim.stopMachine(lost, 'kill');
  const others = sim.machines.filter((machine) => machine !== lost);
  const areAllThere = (): boolean =>
    others.every(({ nodeId }) => sim.builtInPm!.pm?.manager.nodeRegistry.hasReportedInSession(nodeId));
  await sim.wait('all others to report to it', ELECTED_MS_MAX, areAllThere);
  for (const machine of sim.machines) machine.proc?.kill();
});
