/** Focused scenarios for elections, leases, quiescence, membership changes and snapshots. */
import type { Random } from '../../../src/runtime/random.js';
import { areOperationsDone } from '../admin-operations.js';
import { raftState } from '../checks/peek.js';
import { pick, type Scenario } from '../scenario.js';
import type { SimMachine } from '../sim-machine.js';
import { TAGS } from './append-workload.js';
import type { FocusedRun, FocusedScenario } from './focused-run.js';
import { BASE_NODE, focusedSettings } from './settings.js';

/** The lease lasts as long as an election timeout allows, and many heartbeats. */
const LONG_LEASE = { heartbeatMs: 30, leaseMs: 300, leaseMarginMs: 60 } as const;
const ELECTION_MS_MAX = 1000;

interface Group {
  readonly groupId: number;
  readonly leader: SimMachine;
  /** In random order. */
  readonly followers: readonly [SimMachine, SimMachine, ...SimMachine[]];
}

/** Writes to the table, and returns the roles in its first group once all replicas have the writes. */
async function warmUp(run: FocusedRun): Promise<Group> {
  await run.traffic.runFor(3, [run.workload.append, run.workload.read]);
  await run.recover();
  const { groupId } = run.table.groups[0]!;
  const leader = run.leader(groupId)!;
  const members = run.others(leader).filter((machine) => run.replica(machine, groupId) !== undefined);
  return { groupId, leader, followers: run.shuffle(members) as [SimMachine, SimMachine] };
}

function hasServingLeader(run: FocusedRun, groupId: number, candidates: readonly SimMachine[]): boolean {
  return candidates.some((machine) => run.replica(machine, groupId)?.isLeaderUpToDate);
}

function eitherReadMode(random: Random): Scenario {
  return focusedSettings({ raft: { ...LONG_LEASE, reads: pick(random, ['index', 'lease'] as const) } });
}

/**
 * A leader transfers its leadership while all messages to it are delayed. It receives reads before and after
 * its successor has committed writes, and then receives the old replies to its heartbeats.
 */
export const STALE_LEADER: FocusedScenario = {
  settings: eitherReadMode,
  rounds: 4,
  async round(run) {
    const { traffic, workload } = run;
    const { groupId, leader, followers } = await warmUp(run);
    for (const follower of followers)
      run.impair('stall', ['control', 'sync', 'ack', 'reply'], follower, [leader]);
    traffic.send(workload.readTag, leader);
    await run.sleep(1);
    run.replica(leader, groupId)!.transferLeadershipTo(followers[0].nodeId);
    await run.until(() => hasServingLeader(run, groupId, followers), ELECTION_MS_MAX);
    for (const tag of TAGS) traffic.send(() => workload.append(tag), followers[0]);
    await run.sleep(3);
    traffic.send(workload.readTag, leader);
    await run.sleep(1);
  },
};

/**
 * A leader's appends to one follower are delayed until the same machine leads a later term. No log is
 * compacted, so no follower may be sent a snapshot.
 */
export const LATE_APPENDS: FocusedScenario = {
  settings: eitherReadMode,
  rounds: 2,
  async round(run) {
    const { groupId, leader, followers } = await warmUp(run);
    run.impair('stall', ['sync'], leader, [followers[0]]);
    await run.traffic.runFor(3, [run.workload.append]);
    await run.moveLeader(groupId, followers[1]);
    await run.moveLeader(groupId, leader);
    await run.recover();
    if (run.sim.counters.has('snapshot begin'))
      throw new Error(`group ${groupId}: a snapshot was sent although the leader has the entire log`);
  },
};

/**
 * A leader's lease rests on one follower, because the other is cut off. That follower is killed, possibly
 * during a write, and restarts immediately without a connection to the leader.
 */
export const QUICK_RESTART: FocusedScenario = {
  settings: () => focusedSettings({ raft: { ...LONG_LEASE, reads: 'lease' } }),
  rounds: 3,
  async round(run) {
    const { traffic, workload } = run;
    const { groupId, leader, followers } = await warmUp(run);
    const [restarted, cutOff] = followers;
    run.partition([leader], [cutOff]);
    await run.sleep(LONG_LEASE.leaseMs);
    run.slowDisk(restarted, 10);
    traffic.start([workload.append, workload.read]);
    await run.sleepUpTo(10);
    traffic.stop();
    run.crash(restarted, 'kill');
    run.partition([leader], [restarted]);
    run.sim.bootIfDown(restarted);
    await run.expect('a new leader', () => hasServingLeader(run, groupId, followers));
    await traffic.runFor(5, [workload.append, workload.read]);
  },
};

/** A leader with a slow disk is deposed, and its entries are overwritten while it is still writing them. */
export const SLOW_DISK: FocusedScenario = {
  settings: () => focusedSettings({}),
  rounds: 3,
  async round(run) {
    const { traffic, workload } = run;
    const { groupId, leader, followers } = await warmUp(run);
    run.slowDisk(leader, 2000);
    const heal = run.partition([leader]);
    for (const tag of TAGS) traffic.send(() => workload.append(tag), leader);
    await run.expect('a new leader', () => hasServingLeader(run, groupId, followers));
    heal();
    await traffic.runFor(3, [workload.append]);
    await run.sleepUpTo(1000);
    if (run.random.below(2) === 0) run.crash(leader, 'drop');
  },
};

/** Two of five voters are cut off while the others commit writes. Messages between the two arrive twice. */
export const MINORITY: FocusedScenario = {
  settings: () => focusedSettings({ cluster: { machines: 5, replicas: 5 } }),
  rounds: 1,
  async round(run) {
    const [one, other] = (await warmUp(run)).followers;
    run.partition([one, other]);
    run.impair('duplicate', ['control'], one, [other]);
    run.impair('duplicate', ['control'], other, [one]);
    await run.traffic.runFor(5, [run.workload.append]);
    await run.sleep(ELECTION_MS_MAX);
  },
};

/**
 * An idle group quiesces after a follower has lost its last appends, and must still converge. That follower
 * then loses its link to the leader, which must keep its leadership because it still reaches a majority.
 */
export const QUIESCENCE: FocusedScenario = {
  settings: () => focusedSettings({ raft: { ...LONG_LEASE, quiesceAfterMs: 100 } }),
  rounds: 2,
  async round(run) {
    const { groupId, leader, followers } = await warmUp(run);
    const slot = run.replica(leader, groupId)!;
    run.impair('drop', ['sync'], leader, [followers[0]]);
    run.traffic.send(run.workload.append);
    await run.sleepUpTo(600);
    await run.recover();
    await run.expect('the group to quiesce', () => slot.status.quiesced);
    const { term } = slot.status;
    run.partition([leader], [followers[0]]);
    await run.sleep(1.5 * ELECTION_MS_MAX);
    if (run.sim.replicasOf(groupId).some(({ status }) => status.term !== term))
      throw new Error(`group ${groupId}: a leader that could reach a majority was deposed`);
  },
};

/** Long enough for a removed replica to ask for a removal proof twice. */
const REMOVAL_MS = 2800;

/**
 * A replica moves to a node that receives its snapshot late. The leader is cut off at the moment when it
 * applies the final configuration, and later fails. The other members must elect a leader without it.
 */
export const REPLICA_MOVE: FocusedScenario = {
  settings: () =>
    focusedSettings({
      cluster: { machines: 4 },
      node: { nodeHeartbeat: { heartbeatMs: 500, peerSilenceMs: 2 * REMOVAL_MS } },
      raft: { electionTimeoutMs: REMOVAL_MS + 200, heartbeatMs: 100 },
    }),
  rounds: 1,
  async round(run) {
    const { sim } = run;
    const { groupId, leader, followers } = await warmUp(run);
    const target = run.others(leader, ...followers)[0]!;
    const slot = run.replica(leader, groupId)!;
    const { memberId } = run.replica(followers[0], groupId)!.descriptor;
    const deliver = run.impair('stall', ['snapshot'], leader, [target]);
    run.fault(`a replica moves from machine ${followers[0].number} to ${target.number}`);
    sim.placement
      .pm!.manager.operations.move('default', 0, `node-${followers[0].number}`, `node-${target.number}`)
      .catch((reason) => sim.scheduler.fail(reason));
    await run.expect('a learner', () => slot.status.configuration.learners.length > 0);
    await run.sleepUpTo(2000);
    deliver();
    await run.expect('the final configuration', () => {
      const { voters, votersOutgoing } = raftState(slot).configuration;
      return !voters.includes(memberId) && votersOutgoing.length === 0;
    });
    run.impair('stall', ['control', 'sync'], leader);
    await run.sleep(REMOVAL_MS);
    run.crash(leader, 'kill');
    await run.expect('a leader among the other machines', () =>
      hasServingLeader(run, groupId, [followers[1], target]),
    );
  },
};

/**
 * A follower misses a split, and catches up from a snapshot while local reads are waiting for it. The leader
 * serves lease reads throughout, and its slow disk makes it the last to complete the split.
 */
export const MISSED_SPLIT: FocusedScenario = {
  settings: () =>
    focusedSettings({
      node: {
        checkpoint: { ...BASE_NODE.checkpoint, checkpointIntervalMs: 50 },
        snapshot: { ...BASE_NODE.snapshot, logBytesMax: 256 },
      },
      slot: { logTailBytes: 256 },
      raft: { ...LONG_LEASE, reads: 'lease' },
    }),
  rounds: 1,
  async round(run) {
    const { sim, traffic, workload } = run;
    const { groupId, leader, followers } = await warmUp(run);
    const { log } = raftState(run.replica(leader, groupId)!);
    const { lastIndex } = log;
    const operations = [workload.append, workload.append, workload.read];
    run.impair('drop', ['sync'], leader, [followers[0]]);
    await traffic.runFor(5, operations);
    for (const tag of TAGS) traffic.send(() => workload.read(tag), followers[0], true);
    await run.sleep(2);
    // Without this, the snapshot could arrive before the split.
    run.impair('stall', ['snapshot'], leader, [followers[0]]);
    run.slowDisk(leader, run.pick([1, 30]));
    run.fault('slot 0 is split');
    sim.placement.pm!.manager.operations.splitSlot('default', 0).catch((e) => sim.scheduler.fail(e));
    traffic.start(operations, 10_000);
    await run.until(() => run.table.slots === 2 && log.compactedIndex > lastIndex, 2000);
    await run.until(() => areOperationsDone(sim.placement), 100);
  },
};
