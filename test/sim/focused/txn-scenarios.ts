/** Focused scenarios for transactions (docs/internals/transactions.md). */
import { SWEEP_INTERVAL_MS } from '../../../src/node/txn/part-recovery.js';
import { ROWS_PER_FETCH_MAX } from '../../../src/node/txn/remote-participant.js';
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
  /** Its machine runs the transaction. */
  readonly anchor: Party;
  /** A slot that another machine leads. */
  readonly participant: Party;
  readonly tags: readonly [Tag, Tag];
}

/** Long enough for a step of the protocol that no fault delays. */
const STEP_MS_MAX = 50;
/** Long enough for recovery to find an unresolved part and resolve it. */
const RECOVERY_MS = 3 * SWEEP_INTERVAL_MS;
const FREQUENT_CHECKPOINTS = { checkpoint: { ...BASE_NODE.checkpoint, checkpointIntervalMs: 20 } };
const CHECKPOINT_MS_MAX = 60;

export function fourSlots(random: Random, reads = pick(random, ['index', 'lease'] as const)): Scenario {
  const raft = { reads, leaseMs: 120, leaseMarginMs: 24, commitNoticeMs: pick(random, [0, 20]) };
  return focusedSettings({ cluster: { slots: TAGS.length }, raft });
}

/**
 * Chooses slots, and moves their leaders to different machines. The first of them also gets the table's first slot, and
 * therefore runs the transactions (`chooseAnchor` in `node/routing/send-dist-txn.ts`).
 */
async function spreadLeaders(run: FocusedRun, count: number): Promise<Party[]> {
  const machines = run.shuffle(run.sim.machines);
  const firstId = run.table.groups[0]!.groupId;
  const tagsBySlot = Map.groupBy(run.shuffle(TAGS), (tag) => groupIdOfKey(run.table, Buffer.from(tag)));
  const parties = [...tagsBySlot]
    .slice(0, count)
    .sort(([a], [b]) => Number(b === firstId) - Number(a === firstId))
    .map(([groupId, [tag]], at) => ({ groupId, tag: tag!, machine: machines[at]! }));
  await run.moveLeader(firstId, machines[0]!);
  for (const { groupId, machine } of parties) await run.moveLeader(groupId, machine);
  return parties;
}

export async function chooseParties(run: FocusedRun): Promise<Parties> {
  const [anchor, participant] = (await spreadLeaders(run, 2)) as [Party, Party];
  return { anchor, participant, tags: [anchor.tag, participant.tag] };
}

function isGranted(run: FocusedRun, { groupId, machine }: Leader): boolean {
  return run.replica(machine, groupId)!.state.locks.grantee !== undefined;
}

/** Returns true if the slot has applied a part, but not its resolution. */
function hasPart(run: FocusedRun, { groupId, machine }: Leader): boolean {
  return [...run.replica(machine, groupId)!.state.locks.lockHolders].length > 0;
}

function hasCommitted(run: FocusedRun, { groupId, machine }: Party): boolean {
  return listParts(run.replica(machine, groupId)!.state.internal, COMMITTED_PREFIX).length > 0;
}

/** Splits the participant's slot, or merges it into the preceding slot unless that is the anchor. */
function splitOrMerge(run: FocusedRun, { anchor, participant }: Parties): void {
  const { sim, table } = run;
  const { operations } = sim.placement.pm!.manager;
  const slot = slotOfKey(table, Buffer.from(participant.tag));
  const previous = table.groups.findIndex(
    ({ groupId }, other) => groupId !== anchor.groupId && slotAfter(table, other) === slot,
  );
  const isMerge = previous >= 0 && run.random.below(4) !== 0;
  run.fault(`slot ${slot} is ${isMerge ? `merged into slot ${previous}` : 'split'}`);
  const request = isMerge
    ? operations.mergeSlot(table.name, previous)
    : operations.splitSlot(table.name, slot);
  request.catch((reason) => sim.scheduler.fail(reason));
}

/** Lets a transaction run up to a step, and then stalls the requests from its node. Returns the function that resumes them. */
async function delayRequests(
  run: FocusedRun,
  anchor: Party,
  participant: Party,
  firstDelayed: 'part' | 'resolution',
): Promise<() => void> {
  const isReached = firstDelayed === 'part' ? isGranted : hasPart;
  await run.until(() => isReached(run, participant), STEP_MS_MAX);
  return run.impair('stall', ['request'], anchor.machine, [participant.machine]);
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
      ...[w.appendAcross, w.appendAcross, w.appendAndReadAcross, w.readAcross, w.readAcrossUnderGrants],
    ]);
  },
};

/**
 * A leader fails right after a step of the commit. Its followers, the other slot or both do not learn of that step. The next
 * leader receives requests as soon as it is elected.
 */
export const TXN_FAILOVER: FocusedScenario = {
  settings: fourSlots,
  rounds: 4,
  async round(run) {
    const { traffic, workload } = run;
    const { anchor, participant, tags } = await chooseParties(run);
    const [{ machine, groupId }, isReached] = run.pick<readonly [Party, () => boolean]>([
      [participant, () => hasPart(run, participant)],
      [participant, () => hasPart(run, participant)],
      [anchor, () => hasPart(run, anchor)],
      [anchor, () => hasCommitted(run, anchor)],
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
    await run.sleepUpTo(2 * RECOVERY_MS);
  },
};

/**
 * The node that runs a transaction fails before any resolution leaves it, so the slots must decide among themselves.
 * Either one part is missing, or all are applied and the client may have its reply.
 */
export const ABANDONED_PARTS: FocusedScenario = {
  settings: fourSlots,
  rounds: 4,
  async round(run) {
    const { traffic, workload } = run;
    const { anchor, participant, tags } = await chooseParties(run);
    traffic.send(() => workload.appendAcross(tags));
    await delayRequests(run, anchor, participant, run.pick(['part', 'resolution'] as const));
    await run.until(() => hasPart(run, anchor), STEP_MS_MAX);
    run.impair('stall', ['sync'], anchor.machine);
    if (run.random.below(3) === 0) run.impair('stall', ['reply'], anchor.machine);
    await run.sleep(5);
    run.crash(anchor.machine, run.pick(['kill', 'torn'] as const));
    await traffic.runFor(5, [...singleSlotOperations(run, tags), () => workload.readAcross(tags)]);
    await run.expect('the part to be resolved', () => !hasPart(run, participant));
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
    traffic.send(() => workload.appendAcross(tags));
    await run.until(() => isGranted(run, participant), STEP_MS_MAX);
    const resumes = run.others(machine).map((from) => run.impair('stall', ['request'], from, [machine]));
    await run.sleep(10);
    if (run.random.below(2) === 0) await run.moveLeader(groupId, run.pick(run.others(machine)));
    else await run.until(() => !isGranted(run, participant), 2 * GRANT_IDLE_MS_MAX);
    const operations = singleSlotOperations(run, tags);
    await traffic.runFor(8, operations);
    await run.sleepUpTo(600);
    for (const resume of resumes) resume();
    await traffic.runFor(8, [...operations, () => workload.readAcross(tags)]);
  },
};

/**
 * The resolution of a committed transaction reaches a slot late. In the meantime, the slot accepts writes to other keys,
 * and reads that arrived before the part become ready. Recovery may resolve the part first, so that the resolution follows
 * later writes to its keys.
 */
export const LATE_RESOLUTION: FocusedScenario = {
  settings: (random) => fourSlots(random, 'index'),
  rounds: 4,
  async round(run) {
    const { traffic, workload } = run;
    const { anchor, participant, tags } = await chooseParties(run);
    const operations = singleSlotOperations(run, [participant.tag]);
    traffic.send(() => workload.appendAcross(tags));
    // Reads wait for a round of heartbeats, but the part does not. The rows that come with the grant need a round too.
    await run.until(() => isGranted(run, anchor), STEP_MS_MAX);
    await run.until(() => !isGranted(run, anchor), STEP_MS_MAX);
    const resumeHeartbeats = run.impair('stall', ['control'], participant.machine);
    const deliverPart = run.impair('stall', ['request'], anchor.machine, [participant.machine]);
    await traffic.runFor(4, operations);
    deliverPart();
    await delayRequests(run, anchor, participant, 'resolution');
    await traffic.runFor(10, operations);
    resumeHeartbeats();
    if (run.random.below(2) === 0) return run.sleepUpTo(100);
    // The anchor's new leader can reach the slot, and asks it whether the commit may be forgotten.
    await run.moveLeader(anchor.groupId, run.pick(run.others(anchor.machine)));
    await run.until(() => !hasPart(run, participant), RECOVERY_MS);
    await traffic.runFor(10, operations);
  },
};

/**
 * A leader applies a resolution early, and fails before its followers have it. Until then, it answers the other slot, which
 * asks whether it may forget the commit.
 */
export const LOST_RESOLUTION: FocusedScenario = {
  settings: () => focusedSettings({ cluster: { slots: TAGS.length }, node: FREQUENT_CHECKPOINTS }),
  rounds: 3,
  async round(run) {
    const { traffic, workload } = run;
    const { participant, tags } = await chooseParties(run);
    const { groupId, machine } = participant;
    traffic.send(() => workload.appendAcross(tags));
    await run.until(() => run.replica(machine, groupId)!.earlyResolution.isAhead, STEP_MS_MAX);
    run.impair('stall', ['sync'], machine);
    await run.sleepUpTo(2 * RECOVERY_MS);
    if (run.random.below(2) === 0) run.partition([machine]);
    else run.crash(machine, run.pick(['kill', 'torn'] as const));
    await run.expect('a new leader', () => run.leader(groupId, run.others(machine)) !== undefined);
    await traffic.runFor(8, [...singleSlotOperations(run, tags), () => workload.readAcross(tags)]);
    await run.sleepUpTo(2 * RECOVERY_MS);
  },
};

/** A transaction removes the expiry of a key. The key's time passes before the part arrives, or before its resolution does. */
export const EXPIRING_KEY: FocusedScenario = {
  settings: fourSlots,
  rounds: 4,
  async round(run) {
    const { traffic, workload } = run;
    const { anchor, participant, tags } = await chooseParties(run);
    traffic.send(() => workload.createExpiringList(participant.tag, STEP_MS_MAX));
    await run.until(() => traffic.isIdle, STEP_MS_MAX);
    traffic.send(() => workload.persistAcross(tags));
    await delayRequests(run, anchor, participant, run.pick(['part', 'resolution'] as const));
    await run.sleep(STEP_MS_MAX);
    await traffic.runFor(5, singleSlotOperations(run, [participant.tag]));
    await run.sleepUpTo(100);
  },
};

/** A replica restarts from a checkpoint that has an unresolved part, and becomes the leader before the resolution arrives. */
export const RESTART_WITH_PART: FocusedScenario = {
  settings: () => focusedSettings({ cluster: { slots: TAGS.length }, node: FREQUENT_CHECKPOINTS }),
  rounds: 2,
  async round(run) {
    const { traffic, workload } = run;
    const { anchor, participant, tags } = await chooseParties(run);
    const [follower] = run.others(anchor.machine, participant.machine) as [SimMachine];
    traffic.send(() => workload.appendAcross(tags), anchor.machine);
    await delayRequests(run, anchor, participant, 'resolution');
    run.impair('stall', ['request'], anchor.machine, [follower]);
    await run.sleep(CHECKPOINT_MS_MAX);
    run.crash(follower, run.pick(['kill', 'torn'] as const));
    run.sim.bootIfDown(follower);
    await run.moveLeader(participant.groupId, follower);
    await traffic.runFor(10, singleSlotOperations(run, [participant.tag]));
  },
};

/**
 * A client pipelines writes behind a read that is waiting for a slow disk, so the writes are held. A
 * transaction logs a part with their keys before the read completes.
 */
export const COLD_READ: FocusedScenario = {
  settings: () =>
    focusedSettings({
      cluster: { slots: TAGS.length },
      node: FREQUENT_CHECKPOINTS,
      slot: { poolBytes: 1 },
    }),
  rounds: 3,
  async round(run) {
    const { traffic, workload } = run;
    const { participant, tags } = await chooseParties(run);
    traffic.send(() => workload.appendToEach(participant.tag));
    // A checkpoint writes the keys, and they are then evicted.
    await run.sleep(CHECKPOINT_MS_MAX);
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
 * A node loses the leadership of an anchor without learning of it. It receives read-only transactions after its successor
 * has committed writes.
 */
export const DEPOSED_ANCHOR: FocusedScenario = {
  settings: fourSlots,
  rounds: 3,
  async round(run) {
    const { traffic, workload: w } = run;
    const { anchor, participant, tags } = await chooseParties(run);
    const { groupId, machine } = anchor;
    // A node that leads both slots reads without grants.
    if (run.random.below(2) === 0) await run.moveLeader(participant.groupId, machine);
    // A transfer takes no further message from a successor that has the whole log.
    await run.recover();
    for (const other of run.others(machine))
      run.impair('stall', ['control', 'sync', 'ack'], other, [machine]);
    const successor = run.pick(run.others(machine));
    run.replica(machine, groupId)!.transferLeadershipTo(successor.nodeId);
    await run.until(() => run.replica(successor, groupId)!.isLeaderUpToDate, STEP_MS_MAX);
    traffic.send(() => w.appendToEach(anchor.tag), successor);
    await run.until(() => traffic.isIdle, STEP_MS_MAX);
    traffic.send(() => w.readAcross(tags), machine);
    traffic.send(() => w.readAcrossUnderGrants(tags), machine);
    await run.sleep(10);
  },
};

/**
 * A read-only batch waits for one remote slot, and meanwhile renews its grant in another. It then loses that grant, and both
 * slots accept writes. The batch goes on to get its last grant, or its last rows and a further request.
 */
export const LOST_GRANT: FocusedScenario = {
  settings: fourSlots,
  rounds: 4,
  async round(run) {
    const { traffic, workload: w } = run;
    const [anchor, lost, slow] = (await spreadLeaders(run, 3)) as [Party, Party, Party];
    const tags = [lost.tag, slow.tag] as const;
    const waitsForRows = run.random.below(2) === 0;
    traffic.send(() => w.readTags(tags, waitsForRows ? ROWS_PER_FETCH_MAX : 0), anchor.machine);
    if (waitsForRows) await run.until(() => isGranted(run, slow), STEP_MS_MAX);
    run.impair('stall', ['request'], anchor.machine, [slow.machine]);
    await run.sleep(GRANT_IDLE_MS_MAX / 4 + 10);
    await run.moveLeader(lost.groupId, slow.machine);
    for (const tag of tags) {
      traffic.send(() => w.appendToEach(tag), slow.machine);
      await run.sleep(10);
    }
    if (waitsForRows) traffic.send(() => w.readAcross(tags), anchor.machine);
    await run.sleep(5);
  },
};

/**
 * A participant's slot is split or merged while it has an unresolved part. The node that runs the transactions then
 * takes over slots, and alternates between the current topology and a wrong one while transactions are queued.
 */
export const TXN_TOPOLOGY: FocusedScenario = {
  settings: fourSlots,
  rounds: 2,
  async round(run) {
    const { sim, traffic, workload: w } = run;
    const { anchor, participant, tags } = await chooseParties(run);
    traffic.send(() => w.appendAcross(tags));
    const deliver = await delayRequests(run, anchor, participant, 'resolution');
    const before = sim.placement.topology!;
    splitOrMerge(run, { anchor, participant, tags });
    await run.sleepUpTo(500);
    deliver();
    await traffic.runFor(10, [w.appendAcross, w.append, w.readAcross]);
    await sim.wait('the split or merge', 30_000, () => areOperationsDone(sim.placement));
    // Only the grant checks the range of a local slot.
    for (const { groupId } of run.table.groups)
      if (groupId === run.table.groups[0]!.groupId || run.random.below(4) !== 0)
        await run.moveLeader(groupId, anchor.machine);
    traffic.start([w.append, w.appendAcross, () => w.appendAcross(tags)], 2000);
    for (let change = 0; change < 4; change++) {
      await run.sleepUpTo(6);
      const kind = run.pick(['stale', 'stale', 'invented'] as const);
      const end = misroute(anchor.machine.node!, kind, [before], run.random);
      run.fault(`machine ${anchor.machine.number} routes by a wrong topology: ${kind}`);
      await run.sleepUpTo(6);
      end();
    }
  },
};

/**
 * A transaction writes to a quorum table and an async table. The async slot's leader crashes before its followers or
 * the other slot have learned the outcome. A script makes the async slot the anchor.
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
    await run.until(() => hasPart(run, quorumSlot), STEP_MS_MAX);
    run.impair('stall', ['request'], asyncSlot.machine);
    await run.sleepUpTo(STEP_MS_MAX);
    run.crash(asyncSlot.machine, run.pick(['kill', 'torn'] as const));
    await run.sleepUpTo(1500);
  },
};
