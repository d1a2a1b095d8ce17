/**
 * Tests of the replica consistency check, in simulated clusters whose rows are corrupted on purpose. Random
 * runs fail on any mismatch (`sim-cluster.ts`).
 */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { NEW_PASS } from '../../src/cluster/consistency.js';
import type { VerifySettings } from '../../src/node/config/settings.js';
import { decodeCheckMessage } from '../../src/node/consistency/messages.js';
import type { NodeSlot } from '../../src/node/node-slot.js';
import { Verification, type VerificationDeps } from '../../src/pm/consistency/verification.js';
import type { Reply } from '../../src/resp/reply.js';
import type { VerifyResponse } from '../../src/rpc/admin/verify-wire.js';
import { keyHashesOf, recordKey } from '../../src/slot/model/key-encoding.js';
import { encodeRecord } from '../../src/slot/state/record-codec.js';
import type { EngineWrite } from '../../src/storage/engine/engine.js';
import { compareReplicas } from './checks/dumps.js';
import { entriesLogged } from './cluster-with-client.js';
import { FAULT_FREE_SCENARIO } from './crash-script.js';
import type { SimCluster } from './sim-cluster.js';
import type { SimMachine } from './sim-machine.js';
import { runSimulation } from './simulate.js';
import { setSlotCount } from './split-merge-scenario.js';
import { encodeCommand } from './workload.js';

const WAIT_MS = 20_000;
const KEYS = 30;
const THINK_US = 100_000;
const VICTIM = Buffer.from('key7');
const BACKGROUND: VerifySettings = { bytesPerSecond: 40_000, intervalMs: 500, stepBytes: 2000 };
const ON_REQUEST: VerifySettings = { ...BACKGROUND, bytesPerSecond: 0 };

/** Runs `body` in a cluster of three nodes whose table is filled and checkpointed. */
async function inCluster(
  verify: VerifySettings,
  slots: number,
  body: (sim: SimCluster) => Promise<void>,
): Promise<void> {
  const { node } = FAULT_FREE_SCENARIO;
  const slot = { ...node.slot, raft: { ...node.slot.raft, quiesceAfterMs: 200 } };
  const binlog = { ...node.binlog, segmentBytes: 1 << 20 };
  const scenario = { ...FAULT_FREE_SCENARIO, slots, node: { ...node, slot, binlog, verify } };
  await runSimulation({ seed: 1, scenario, expectedFaults: /diverged|quarantined/ }, async (sim) => {
    await sim.start();
    let replies = 0;
    const client = sim.connect(1, { reply: () => void replies++, closed: () => {} })!;
    for (let at = 0; at < KEYS; at++) client.send(encodeCommand(['SET', `key${at}`, 'right']));
    await sim.wait('the keys', WAIT_MS, () => replies === KEYS && sim.hasConverged());
    for (const { node } of sim.machines) await settle(sim, node!.checkpointer.runRound());
    await body(sim);
    return 0;
  });
}

function settle<T>(sim: SimCluster, promise: Promise<T>): Promise<T> {
  return sim.scheduler.settle(promise, 3 * WAIT_MS * 1000, 'the test');
}

async function idle(sim: SimCluster, ms: number): Promise<void> {
  await sim.scheduler.runUntil(sim.scheduler.nowUs + ms * 1000);
}

function slotOn(machine: SimMachine): NodeSlot {
  return [...machine.node!.replicas.all][0]!;
}

function machineThat(sim: SimCluster, role: 'leader' | 'follower', nth = 0): SimMachine {
  return sim.machines.filter((machine) => slotOn(machine).isLeader === (role === 'leader'))[nth]!;
}

/** Changes a value in one engine. The buffer pool keeps the correct value, so no read would notice. */
function corrupt(
  sim: SimCluster,
  machine: SimMachine,
  value: string,
  hasValidChecksum = true,
): Promise<void> {
  const key = recordKey(slotOn(machine).state.stateId, keyHashesOf(VICTIM), VICTIM);
  const write: EngineWrite = { kind: 'put', key, value: encodeRecord(value) };
  const engine = hasValidChecksum ? machine.node!.engine : machine.engine;
  return settle(sim, engine.write([write], { sync: true }));
}

/**
 * Keeps a write in flight through every node. The returned function stops that, and resolves with all
 * replies.
 */
function startWriters(sim: SimCluster): () => Promise<readonly Reply[]> {
  const replies: Reply[] = [];
  let running = sim.machines.length;
  let isStopped = false;
  for (const { number } of sim.machines) {
    const send = (): void => client.send(encodeCommand(['INCR', 'counter']));
    const reply = (reply: Reply): void => {
      replies.push(reply);
      if (isStopped) running--;
      else sim.scheduler.after(THINK_US, 'next write', undefined, send);
    };
    const client = sim.connect(number, { reply, closed: () => assert.fail('a connection was closed') })!;
    send();
  }
  return async () => {
    isStopped = true;
    await sim.wait('the writers', WAIT_MS, () => running === 0);
    return replies;
  };
}

function risks(sim: SimCluster): readonly string[] {
  return sim.placement.pm!.manager.risks().flatMap(({ kind, text }) => (kind === 'diverged' ? [text] : []));
}

function members(sim: SimCluster): readonly number[] {
  return sim.machines.map(({ node }) => [...node!.replicas.all][0]?.descriptor.memberId ?? 0);
}

function total(sim: SimCluster, stat: 'passes' | 'mismatches'): number {
  return sim.machines.reduce((sum, { node }) => sum + (node?.checker.stats[stat] ?? 0), 0);
}

/** Runs `talus verify` as PM does. `beforeCall` runs before each call of a node. */
async function verify(sim: SimCluster, beforeCall = async (): Promise<void> => {}): Promise<VerifyResponse> {
  const { manager } = sim.placement.pm!;
  const reports: VerifyResponse[] = [];
  const deps: VerificationDeps = {
    env: sim.machines[0]!.proc!,
    state: () => manager.state(),
    leaderOf: (groupId) => manager.nodeRegistry.leaderOf(groupId)?.nodeId,
    continuePass: async ({ nodeId }, request) => {
      await beforeCall();
      const { node } = sim.machines.find((machine) => machine.nodeId === nodeId)!;
      return (await node?.checker.continuePass(request)) ?? Promise.reject(new Error('not now'));
    },
    report: (progress) => void reports.push(progress),
    isCancelled: () => false,
  };
  await settle(sim, new Verification(deps, 'default').run());
  return { ...reports.at(-1)!, problems: reports.flatMap(({ problems }) => problems) };
}

for (const [role, hasValidChecksum] of [
  ['follower', true],
  ['leader', true],
  ['leader', false],
] as const) {
  const row = hasValidChecksum ? 'a changed row' : 'a row with a bad checksum';
  test(`the background check finds ${row} on a ${role} and has it rebuilt, without an error for any client`, () =>
    inCluster(BACKGROUND, 1, async (sim) => {
      const victim = machineThat(sim, role);
      const before = members(sim);
      const stopWriters = startWriters(sim);
      await corrupt(sim, victim, 'wrong', hasValidChecksum);
      await sim.wait('the risk', WAIT_MS, () => risks(sim).length > 0);
      assert.match(risks(sim)[0]!, new RegExp(`slot 0: the data on node-${victim.number} .* quarantined`));
      const isRebuilt = (): boolean =>
        ![0, before[victim.number - 1]].includes(members(sim)[victim.number - 1]);
      await sim.wait('the new replica', WAIT_MS, () => isRebuilt() && sim.allAsDesired());
      await sim.wait('a clean pass', WAIT_MS, () => risks(sim).length === 0);
      const replies = await stopWriters();
      assert.deepEqual(
        replies.filter(({ kind }) => kind !== 'integer'),
        [],
      );
      assert.equal(members(sim).filter((member) => before.includes(member)).length, 2);
      assert.equal(total(sim, 'mismatches'), 1);
      await sim.wait('equal logs', WAIT_MS, () => sim.hasConverged());
      await compareReplicas(sim);
    }));
}

test('without a majority of equal digests the mismatch is reported and no replica is touched, until all agree again', () =>
  inCluster(ON_REQUEST, 1, async (sim) => {
    const before = members(sim);
    const followers = [0, 1].map((nth) => machineThat(sim, 'follower', nth));
    for (const machine of followers) await corrupt(sim, machine, `wrong ${machine.number}`);
    assert.deepEqual(
      (await verify(sim)).problems.map(({ kind }) => kind),
      ['no-majority'],
    );
    await idle(sim, 3000);
    assert.match(risks(sim).join(), /no majority agrees/);
    assert.deepEqual(members(sim), before);
    for (const machine of followers) await corrupt(sim, machine, 'right');
    assert.deepEqual((await verify(sim)).problems, []);
    await sim.wait('the risk to end', WAIT_MS, () => risks(sim).length === 0);
  }));

test('verify names an outvoted leader, and completes the slot at its successor', () =>
  inCluster(ON_REQUEST, 1, async (sim) => {
    const victim = machineThat(sim, 'leader');
    await corrupt(sim, victim, 'a longer wrong value');
    const { problems, rows, slotsDone, done } = await verify(sim);
    assert.deepEqual(
      problems.map(({ kind, nodeIds }) => [kind, nodeIds]),
      [['diverged', [victim.nodeId]]],
    );
    assert.deepEqual([rows, slotsDone, done], [KEYS, 1, true]);
  }));

test('a mismatch without a majority is resolved even if the election overtakes the finding of the outvoted leader', () =>
  inCluster(ON_REQUEST, 1, async (sim) => {
    const victim = machineThat(sim, 'leader');
    const [witness, absent] = [0, 1].map((nth) => machineThat(sim, 'follower', nth));
    await corrupt(sim, victim, 'wrong');
    sim.stopMachine(absent!, 'kill');
    await verify(sim);
    await idle(sim, 100);
    const { checker } = witness!.node!;
    assert.equal(checker.mismatches[0]?.hasMajority, false);
    absent!.boot();
    await sim.wait('equal logs', WAIT_MS, () => absent!.node !== undefined && sim.hasConverged());
    const handle = checker.onMessage.bind(checker);
    const delayed: (() => void)[] = [];
    checker.onMessage = (from, bytes) =>
      decodeCheckMessage(bytes).kind === 'finding'
        ? void delayed.push(() => handle(from, bytes))
        : handle(from, bytes);
    const { term } = slotOn(witness!).raft;
    const request = { groupId: slotOn(victim).descriptor.groupId, keysOf: '0-16383', pass: NEW_PASS };
    await settle(sim, victim.node!.checker.continuePass(request));
    await sim.wait('the election', WAIT_MS, () => slotOn(witness!).raft.term > term && delayed.length > 0);
    delayed[0]!();
    assert.equal(checker.mismatches[0]?.hasMajority, true);
  }));

test('a pass resumes after a restart of all nodes, under another leader', () =>
  inCluster({ bytesPerSecond: 250, intervalMs: 500, stepBytes: 250 }, 1, async (sim) => {
    const leader = machineThat(sim, 'leader');
    const { lastIndex } = slotOn(leader).status;
    // Each step checks one key.
    await sim.wait(
      'most of a pass',
      10 * WAIT_MS,
      () => slotOn(leader).status.lastIndex >= lastIndex + KEYS - 5,
    );
    assert.equal(total(sim, 'passes'), 0);
    const hashed = leader.node!.checker.digests.bytes;
    const others = sim.machines.filter((machine) => machine !== leader);
    for (const machine of sim.machines) sim.stopMachine(machine, 'kill');
    for (const machine of others) machine.boot();
    await sim.wait('the end of the pass', 10 * WAIT_MS, () => total(sim, 'passes') === 1);
    for (const { node } of others) assert.ok(node!.checker.digests.bytes < 0.7 * hashed);
  }));

test('verify reports a replica that is down as not compared, and a slot without a leader as stalled', () =>
  inCluster(ON_REQUEST, 1, async (sim) => {
    const [third, second] = [sim.machines[2]!, sim.machines[1]!];
    sim.stopMachine(third, 'kill');
    const { problems } = await verify(sim);
    assert.deepEqual(
      problems.map(({ kind, nodeIds }) => [kind, nodeIds]),
      [['unchecked', [third.nodeId]]],
    );
    sim.stopMachine(second, 'kill');
    await idle(sim, 2000);
    assert.match((await verify(sim)).problems.map(({ text }) => text).join(), /no progress/);
  }));

test('verify covers both halves of a slot that is split while it runs', () =>
  inCluster(ON_REQUEST, 1, async (sim) => {
    const { manager } = sim.placement.pm!;
    const isSplit = (): boolean => manager.state().tables[0]!.slots === 2;
    manager.operations.setSlots('default', 2).catch((reason) => sim.scheduler.fail(reason));
    const untilSplit = async (): Promise<void> => {
      while (!isSplit()) await new Promise<void>((resolve) => sim.machines[0]!.proc!.after(50, resolve));
    };
    const result = await verify(sim, untilSplit);
    assert.deepEqual([result.problems, result.slots, result.slotsDone], [[], 2, 2]);
    assert.ok(result.rows >= KEYS);
    await setSlotCount(sim, 1);
    assert.deepEqual((await verify(sim)).problems, []);
  }));

test('idle slots are checked rarely, and quiesce in between', () =>
  inCluster(BACKGROUND, 4, async (sim) => {
    await idle(sim, 2000);
    const passesBefore = total(sim, 'passes');
    const quiesced: boolean[] = [];
    // Two periods of an idle slot.
    for (let sample = 0; sample < 100; sample++) {
      await idle(sim, (2 * 24 * BACKGROUND.intervalMs) / 100);
      for (const groupId of sim.groupIds())
        quiesced.push(sim.replicasOf(groupId).every(({ status }) => status.quiesced));
    }
    const passes = total(sim, 'passes') - passesBefore;
    assert.ok(passes >= 4 && passes <= 8, `${passes} passes`);
    assert.ok(quiesced.filter(Boolean).length > 0.9 * quiesced.length);
  }));

test('background steps keep to the configured pace', () =>
  inCluster({ ...BACKGROUND, bytesPerSecond: 2 * BACKGROUND.stepBytes }, 1, async (sim) => {
    const stopWriters = startWriters(sim);
    const { checker } = machineThat(sim, 'leader').node!;
    await idle(sim, 4000);
    await stopWriters();
    // Rows count for more than their bytes, so a step hashes about a tenth of its budget here.
    assert.ok(checker.digests.bytes > 0 && checker.stats.passes <= 2, `${checker.stats.passes} passes`);
  }));

test('nothing is logged at a pace of 0', () =>
  inCluster(ON_REQUEST, 1, async (sim) => {
    await idle(sim, 500);
    const before = entriesLogged(sim);
    await idle(sim, 25 * BACKGROUND.intervalMs);
    assert.equal(entriesLogged(sim), before);
  }));
