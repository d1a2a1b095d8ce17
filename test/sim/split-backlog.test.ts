/** Tests a node that has many splits left to apply, as it has after it was down while a table grew. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { NodeSlot } from '../../src/node/node-slot.js';
import { type ScriptedFailover, withScriptedFailover } from './scripted-failover.js';

const SLOTS = 8;
const WAIT_MS_MAX = 20_000;
const CLUSTER = { machines: 3, replicas: 3, slots: SLOTS };
/** Exceeds the cooldown of the leader balancer. */
const BALANCING_MS = 45_000;

interface Backlog {
  /** The replicas of the third machine, in the order in which they reached their splits. */
  readonly waiting: readonly NodeSlot[];
  resume(): void;
}

/** Splits every slot, while the third machine leads none and applies no split. */
async function createBacklog(cluster: ScriptedFailover): Promise<Backlog> {
  const { sim } = cluster;
  await cluster.lead(1);
  const { replicas } = sim.machines[2]!.node!;
  let resume = (): void => {};
  const resumed = new Promise<void>((resolve) => {
    resume = resolve;
  });
  void replicas.enqueueWork(() => resumed);
  const waiting = new Set<NodeSlot>();
  for (let slot = 0; slot < SLOTS; slot++) {
    const { operations } = sim.placement.pm!.manager;
    operations.splitSlot('default', slot, {}).catch((reason) => sim.scheduler.fail(reason));
    await sim.wait(`split ${slot}`, WAIT_MS_MAX, () => {
      for (const replica of replicas.all) if (replica.state.ownership.needsHandover) waiting.add(replica);
      return waiting.size > slot;
    });
    await cluster.pass(300);
  }
  return { waiting: [...waiting], resume };
}

test('the balancer moves leaders to a node only after it has applied their splits', () =>
  withScriptedFailover({ ...CLUSTER, balanceLeaders: true }, async (cluster) => {
    const { waiting, resume } = await createBacklog(cluster);
    const leaders = () => waiting.filter(({ isLeader }) => isLeader).length;
    await cluster.pass(BALANCING_MS);
    assert.equal(leaders(), 0);
    resume();
    const { replicas } = cluster.sim.machines[2]!.node!;
    await cluster.sim.wait('a leader', BALANCING_MS, () =>
      [...replicas.all].some(({ isLeader }) => isLeader),
    );
  }));

test('a node applies the split of a slot that it leads before earlier ones', () =>
  withScriptedFailover(CLUSTER, async (cluster) => {
    const { sim } = cluster;
    const { waiting, resume } = await createBacklog(cluster);
    const last = waiting.at(-1)!;
    const leader = cluster.leaders.find(({ descriptor }) => descriptor.groupId === last.descriptor.groupId)!;
    leader.transferLeadershipTo(cluster.nodeId(3));
    await sim.wait('the transfer', WAIT_MS_MAX, () => last.isLeader);
    resume();
    const applied = () => waiting.filter(({ state }) => !state.ownership.needsHandover);
    await sim.wait('the first split', WAIT_MS_MAX, () => applied().length > 0);
    assert.ok(applied().includes(last) && applied().length < SLOTS);
    await cluster.settle();
    assert.equal(applied().length, SLOTS);
  }));
