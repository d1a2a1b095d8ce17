/** Tests merges that a new leader resumes, with the source on either side of the target. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { NodeSlot } from '../../src/node/node-slot.js';
import { LeadershipGuard } from '../../src/node/splits/leadership-guard.js';
import { runMerge } from '../../src/node/splits/merges.js';
import { pause } from '../../src/runtime/env.js';
import { type ScriptedFailover, withScriptedFailover } from './scripted-failover.js';

const WAIT_MS_MAX = 20_000;
const KEYS = Array.from({ length: 30 }, (_, at) => `key${at}`);
/** After slot 0 of two has been split, the slots are ordered 0, 2, 1. Slot 2 is the source of both merges. */
const MERGED_SLOT = { right: 0, left: 2 };

type Step = 'expectedSource' | 'mergeTarget' | 'mergeSource';

/** Starts a merge on the last machine, calls `disturb` with the slot that has reached the step, and checks the result. */
function mergeWith(
  machines: number,
  slot: number,
  step: Step,
  disturb: (cluster: ScriptedFailover, reached: NodeSlot) => Promise<void>,
  scenario: Parameters<typeof withScriptedFailover>[0] = {},
): Promise<void> {
  return withScriptedFailover({ machines, replicas: machines, slots: 2, ...scenario }, async (cluster) => {
    const { sim } = cluster;
    const { scheduler } = sim;
    const { operations } = sim.placement.pm!.manager;
    const hasSlots = (slots: number) => (): boolean => sim.placement.topology!.tables[0]!.slots === slots;
    await cluster.connect().run(...KEYS.map((key) => `SET ${key} ${key}`));
    operations.splitSlot('default', 0).catch((reason) => scheduler.fail(reason));
    await sim.wait('the split', WAIT_MS_MAX, hasSlots(3));
    await cluster.lead(machines);

    operations.mergeSlot('default', slot).catch((reason) => scheduler.fail(reason));
    const findReached = () => cluster.leaders.find(({ state }) => state.ownership[step] !== undefined);
    assert.ok(
      await scheduler.runUntil(scheduler.nowUs + WAIT_MS_MAX * 1000, () => findReached() !== undefined),
    );
    await disturb(cluster, findReached()!);
    await sim.wait('the merge', WAIT_MS_MAX, hasSlots(2));
    assert.deepEqual(await cluster.connect().run(`MGET ${KEYS.join(' ')}`), [KEYS]);
  });
}

function quarantine({ sim }: ScriptedFailover, machine: number, slot: number): void {
  const { replicas } = sim.machines[machine - 1]!.node!;
  const { groupId } = sim.placement.topology!.tables[0]!.groups[slot]!;
  replicas.quarantine(replicas.get(groupId)!, 'cannot merge Raft group into this replica');
}

for (const machines of [1, 3])
  for (const [side, slot] of Object.entries(MERGED_SLOT)) {
    const name = `machines: ${machines}, source on the ${side}`;
    for (const step of ['expectedSource', 'mergeTarget', 'mergeSource'] as const)
      test(`${name}: the leader crashes when ${step} is set`, () =>
        mergeWith(machines, slot, step, (cluster) => cluster.crash(machines)));

    // A new leader may start an attempt before it has applied the merge that its predecessor logged.
    test(`${name}: an attempt that outlasts the handover does not log the merge again`, () =>
      mergeWith(machines, slot, 'mergeSource', async ({ sim, leaders }, target) => {
        const env = sim.machines[machines - 1]!.proc!;
        const source = leaders.find(({ state }) => state.ownership.isMergingAway)!;
        const { lastIndex } = target.status;
        const leading = new LeadershipGuard(env, [target, source], () => false);
        await sim.scheduler.runUntil(Number.POSITIVE_INFINITY, () => !source.state.ownership.isMergingAway);
        const clock = { monotonicMs: () => env.monotonicMs(), aliveMs: 1000 };
        await sim.scheduler.settle(
          runMerge(target, source, leading, clock, () => true),
          60e6,
          'the attempt',
        );
        assert.equal(target.status.lastIndex, lastIndex);
      }));
  }

for (const step of ['expectedSource', 'mergeTarget', 'mergeSource'] as const)
  for (const [role, slot] of [
    ['target', 0],
    ['source', 2],
  ] as const)
    test(`the leader's replica of the ${role} is quarantined when ${step} is set`, () =>
      mergeWith(3, 0, step, async (cluster) => quarantine(cluster, 3, slot)));

for (const other of [1, 2])
  test(`the leader's replica of the target and machine ${other}'s of the source are quarantined`, () =>
    mergeWith(3, 0, 'mergeTarget', async (cluster) => {
      quarantine(cluster, 3, 0);
      quarantine(cluster, other, 2);
    }));

/** The default timeouts, under which a leadership transfer is slower than the start of a rebuild. */
const DEFAULT_TIMING = { raft: { electionTimeoutMs: 1000, heartbeatMs: 100 } };

/** Delays the snapshots that a machine receives, as if the slot were large. Resolves when they may proceed. */
function delaySnapshots(cluster: ScriptedFailover, machine: number, forMs: number): Promise<void> {
  const { node, proc } = cluster.sim.machines[machine - 1]!;
  const { checkpointer } = node!;
  const reserveState = checkpointer.reserveState.bind(checkpointer);
  const delay = pause(proc!, forMs);
  checkpointer.reserveState = () => delay.then(reserveState);
  return cluster.pass(forMs);
}

for (const step of ['expectedSource', 'mergeTarget'] as const)
  for (const [target, source] of [
    [1, 2],
    [2, 3],
    [3, 1],
    [3, 2],
  ] as const) {
    const name = `${step} is set, machine ${target} loses the target and ${source} the source`;
    const loseBoth = (cluster: ScriptedFailover, slowMachine: number, forMs: number): Promise<void> => {
      quarantine(cluster, target, 0);
      quarantine(cluster, source, 2);
      return delaySnapshots(cluster, slowMachine, forMs);
    };

    test(`${name}, which is rebuilt slowly`, () =>
      mergeWith(3, 0, step, (cluster) => loseBoth(cluster, source, 15_000), DEFAULT_TIMING));

    // Only one machine has both halves, so the slot needs a recovery unless the merge was cancelled in time.
    test(`${name}, and a slow rebuild of the target costs no keys`, () =>
      mergeWith(
        3,
        0,
        step,
        async (cluster) => {
          const { scheduler, placement } = cluster.sim;
          await loseBoth(cluster, target, 30_000);
          const { groupId } = placement.topology!.tables[0]!.groups[0]!;
          if (cluster.sim.replicasOf(groupId).some(({ isLeader }) => isLeader)) return;
          await scheduler.settle(
            placement.pm!.manager.slotRecovery.recover('default', 0, false),
            WAIT_MS_MAX * 1000,
            'the recovery',
          );
        },
        DEFAULT_TIMING,
      ));
  }

// The order in which the restarted node elects its two leaders varies with the delay.
for (const delayMs of [100, 300, 500, 700])
  test(`the only replica's node is replaced when expectedSource is set, and restarts ${delayMs} ms later`, () =>
    mergeWith(
      3,
      0,
      'expectedSource',
      async (cluster, target) => {
        const { sim } = cluster;
        const machine = sim.machines.find(({ nodeId }) => nodeId === target.leaderNodeId)!;
        sim.stopMachine(machine, 'kill');
        await cluster.pass(6000);
        const replacing = sim.placement.pm!.manager.nodeChanges.replace(`node-${machine.number}`, '');
        await sim.scheduler.settle(replacing, WAIT_MS_MAX * 1000, 'the replacement');
        await cluster.pass(delayMs);
        machine.boot();
      },
      { ...DEFAULT_TIMING, replicas: 1 },
    ));
