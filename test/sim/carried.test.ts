/** The placement manager in the nodes, in worlds with a story: what random ones (`npm run sim -- --carried`) don't come to. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { userTables } from '../../src/cluster/manager-table.js';
import { withNewManagerTable } from '../../src/pm/initial-metadata.js';
import { isRunning } from '../../src/pm/operations/operation.js';
import { calmWorld, metadataGroup } from './calm-world.js';
import { EPOCH_MS } from './sim-env.js';
import { simulate } from './simulate.js';

/** Some: hundreds were run when this was made. */
const SEEDS = [1, 2, 3, 26, 48];
const ELECTED_MS_MAX = 30_000;
const DAY_MS = 86_400_000;

for (const seed of SEEDS)
  test(`a random world, seed ${seed}: no manager decides what another one has decided, and nothing decided is lost`, async () => {
    await simulate(seed, { form: 'short', isCarried: true });
  });

test('two of three machines are lost for good: the manager begins anew on the third, and knows all that there was', async () => {
  const world = await calmWorld(1);
  // Revisions follow the manager's clock. The new slot's must pass those of a clock that was a day ahead.
  const txn = {
    atMs: EPOCH_MS + DAY_MS,
    compares: [],
    writes: [{ kind: 'put', key: 'late', value: '' }],
  } as const;
  await world.scheduler.settle(world.carried!.pm!.machine.node!.manager.propose(txn), 10_000_000, 'a write');
  await world.wait('all copies to have it', ELECTED_MS_MAX, () => world.allEqual());
  const before = world.placement.topology!;
  const lost = metadataGroup(world);
  const [left, ...others] = world.machines;
  for (const machine of others) world.endMachine(machine, 'kill');
  const node = left!.node!;
  await world.wait('the old one to end', ELECTED_MS_MAX, () => world.carried!.pm === undefined);
  await assert.rejects(
    node.initializeManager({ ...before, epoch: before.epoch - 1 }),
    /is not newer than the node's epoch/,
  );
  const begun = node.initializeManager(withNewManagerTable(before, node.nodeId));
  await world.scheduler.settle(begun, 10_000_000, 'the node takes it');
  await world.wait('a manager', ELECTED_MS_MAX, () => world.carried!.pm !== undefined);
  const state = world.carried!.pm!.manager.state();
  assert.notEqual(metadataGroup(world), lost);
  assert.ok(state.cluster.epoch > before.epoch + 1000);
  assert.deepEqual(
    userTables(state.tables).map(({ name }) => name),
    userTables(before.tables).map(({ name }) => name),
  );
  assert.equal(state.nodes.length, 3);
  await world.wait(
    'what is left of the old one to go',
    ELECTED_MS_MAX,
    () => world.replicasOf(lost).length === 0,
  );
  for (const machine of world.machines) machine.life?.kill();
});

test('machines are lost with their disks, a minority each time: others take their places, and what was decided stays', async () => {
  const world = await calmWorld(2, 5);
  const manager = () => world.carried!.pm!.manager;
  const isLed = () => world.carried!.pm !== undefined && !world.carried!.pm.manager.isAwaitingReports;
  const made: string[] = [];
  for (const machine of world.machines.slice(0, 2)) {
    const { nodeId } = machine;
    world.endMachine(machine, 'drop');
    await world.wait('another manager', ELECTED_MS_MAX, isLed);
    const name = `made-without-${nodeId}`;
    await world.scheduler.settle(manager().createTable({ name, mode: 'quorum', slots: 1 }), 10_000_000, name);
    made.push(name);
    const replaced = manager().nodeChanges.replace(`id:${nodeId}`, '');
    await world.scheduler.settle(replaced, 10_000_000, 'others take its copies');
    const isReplaced = (): boolean => {
      const voters = manager().nodeRegistry.votersOf(metadataGroup(world)) ?? [];
      return voters.length > 0 && voters.every((voter) => voter.nodeId !== nodeId);
    };
    await world.wait('the metadata to be copied', ELECTED_MS_MAX, isReplaced);
  }
  const names = manager()
    .state()
    .tables.map(({ name }) => name);
  assert.ok(made.every((name) => names.includes(name)));
  for (const machine of world.machines) machine.life?.kill();
});

test('a node is emptied though each has a copy of the metadata', async () => {
  const world = await calmWorld(3, 5);
  const { manager } = world.carried!.pm!;
  const { nodeId } = world.machines[4]!;
  const begun = await world.scheduler.settle(
    manager.operations.drain(`id:${nodeId}`),
    10_000_000,
    'it begins',
  );
  const isOver = (): boolean => {
    const { operations } = world.carried!.pm?.manager.state() ?? { operations: [begun] };
    return !operations.some(isRunning) && world.machines[4]!.node!.replicas.slotCount === 0;
  };
  await world.wait('the node to be empty', ELECTED_MS_MAX, isOver);
  for (const machine of world.machines) machine.life?.kill();
});

test('nodes that have given up their copy of the metadata find the next manager', async () => {
  const world = await calmWorld(12, 5);
  const drain = world.carried!.pm!.manager.operations.drain(`id:${world.machines[4]!.nodeId}`);
  await world.scheduler.settle(drain, 10_000_000, 'it begins');
  const hasThreeCopies = () => world.replicasOf(metadataGroup(world)).length === 3;
  await world.wait('three copies', ELECTED_MS_MAX, () => hasThreeCopies() && !!world.carried!.pm);
  const lost = world.carried!.pm!.machine;
  world.endMachine(lost, 'kill');
  const others = world.machines.filter((machine) => machine !== lost);
  const areAllThere = (): boolean =>
    others.every(({ nodeId }) => world.carried!.pm?.manager.nodeRegistry.hasReportedInSession(nodeId));
  await world.wait('all others to report to it', ELECTED_MS_MAX, areAllThere);
  for (const machine of world.machines) machine.life?.kill();
});
