/** The replica consistency check in simulated clusters in which rows were changed on purpose. Random runs fail on any mismatch (world.ts). */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { NEW_PASS } from '../../src/cluster/consistency.js';
import { CONSISTENCY_CHECK_LEVEL } from '../../src/cluster/features.js';
import type { VerifySettings } from '../../src/node/config/settings.js';
import type { NodeSlot } from '../../src/node/node-slot.js';
import { TopologyView } from '../../src/node/topology/topology-view.js';
import { Verification, type VerificationDeps } from '../../src/pm/consistency/verification.js';
import type { Reply } from '../../src/resp/reply.js';
import type { VerifyResponse } from '../../src/rpc/admin/verify-wire.js';
import { keyHashesOf, recordKey } from '../../src/slot/model/key-encoding.js';
import { encodeRecord } from '../../src/slot/state/record-codec.js';
import type { EngineWrite } from '../../src/storage/engine/engine.js';
import { entriesLogged } from './asked-world.js';
import { compareReplicas } from './checks/dumps.js';
import { QUIET_WORLD } from './crash-script.js';
import { reshape } from './reshape-story.js';
import type { SimMachine } from './sim-machine.js';
import { runWorld } from './simulate.js';
import { encodeCommand } from './workload.js';
import type { World } from './world.js';

const WAIT_MS = 20_000;
const KEYS = 30;
const THINK_US = 100_000;
const VICTIM = Buffer.from('key7');
const BACKGROUND: VerifySettings = { bytesPerSecond: 40_000, intervalMs: 500, stepBytes: 2000 };
const ON_REQUEST: VerifySettings = { ...BACKGROUND, bytesPerSecond: 0 };

/** Runs a story in a cluster of three nodes whose table is filled and checkpointed. */
async function inCluster(
  verify: VerifySettings,
  slots: number,
  story: (world: World) => Promise<void>,
): Promise<void> {
  const { node } = QUIET_WORLD;
  const slot = { ...node.slot, raft: { ...node.slot.raft, quiesceAfterMs: 200 } };
  const binlog = { ...node.binlog, segmentBytes: 1 << 20 };
  const scenario = { ...QUIET_WORLD, slots, node: { ...node, slot, binlog, verify } };
  await runWorld({ seed: 1, scenario, expectedFaults: /diverged|quarantined/ }, async (world) => {
    await world.start();
    let replies = 0;
    const client = world.connect(1, { reply: () => void replies++, closed: () => {} })!;
    for (let at = 0; at < KEYS; at++) client.send(encodeCommand(['SET', `key${at}`, 'right']));
    await world.wait('the keys', WAIT_MS, () => replies === KEYS && world.allEqual());
    for (const { node } of world.machines) await settle(world, node!.checkpointer.runRound());
    await story(world);
    return 0;
  });
}

function settle<T>(world: World, promise: Promise<T>): Promise<T> {
  return world.scheduler.settle(promise, 3 * WAIT_MS * 1000, 'the test');
}

async function idle(world: World, ms: number): Promise<void> {
  await world.scheduler.runUntil(world.scheduler.nowUs + ms * 1000);
}

function slotOn(machine: SimMachine): NodeSlot {
  return [...machine.node!.replicas.all][0]!;
}

function machineThat(world: World, role: 'leader' | 'follower', nth = 0): SimMachine {
  return world.machines.filter((machine) => slotOn(machine).isLeader === (role === 'leader'))[nth]!;
}

/** Changes a value in one engine. The pool keeps the right one, so no read would notice. */
function corrupt(world: World, machine: SimMachine, value: string, hasValidChecksum = true): Promise<void> {
  const key = recordKey(slotOn(machine).state.stateId, keyHashesOf(VICTIM), VICTIM);
  const write: EngineWrite = { kind: 'put', key, value: encodeRecord(value) };
  const engine = hasValidChecksum ? machine.node!.engine : machine.engine;
  return settle(world, engine.write([write], { sync: true }));
}

/** Keeps a write in flight through every node. The returned function stops that, and resolves with all replies. */
function startWriters(world: World): () => Promise<readonly Reply[]> {
  const replies: Reply[] = [];
  let running = world.machines.length;
  let isStopped = false;
  for (const { number } of world.machines) {
    const send = (): void => client.send(encodeCommand(['INCR', 'counter']));
    const reply = (reply: Reply): void => {
      replies.push(reply);
      if (isStopped) running--;
      else world.scheduler.after(THINK_US, 'next write', undefined, send);
    };
    const client = world.connect(number, { reply, closed: () => assert.fail('a connection was closed') })!;
    send();
  }
  return async () => {
    isStopped = true;
    await world.wait('the writers', WAIT_MS, () => running === 0);
    return replies;
  };
}

function risks(world: World): readonly string[] {
  return world.placement.pm!.manager.risks().flatMap(({ kind, text }) => (kind === 'diverged' ? [text] : []));
}

function members(world: World): readonly number[] {
  return world.machines.map(({ node }) => [...node!.replicas.all][0]?.descriptor.memberId ?? 0);
}

function total(world: World, stat: 'passes' | 'mismatches'): number {
  return world.machines.reduce((sum, { node }) => sum + (node?.checker.stats[stat] ?? 0), 0);
}

/** Runs `talus verify` as PM does. `beforeCall` runs before each call of a node. */
async function verify(world: World, beforeCall = async (): Promise<void> => {}): Promise<VerifyResponse> {
  const { manager } = world.placement.pm!;
  const reports: VerifyResponse[] = [];
  const deps: VerificationDeps = {
    env: world.machines[0]!.life!,
    state: () => manager.state(),
    leaderOf: (groupId) => manager.nodeRegistry.leaderOf(groupId)?.nodeId,
    continuePass: async ({ nodeId }, request) => {
      await beforeCall();
      const { node } = world.machines.find((machine) => machine.nodeId === nodeId)!;
      return (await node?.checker.continuePass(request)) ?? Promise.reject(new Error('not now'));
    },
    report: (progress) => void reports.push(progress),
    isCancelled: () => false,
  };
  await settle(world, new Verification(deps, 'default').run());
  return { ...reports.at(-1)!, problems: reports.flatMap(({ problems }) => problems) };
}

for (const [role, hasValidChecksum] of [
  ['follower', true],
  ['leader', true],
  ['leader', false],
] as const) {
  const row = hasValidChecksum ? 'a changed row' : 'a row with a bad checksum';
  test(`the background check finds ${row} on a ${role} and has it rebuilt, without an error for any client`, () =>
    inCluster(BACKGROUND, 1, async (world) => {
      const victim = machineThat(world, role);
      const before = members(world);
      const stopWriters = startWriters(world);
      await corrupt(world, victim, 'wrong', hasValidChecksum);
      await world.wait('the risk', WAIT_MS, () => risks(world).length > 0);
      assert.match(risks(world)[0]!, new RegExp(`slot 0: the data on node-${victim.number} .* quarantined`));
      const isRebuilt = (): boolean =>
        ![0, before[victim.number - 1]].includes(members(world)[victim.number - 1]);
      await world.wait('the new replica', WAIT_MS, () => isRebuilt() && world.allAsDesired());
      await world.wait('a clean pass', WAIT_MS, () => risks(world).length === 0);
      const replies = await stopWriters();
      assert.deepEqual(
        replies.filter(({ kind }) => kind !== 'integer'),
        [],
      );
      assert.equal(members(world).filter((member) => before.includes(member)).length, 2);
      assert.equal(total(world, 'mismatches'), 1);
      await world.wait('equal logs', WAIT_MS, () => world.allEqual());
      await compareReplicas(world);
    }));
}

test('without a majority of equal digests the mismatch is reported and no replica is touched, until all agree again', () =>
  inCluster(ON_REQUEST, 1, async (world) => {
    const before = members(world);
    const followers = [0, 1].map((nth) => machineThat(world, 'follower', nth));
    for (const machine of followers) await corrupt(world, machine, `wrong ${machine.number}`);
    assert.deepEqual(
      (await verify(world)).problems.map(({ kind }) => kind),
      ['no-majority'],
    );
    await idle(world, 3000);
    assert.match(risks(world).join(), /no majority agrees/);
    assert.deepEqual(members(world), before);
    for (const machine of followers) await corrupt(world, machine, 'right');
    assert.deepEqual((await verify(world)).problems, []);
    await world.wait('the risk to end', WAIT_MS, () => risks(world).length === 0);
  }));

test('verify names an outvoted leader, and completes the slot at its successor', () =>
  inCluster(ON_REQUEST, 1, async (world) => {
    const victim = machineThat(world, 'leader');
    await corrupt(world, victim, 'a longer wrong value');
    const { problems, rows, slotsDone, done } = await verify(world);
    assert.deepEqual(
      problems.map(({ kind, nodeIds }) => [kind, nodeIds]),
      [['diverged', [victim.nodeId]]],
    );
    assert.deepEqual([rows, slotsDone, done], [KEYS, 1, true]);
  }));

test('verify reports a replica that is down as not compared, and a slot without a leader as stalled', () =>
  inCluster(ON_REQUEST, 1, async (world) => {
    const [third, second] = [world.machines[2]!, world.machines[1]!];
    world.endMachine(third, 'kill');
    const { problems } = await verify(world);
    assert.deepEqual(
      problems.map(({ kind, nodeIds }) => [kind, nodeIds]),
      [['unchecked', [third.nodeId]]],
    );
    world.endMachine(second, 'kill');
    await idle(world, 2000);
    assert.match((await verify(world)).problems.map(({ text }) => text).join(), /no progress/);
  }));

test('verify covers both halves of a slot that is split while it runs', () =>
  inCluster(ON_REQUEST, 1, async (world) => {
    const { manager } = world.placement.pm!;
    const isSplit = (): boolean => manager.state().tables[0]!.slots === 2;
    manager.operations.setSlots('default', 2).catch((reason) => world.scheduler.fail(reason));
    const untilSplit = async (): Promise<void> => {
      while (!isSplit()) await new Promise<void>((resolve) => world.machines[0]!.life!.after(50, resolve));
    };
    const result = await verify(world, untilSplit);
    assert.deepEqual([result.problems, result.slots, result.slotsDone], [[], 2, 2]);
    assert.ok(result.rows >= KEYS);
    await reshape(world, 1);
    assert.deepEqual((await verify(world)).problems, []);
  }));

test('idle slots are checked rarely, and sleep in between', () =>
  inCluster(BACKGROUND, 4, async (world) => {
    await idle(world, 2000);
    const passesBefore = total(world, 'passes');
    const quiesced: boolean[] = [];
    // Two periods of an idle slot.
    for (let sample = 0; sample < 100; sample++) {
      await idle(world, (2 * 24 * BACKGROUND.intervalMs) / 100);
      for (const groupId of world.groupIds())
        quiesced.push(world.replicasOf(groupId).every(({ status }) => status.quiesced));
    }
    const passes = total(world, 'passes') - passesBefore;
    assert.ok(passes >= 4 && passes <= 8, `${passes} passes`);
    assert.ok(quiesced.filter(Boolean).length > 0.9 * quiesced.length);
  }));

test('background steps keep to the configured pace', () =>
  inCluster({ ...BACKGROUND, bytesPerSecond: 2 * BACKGROUND.stepBytes }, 1, async (world) => {
    const stopWriters = startWriters(world);
    const { checker } = machineThat(world, 'leader').node!;
    await idle(world, 4000);
    await stopWriters();
    // Rows count for more than their bytes, so a step hashes about a tenth of its budget here.
    assert.ok(checker.digests.bytes > 0 && checker.stats.passes <= 2, `${checker.stats.passes} passes`);
  }));

test('nothing is logged at a pace of 0, or while a node of an earlier feature level is in the cluster', async () => {
  const logsNothing = async (world: World): Promise<void> => {
    await idle(world, 500);
    const before = entriesLogged(world);
    await idle(world, 25 * BACKGROUND.intervalMs);
    assert.equal(entriesLogged(world), before);
  };
  await inCluster(ON_REQUEST, 1, logsNothing);
  await inCluster(BACKGROUND, 1, async (world) => {
    for (const { node } of world.machines) {
      const featureLevel = CONSISTENCY_CHECK_LEVEL - 1;
      const view = new TopologyView({ ...node!.topology().topology, featureLevel });
      node!.topology = () => view;
    }
    await logsNothing(world);
    const leader = machineThat(world, 'leader');
    const request = { groupId: slotOn(leader).descriptor.groupId, keysOf: '0-16383', pass: NEW_PASS };
    assert.equal(await settle(world, leader.node!.checker.continuePass(request)), undefined);
  });
});
