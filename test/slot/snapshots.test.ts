/**
 * Tests catching up replicas by snapshot: a follower that lags behind the compacted log, a new empty replica,
 * and failures during the transfer.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { readStoredStates } from '../../src/slot/checkpoint/stored-states.js';
import { keyWithoutState, stateRange } from '../../src/slot/model/key-encoding.js';
import {
  decodeSnapshotAck,
  decodeSnapshotMessage,
  encodeSnapshotAck,
} from '../../src/slot/snapshot/codec.js';
import { readAllRows } from '../../src/storage/engine/rows.js';
import { GroupHarness, type Member, SETTINGS, SNAPSHOT } from './group-harness.js';

/** Settings that compact every entry as soon as it is checkpointed. */
const SHORT_LOG = { ...SETTINGS, logTailBytes: 1 };

async function write(group: GroupHarness, leader: Member, from: number, to: number): Promise<void> {
  for (let key = from; key < to; key++) {
    group.submit(leader, 'write', `set k${key} ${'v'.repeat(30)}`, { session: `${key}` });
    await group.settle();
  }
  await group.clock.pass(20);
}

/** Sets up a leader whose log is compacted past the last entry of one follower. */
async function withLaggingFollower(
  group: GroupHarness,
): Promise<{ readonly leader: Member; readonly laggard: Member; readonly other: Member }> {
  const leader = await group.elect();
  const [laggard, other] = group.followers as [Member, Member];
  await write(group, leader, 0, 3);
  group.isolate(laggard);
  group.submit(leader, 'write', 'set k0 changed');
  await write(group, leader, 3, 20);
  await group.clock.settle(leader.checkpointer.runRound());
  assert.ok(leader.binlog.released > laggard.slot.appliedPosition.index);
  return { leader, laggard, other };
}

function assertConverged(group: GroupHarness): void {
  const [first, ...others] = group.members.map(({ slot }) => [
    slot.appliedPosition,
    slot.state.keys,
    slot.clock.lastStampMs,
  ]);
  for (const other of others) assert.deepEqual(other, first);
  for (const { fatal } of group.members) assert.deepEqual(fatal, []);
}

function countInstalls(member: Member): number {
  return member.events.filter((event) => event.startsWith('snapshot at')).length;
}

/** Transfers leadership to the member if necessary, and reads the key there. */
async function readAt(group: GroupHarness, member: Member, key: string): Promise<string | undefined> {
  if (!member.slot.isLeader) {
    assert.ok(group.leader.slot.transferLeadershipTo(member.id));
    await group.clock.pass(1500);
  }
  group.submit(member, 'read', `get ${key}`, { session: 'reader' });
  await group.clock.pass(300);
  return group.replies.at(-1);
}

test('a follower behind the compacted log receives a snapshot, catches up and can become leader', async () => {
  const group = new GroupHarness(3, SHORT_LOG);
  const { leader, laggard } = await withLaggingFollower(group);
  group.heal();
  await group.clock.pass(2000);
  assert.equal(countInstalls(laggard), 1);
  assert.equal(leader.snapshots.stats.sent, 1);
  assert.equal(laggard.snapshots.stats.received, 1);
  assertConverged(group);
  // No checkpoint has run since, so the engine holds exactly the received snapshot.
  assert.deepEqual(laggard.slot.stored, {
    stateId: laggard.slot.state.stateId,
    meta: laggard.slot.stored!.meta,
  });
  assert.deepEqual(laggard.slot.stored!.meta, leader.slot.stored!.meta);
  await write(group, leader, 20, 25);
  assertConverged(group);
  assert.equal(await readAt(group, laggard, 'k7'), `get k7 -> ${'v'.repeat(30)}@never`);
  // The follower had the old value of this key in memory.
  assert.equal(await readAt(group, laggard, 'k0'), 'get k0 -> changed@never');
  assert.equal(countInstalls(laggard), 1);
});

test('a new empty replica receives a snapshot, even if the log is complete and was never checkpointed', async () => {
  const group = new GroupHarness(1);
  const leader = await group.elect();
  await write(group, leader, 0, 10);
  const learner = group.join();
  const noChange = { add: [], addLearners: [], remove: [], transition: 'auto' } as const;
  leader.slot.raft.proposeConfiguration({ ...noChange, addLearners: [learner.id] }, group.nowMs);
  leader.scheduler.wake(leader.slot);
  await group.clock.pass(3000);
  assert.equal(countInstalls(learner), 1);
  assertConverged(group);
  assert.deepEqual(learner.slot.status.configuration.learners, [learner.id]);
  leader.slot.raft.proposeConfiguration({ ...noChange, add: [learner.id] }, group.nowMs);
  leader.scheduler.wake(leader.slot);
  await group.clock.pass(1000);
  assert.equal(await readAt(group, learner, 'k3'), `get k3 -> ${'v'.repeat(30)}@never`);
  assertConverged(group);
});

test('keys keep their expiry through a snapshot', async () => {
  const group = new GroupHarness(3, SHORT_LOG);
  const { leader, laggard } = await withLaggingFollower(group);
  const atMs = Math.floor(leader.slot.clock.nowMs() + 4000);
  group.submit(leader, 'write', `expire k5 ${atMs}`);
  await group.clock.pass(50);
  await group.clock.settle(leader.checkpointer.runRound());
  group.heal();
  await group.clock.pass(2000);
  assert.equal(laggard.slot.state.expiry.nextMs, atMs);
  assert.equal(laggard.slot.state.keys, 20);
  await group.clock.pass(4000);
  assert.equal(laggard.slot.state.keys, 19);
  assertConverged(group);
});

test('a transfer that loses any message times out and is retried', async () => {
  for (const kind of ['begin', 'chunk', 'end', 'written', 'installed']) {
    const group = new GroupHarness(3, SHORT_LOG);
    const { laggard } = await withLaggingFollower(group);
    let lost = 0;
    group.dropsSnapshotMessage = (_from, _to, stream, message) => {
      const decoded = stream === 'snapshot' ? decodeSnapshotMessage(message) : decodeSnapshotAck(message);
      return decoded.kind === kind && ++lost === 1;
    };
    group.heal();
    await group.clock.pass(5000);
    assert.ok(lost > 0, kind);
    assert.ok(countInstalls(laggard) >= 1, kind);
    assertConverged(group);
    await group.clock.settle(laggard.checkpointer.runRound());
    const { unreferenced, byReplica } = await readStoredStates(laggard.engine);
    assert.deepEqual([...unreferenced.keys()], [], `${kind}: rows of a failed transfer were not deleted`);
    assert.equal(byReplica.size, 1);
  }
});

test('a snapshot holds the rows of its own index although checkpoints change them during the transfer', async () => {
  const group = new GroupHarness(3, SHORT_LOG, { ...SNAPSHOT, bytesPerSecond: 500 });
  const { leader, laggard } = await withLaggingFollower(group);
  const { stateId, meta } = leader.slot.stored!;
  const rowsOf = async ({ engine }: Member, id: number): Promise<unknown[]> =>
    (await group.clock.settle(readAllRows(engine, stateRange(id)))).map(([key, value]) => [
      keyWithoutState(key),
      value,
    ]);
  const expected = await rowsOf(leader, stateId);
  const until = async (what: string, holds: () => boolean): Promise<void> => {
    for (let waitedMs = 0; !holds(); waitedMs += 10) {
      assert.ok(waitedMs < 10_000, `timed out waiting for ${what}`);
      await group.clock.pass(10);
    }
  };
  let isHeldBack = true;
  // The sender opens its read view before it sends `begin`, and reads no rows until the reply arrives.
  const held: (() => void)[] = [];
  group.dropsSnapshotMessage = (_from, _to, stream, message) => {
    if (stream === 'snapshot' || !isHeldBack) return false;
    held.push(() => leader.snapshots.onAck(message));
    return true;
  };
  group.heal();
  await until('the transfer to begin', () => held.length > 0);
  await write(group, leader, 18, 24);
  group.submit(leader, 'write', 'set k1 changed');
  group.submit(leader, 'write', 'del k2');
  await group.clock.pass(20);
  await group.clock.settle(leader.checkpointer.runRound());
  assert.ok(leader.slot.stored!.meta.appliedIndex > meta.appliedIndex);
  isHeldBack = false;
  for (const deliver of held) deliver();
  await until('the installation', () => countInstalls(laggard) > 0);
  assert.deepEqual(await rowsOf(laggard, laggard.slot.stored!.stateId), expected);
  await group.clock.pass(1000);
  assertConverged(group);
  await group.clock.settle(leader.checkpointer.runRound());
  const { unreferenced } = await readStoredStates(leader.engine);
  assert.deepEqual([...unreferenced.keys()], [], 'the undo rows are cleared');
});

test('after a leader change, the old transfer fails and the new leader sends its own snapshot', async () => {
  const group = new GroupHarness(3, SHORT_LOG, { ...SNAPSHOT, bytesPerSecond: 500 });
  const { leader, laggard, other } = await withLaggingFollower(group);
  await group.clock.settle(other.checkpointer.runRound());
  group.heal();
  await group.clock.pass(500);
  assert.equal(leader.snapshots.active, 1);
  assert.ok(leader.slot.transferLeadershipTo(other.id));
  await group.clock.pass(10_000);
  assert.equal(leader.snapshots.stats.sent, 0);
  assert.ok(leader.snapshots.stats.failed >= 1);
  assert.equal(other.snapshots.stats.sent, 1);
  assert.equal(countInstalls(laggard), 1);
  assertConverged(group);
});

test('if the slot is cleared during a transfer, the follower gets the old state and replays the clear', async () => {
  const group = new GroupHarness(3, SHORT_LOG, { ...SNAPSHOT, bytesPerSecond: 500 });
  const { leader, laggard } = await withLaggingFollower(group);
  group.heal();
  await group.clock.pass(500);
  assert.equal(leader.snapshots.active, 1);
  group.submit(leader, 'write', 'clear');
  await write(group, leader, 0, 2);
  for (let round = 0; round < 3; round++) await group.clock.settle(leader.checkpointer.runRound());
  await group.clock.pass(10_000);
  assert.equal(countInstalls(laggard), 1);
  assert.equal(laggard.slot.state.keys, 2);
  assertConverged(group);
});

test('the log after a snapshot in progress is retained for the recipient, up to a limit', async () => {
  for (const [logBytesMax, sent] of [
    [1 << 20, 1],
    [200, 2],
  ] as const) {
    const group = new GroupHarness(3, SHORT_LOG, { ...SNAPSHOT, bytesPerSecond: 1000, logBytesMax });
    const { leader, laggard } = await withLaggingFollower(group);
    group.heal();
    await group.clock.pass(300);
    assert.equal(leader.snapshots.active, 1);
    await write(group, leader, 20, 40);
    await group.clock.settle(leader.checkpointer.runRound());
    await group.clock.pass(10_000);
    assert.equal(leader.snapshots.stats.sent, sent, `limit ${logBytesMax}`);
    assert.equal(countInstalls(laggard), sent);
    assertConverged(group);
  }
});

test('a large snapshot raises that limit, so that a busy slot does not send one snapshot after another', async () => {
  const group = new GroupHarness(3, SHORT_LOG, { ...SNAPSHOT, bytesPerSecond: 1000, logBytesMax: 200 });
  const { leader, laggard } = await withLaggingFollower(group);
  await write(group, leader, 20, 200);
  await group.clock.settle(leader.checkpointer.runRound());
  group.heal();
  await group.clock.pass(5000);
  assert.equal(leader.snapshots.active, 1);
  await write(group, leader, 200, 220);
  await group.clock.settle(leader.checkpointer.runRound());
  await group.clock.pass(60_000);
  assert.equal(countInstalls(laggard), 1);
  assertConverged(group);
});

test('a replica ignores messages between the snapshot record and the switch, and catches up afterwards', async () => {
  const group = new GroupHarness(3, SHORT_LOG);
  const { leader, laggard } = await withLaggingFollower(group);
  group.heal();
  laggard.binlog.autoFlush = false;
  const hasSnapshotRecord = (): boolean => laggard.events.includes('append snapshot');
  for (let ms = 0; ms < 3000 && !hasSnapshotRecord(); ms += 10) {
    await group.clock.pass(10);
    if (!hasSnapshotRecord()) laggard.binlog.flush();
  }
  assert.ok(hasSnapshotRecord());
  const eventCount = laggard.events.length;
  await write(group, leader, 20, 23);
  await group.clock.pass(500);
  assert.deepEqual(laggard.events.slice(eventCount), []);
  assert.equal(laggard.slot.freeze(), undefined);
  laggard.binlog.autoFlush = true;
  laggard.binlog.flush();
  await group.clock.pass(2000);
  assertConverged(group);
});

test('a write that is overtaken by a snapshot gets an unknown outcome', async () => {
  const group = new GroupHarness(3, SHORT_LOG);
  const old = await group.elect();
  await write(group, old, 0, 3);
  group.isolate(old);
  group.submit(old, 'write', 'set lost 1', { timeoutMs: 600_000, session: 'overtaken' });
  await group.clock.pass(6000);
  const leader = group.leader;
  assert.notEqual(leader, old);
  await write(group, leader, 3, 10);
  await group.clock.settle(leader.checkpointer.runRound());
  group.replies.length = 0;
  group.heal();
  await group.clock.pass(3000);
  assert.ok(countInstalls(old) >= 1);
  assert.deepEqual(group.replies, ['set lost 1 -> unknown']);
  assert.equal(old.slot.requests.loggedEntries, 0);
  assertConverged(group);
});

test('a pending follower read is rejected when a snapshot is installed, because a split may have moved its keys', async () => {
  const group = new GroupHarness(3, SHORT_LOG);
  const { laggard } = await withLaggingFollower(group);
  group.submit(laggard, 'read', 'get k0', { session: 'reader', followerRead: true, timeoutMs: 60_000 });
  group.heal();
  await group.clock.pass(2000);
  assert.equal(countInstalls(laggard), 1);
  assert.equal(group.replies.at(-1), 'get k0 -> notLeader');
});

test('transfers beyond the concurrency limit wait and do not fail', async () => {
  const group = new GroupHarness(5, SHORT_LOG, { ...SNAPSHOT, outgoingMax: 1 });
  const leader = await group.elect();
  const laggard = group.followers.slice(0, 2);
  await write(group, leader, 0, 3);
  for (const member of laggard) group.isolate(member);
  await write(group, leader, 3, 20);
  await group.clock.settle(leader.checkpointer.runRound());
  group.heal();
  await group.clock.pass(5000);
  assert.deepEqual(laggard.map(countInstalls), [1, 1]);
  assert.equal(leader.snapshots.stats.failed, 0);
  assertConverged(group);
});

test('the sender retries later if the receiver is busy, without counting a failure', async () => {
  const group = new GroupHarness(3, SHORT_LOG);
  const { leader, laggard } = await withLaggingFollower(group);
  let begins = 0;
  group.dropsSnapshotMessage = (from, to, stream, message) => {
    if (stream !== 'snapshot') return false;
    const begin = decodeSnapshotMessage(message);
    if (begin.kind !== 'begin' || ++begins > 2) return false;
    group.members[from - 1]!.snapshots.onAck(
      encodeSnapshotAck({ kind: 'busy', transferId: begin.transferId }),
    );
    assert.equal(to, laggard.id);
    return true;
  };
  group.heal();
  await group.clock.pass(3000);
  assert.equal(begins, 3);
  assert.deepEqual([leader.snapshots.stats.failed, leader.snapshots.stats.sent], [0, 1]);
  assert.equal(countInstalls(laggard), 1);
  assertConverged(group);
});
