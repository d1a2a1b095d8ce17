/** Focused scenarios for transactions (docs/internals/transactions.md). */
import type { Random } from '../../../src/runtime/random.js';
import { groupIdOfKey, slotAfter, slotOfKey } from '../../../src/slot/model/table-layout.js';
import { GRANT_IDLE_MS_MAX } from '../../../src/slot/requests/grants.js';
import { COMMITTED_PREFIX, listParts } from '../../../src/slot/txn/part.js';
import { areOperationsDone } from '../admin-operations.js';
import { misroute } from '../misrouting.js';
import { pick, type Scenario } from '../scenario.js';
import { asyncTable } from '../scripted-failover.js';
import type { SimMachine } from '../sim-machine.js';
import { TAGS, type Tag } from './append-workload.js';
import type { FocusedRun, FocusedScenario } from './focused-run.js';
import { BASE_NODE, focusedSettings } from './settings.js';
import type { Operation } from './traffic.js';

/** A slot, and the machine that leads it at the start of the round. */
interface Leader {
  readonly groupId: number;
  readonly machine: SimMachine;
}

/** A slot that takes part in the round's transaction. */
interface Party extends Leader {
  readonly tag: Tag;
}

interface Parties {
  readonly coordinator: Party;
  readonly participant: Party;
  readonly tags: readonly [Tag, Tag];
}

/** Long enough for a step of the protocol that no fault delays. */
const STEP_MS_MAX = 50;

function fourSlots(random: Random, reads = pick(random, ['index', 'lease'] as const)): Scenario {
  const raft = { reads, leaseMs: 120, leaseMarginMs: 24, commitNoticeMs: pick(random, [0, 20]) };
  return focusedSettings({ cluster: { slots: TAGS.length }, raft });
}

/** Chooses two slots, and moves their leaders to different machines. */
async function chooseParties(run: FocusedRun): Promise<Parties> {
  const machines = run.shuffle(run.sim.machines);
  const [coordinator, participant] = run
    .shuffle(TAGS)
    .map((tag) => ({ tag, groupId: groupIdOfKey(run.table, Buffer.from(tag)) }))
    .filter(({ groupId }, at, all) => at === 0 || groupId !== all[0]!.groupId)
    .map((slot, at) => ({ ...slot, machine: machines[at]! })) as [Party, Party];
  for (const { groupId, machine } of [coordinator, participant]) await run.moveLeader(groupId, machine);
  return { coordinator, participant, tags: [coordinator.tag, participant.tag] };
}

function hasLock(run: FocusedRun, { groupId, machine }: Leader): boolean {
  return [...run.replica(machine, groupId)!.state.locks.lockHolders].length > 0;
}

function hasCommitted(run: FocusedRun, { groupId, machine }: Party): boolean {
  return listParts(run.replica(machine, groupId)!.state.internal, COMMITTED_PREFIX).length > 0;
}

/** Splits the participant's slot, or merges it into the preceding slot unless that is the coordinator. */
function splitOrMerge(run: FocusedRun, { coordinator, participant }: Parties): void {
  const { sim, table } = run;
  const { operations } = sim.placement.pm!.manager;
  const slot = slotOfKey(table, Buffer.from(participant.tag));
  const previous = table.groups.findIndex(
    ({ groupId }, other) => groupId !== coordinator.groupId && slotAfter(table, other) === slot,
  );
  const isMerge = previous >= 0 && run.random.below(4) !== 0;
  run.fault(`slot ${slot} is ${isMerge ? `merged into slot ${previous}` : 'split'}`);
  const request = isMerge
    ? operations.mergeSlot(table.name, previous)
    : operations.splitSlot(table.name, slot);
  request.catch((reason) => sim.scheduler.fail(reason));
}

function singleSlotOperations({ workload }: FocusedRun, tags: readonly Tag[]): Operation[] {
  const { append, read, readTag, readThenAppend } = workload;
  return tags.flatMap((tag) =>
    [append, append, read, readTag, readThenAppend].map((operation) => () => operation(tag)),
  );
}

/** Every kind of operation competes for the same keys. There are no faults. */
export const CONTENTION: FocusedScenario = {
  settings: fourSlots,
  rounds: 3,
  async round(run) {
    const { workload: w } = run;
    await chooseParties(run);
    await run.traffic.runFor(40, [
      ...[w.append, w.read, w.read, w.readTag, w.readThenAppend, w.appendToEach],
      ...[w.appendAcross, w.appendAcross, w.appendAndReadAcross, w.readAcross, w.readAcrossWithLocks],
    ]);
  },
};

/**
 * A leader fails right after a step of the commit. Either its followers or the other slot do not learn
 * of that step. The next leader receives requests as soon as it is elected.
 */
export const TXN_FAILOVER: FocusedScenario = {
  settings: fourSlots,
  rounds: 4,
  async round(run) {
    const { traffic, workload } = run;
    const { coordinator, participant, tags } = await chooseParties(run);
    const [{ machine, groupId }, isReached] = run.pick<readonly [Party, () => boolean]>([
      [participant, () => hasLock(run, participant)],
      [participant, () => hasLock(run, participant)],
      [coordinator, () => hasLock(run, coordinator)],
      [coordinator, () => hasCommitted(run, coordinator)],
      [coordinator, () => hasCommitted(run, coordinator)],
    ]);
    traffic.send(() => workload.appendAcross(tags));
    await run.until(isReached, STEP_MS_MAX);
    run.impair('stall', run.pick([['sync', 'control'], ['request']] as const), machine);
    await run.sleepUpTo(4);
    if (run.random.below(2) === 0) run.partition([machine]);
    else run.crash(machine, run.pick(['kill', 'torn'] as const));
    const operations = singleSlotOperations(run, tags);
    await traffic.runFor(5, operations);
    await run.expect('a new leader', () => run.leader(groupId, run.others(machine)) !== undefined);
    await traffic.runFor(8, [...operations, () => workload.readAcross(tags)]);
    // Leave time for the new leader to resolve the transaction, or for its locks to be released as orphans.
    await run.sleepUpTo(1500);
  },
};

/**
 * A slot gives its grant, but its part is delayed until the grant is gone, while the other slot logs its own. The
 * transaction must have no effect until it has run again.
 */
export const LATE_PART: FocusedScenario = {
  settings: fourSlots,
  rounds: 4,
  async round(run) {
    const { traffic, workload } = run;
    const { participant, tags } = await chooseParties(run);
    const { groupId, machine } = participant;
    const { locks } = run.replica(machine, groupId)!.state;
    traffic.send(() => workload.appendAcross(tags));
    await run.until(() => locks.grantee !== undefined, STEP_MS_MAX);
    const resumes = run.others(machine).map((from) => run.impair('stall', ['request'], from, [machine]));
    await run.sleep(10);
    if (run.random.below(2) === 0) await run.moveLeader(groupId, run.pick(run.others(machine)));
    else await run.until(() => locks.grantee === undefined, 2 * GRANT_IDLE_MS_MAX);
    const operations = singleSlotOperations(run, tags);
    await traffic.runFor(8, operations);
    await run.sleepUpTo(600);
    for (const resume of resumes) resume();
    await traffic.runFor(8, [...operations, () => workload.readAcross(tags)]);
  },
};

/**
 * A committed transaction's write set reaches a participant late. In the meantime, the participant accepts
 * writes to other keys, keys reach their expiry time, and reads that arrived before the lock become ready.
 */
export const LATE_WRITE_SET: FocusedScenario = {
  settings: (random) => fourSlots(random, 'index'),
  rounds: 4,
  async round(run) {
    const { traffic, workload } = run;
    const { coordinator, participant, tags } = await chooseParties(run);
    const operations = singleSlotOperations(run, [participant.tag]);
    // Reads wait for a round of heartbeats, but writes do not.
    const resumeHeartbeats = run.impair('stall', ['control'], participant.machine);
    await traffic.runFor(4, operations);
    const transaction = run.pick([workload.appendAcross, workload.persistAcross]);
    traffic.send(() => transaction(tags));
    await run.until(() => hasLock(run, participant), STEP_MS_MAX);
    run.impair('stall', ['request'], coordinator.machine, [participant.machine]);
    await traffic.runFor(10, operations);
    resumeHeartbeats();
    await run.sleepUpTo(100);
  },
};

/**
 * A client pipelines writes behind a read that is waiting for a slow disk, so the writes are held. A
 * transaction asks for locks on their keys before the read completes.
 */
export const COLD_READ: FocusedScenario = {
  settings: () =>
    focusedSettings({
      cluster: { slots: TAGS.length },
      node: { checkpoint: { ...BASE_NODE.checkpoint, checkpointIntervalMs: 20 } },
      slot: { poolBytes: 1 },
    }),
  rounds: 3,
  async round(run) {
    const { traffic, workload } = run;
    const { participant, tags } = await chooseParties(run);
    traffic.send(() => workload.appendToEach(participant.tag));
    // A checkpoint writes the keys, and they are then evicted.
    await run.sleep(60);
    run.slowDisk(participant.machine, 200);
    const pipeline = traffic.send(() => workload.read(participant.tag), participant.machine);
    await run.sleep(2);
    pipeline(() => workload.appendToEach(participant.tag));
    await run.sleepUpTo(2);
    traffic.send(() => workload.appendAcross(tags));
    await run.sleep(50);
  },
};

/**
 * A coordinator loses its leadership while its lock request to a participant is delayed. The new leader
 * releases the transaction's lock and accepts other writes, and only then does the request arrive.
 */
export const DEPOSED_COORDINATOR: FocusedScenario = {
  settings: fourSlots,
  rounds: 3,
  async round(run) {
    const { traffic, workload: w } = run;
    const { coordinator, participant, tags } = await chooseParties(run);
    run.impair('stall', ['request'], coordinator.machine, [participant.machine]);
    const transaction = run.pick([w.readAcrossWithLocks, w.readAcrossWithLocks, w.appendAndReadAcross]);
    traffic.send(() => transaction(tags));
    await run.until(() => hasLock(run, coordinator), STEP_MS_MAX);
    const successor = { ...coordinator, machine: run.pick(run.others(coordinator.machine)) };
    await run.moveLeader(successor.groupId, successor.machine);
    await run.expect('the orphaned lock to be released', () => !hasLock(run, successor));
    await traffic.runFor(10, [...singleSlotOperations(run, tags), () => w.appendAcross(tags)]);
    await run.sleep(5);
  },
};

/**
 * A participant's slot is split or merged while a transaction holds a lock there. The coordinator's node then alternates
 * between the current topology and a wrong one while transactions are queued.
 */
export const TXN_TOPOLOGY: FocusedScenario = {
  settings: fourSlots,
  rounds: 2,
  async round(run) {
    const { sim, traffic, workload: w } = run;
    const { coordinator, participant, tags } = await chooseParties(run);
    traffic.send(() => w.appendAcross(tags));
    await run.until(() => hasLock(run, participant), STEP_MS_MAX);
    const deliver = run.impair('stall', ['request'], coordinator.machine, [participant.machine]);
    const before = sim.placement.topology!;
    splitOrMerge(run, { coordinator, participant, tags });
    await run.sleepUpTo(500);
    deliver();
    await traffic.runFor(10, [w.appendAcross, w.append, w.readAcross]);
    await sim.wait('the split or merge', 30_000, () => areOperationsDone(sim.placement));
    traffic.start([w.append, () => w.appendAcross(tags), () => w.appendAcross(tags)], 2000);
    for (let change = 0; change < 4; change++) {
      await run.sleepUpTo(6);
      const kind = run.pick(['stale', 'stale', 'invented'] as const);
      const end = misroute(coordinator.machine.node!, kind, [before], run.random);
      run.fault(`machine ${coordinator.machine.number} routes by a wrong topology: ${kind}`);
      await run.sleepUpTo(6);
      end();
    }
  },
};

/**
 * A transaction writes to a quorum table and an async table. The async slot's leader crashes before its followers or
 * the other slot have learned the outcome. A script makes the async slot the coordinator.
 */
export const ASYNC_TXN_FAILOVER: FocusedScenario = {
  settings: () => focusedSettings({ cluster: { asyncTable: asyncTable(1) } }),
  rounds: 3,
  async round(run) {
    const { sim, traffic, workload } = run;
    const machines = run.shuffle(sim.machines);
    const [quorumSlot, asyncSlot] = sim.placement.topology!.tables.map(({ groups }, at) => ({
      groupId: groups[0]!.groupId,
      machine: machines[at]!,
    })) as [Leader, Leader];
    for (const { groupId, machine } of [quorumSlot, asyncSlot]) await run.moveLeader(groupId, machine);
    await traffic.runFor(10, [workload.append, workload.read]);
    await run.recover();
    const command = run.pick([
      ['MSET', 'x', '1', 'y', '2'],
      ['EVAL', "return redis.call('incr', KEYS[1])", '1', 'x'],
    ]);
    run.impair('stall', ['sync'], asyncSlot.machine);
    traffic.send(() => workload.appendWithAsync(command), machines[2]);
    await run.until(() => hasLock(run, quorumSlot), STEP_MS_MAX);
    run.impair('stall', ['request'], asyncSlot.machine);
    await run.sleepUpTo(STEP_MS_MAX);
    run.crash(asyncSlot.machine, run.pick(['kill', 'torn'] as const));
    await run.sleepUpTo(1500);
  },
};

/** Watched transactions compete with scripts that write undeclared keys, and that wait for replication. */
export const WATCHED_SCRIPTS: FocusedScenario = {
  settings: () => focusedSettings({}),
  rounds: 3,
  async round(run) {
    const { traffic, workload: w } = run;
    const tag = run.pick(TAGS);
    traffic.start([() => w.appendUndeclared(tag), () => w.appendIfUnchanged(tag)], 4000);
    await run.sleepUpTo(20);
    const resume = run.impair('stall', ['sync'], run.leader(run.table.groups[0]!.groupId)!);
    await run.sleepUpTo(20);
    resume();
    await run.sleep(10);
  },
};
