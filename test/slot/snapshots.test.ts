/** Replicas brought up by a snapshot: one that lags behind a log already cut, one that is born empty, and what may come in between. */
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
import { Group, type Member, SETTINGS, SNAPSHOT } from './group.js';

/** Every entry goes as soon as it is in the engine. */
const SHORT_LOG = { ...SETTINGS, logTailBytes: 1 };

async function write(group: Group, leader: Member, from: number, to: number): Promise<void> {
  for (let key = from; key < to; key++) {
    group.ask(leader, 'write', `set k${key} ${'v'.repeat(30)}`, { session: `${key}` });
    await group.settle();
  }
  await group.clock.pass(20);
}

/** A leader whose log starts after what one of its followers has. */
async function lagging(
  group: Group,
): Promise<{ readonly leader: Member; readonly late: Member; readonly other: Member }> {
  const leader = await group.elect();
  const [late, other] = group.followers as [Member, Member];
  await write(group, leader, 0, 3);
  group.isolate(late);
  group.ask(leader, 'write', 'set k0 changed');
  await write(group, leader, 3, 20);
  await group.clock.settle(leader.checkpointer.runRound());
  assert.ok(leader.binlog.released > late.slot.appliedPosition.index);
  return { leader, late, other };
}

function assertSame(group: Group): void {
  const [first, ...others] = group.members.map(({ slot }) => [
    slot.appliedPosition,
    slot.state.keys,
    slot.clock.lastStampMs,
  ]);
  for (const other of others) assert.deepEqual(other, first);
  for (const { fatal } of group.members) assert.deepEqual(fatal, []);
}

function installs(member: Member): number {
  return member.events.filter((event) => event.startsWith('snapshot at')).length;
}

/** A read as that member would answer it, were it leading. */
async function readAt(group: Group, member: Member, key: string): Promise<string | undefined> {
  if (!member.slot.isLeader) {
    assert.ok(group.leader.slot.transferLeadershipTo(member.id));
    await group.clock.pass(1500);
  }
  group.ask(member, 'read', `get ${key}`, { session: 'reader' });
  await group.clock.pass(300);
  return group.replies.at(-1);
}

test('a follower that lags beyond the kept log gets the state, goes on from there, and can lead', async () => {
  const group = new Group(3, SHORT_LOG);
  const { leader, late } = await lagging(group);
  group.heal();
  await group.clock.pass(2000);
  assert.equal(installs(late), 1);
  assert.equal(leader.snapshots.stats.sent, 1);
  assert.equal(late.snapshots.stats.received, 1);
  assertSame(group);
  // No checkpoint has been made since: what the engine holds is what was received.
  assert.deepEqual(late.slot.stored, { stateId: late.slot.state.stateId, meta: late.slot.stored!.meta });
  assert.deepEqual(late.slot.stored!.meta, leader.slot.stored!.meta);
  await write(group, leader, 20, 25);
  assertSame(group);
  assert.equal(await readAt(group, late, 'k7'), `get k7 -> ${'v'.repeat(30)}@never`);
  // It was in memory here, as it was before.
  assert.equal(await readAt(group, late, 'k0'), 'get k0 -> changed@never');
  assert.equal(installs(late), 1);
});

test('a replica born empty is brought up by a snapshot, although the log is whole and nothing was ever checkpointed', async () => {
  const group = new Group(1);
  const leader = await group.elect();
  await write(group, leader, 0, 10);
  const learner = group.join();
  const noChange = { add: [], addLearners: [], remove: [], transition: 'auto' } as const;
  leader.slot.raft.proposeConfiguration({ ...noChange, addLearners: [learner.id] }, group.nowMs);
  leader.scheduler.wake(leader.slot);
  await group.clock.pass(3000);
  assert.equal(installs(learner), 1);
  assertSame(group);
  assert.deepEqual(learner.slot.status.configuration.learners, [learner.id]);
  leader.slot.raft.proposeConfiguration({ ...noChange, add: [learner.id] }, group.nowMs);
  leader.scheduler.wake(leader.slot);
  await group.clock.pass(1000);
  assert.equal(await readAt(group, learner, 'k3'), `get k3 -> ${'v'.repeat(30)}@never`);
  assertSame(group);
});

test('keys with an expiry arrive with it and die with the others', async () => {
  const group = new Group(3, SHORT_LOG);
  const { leader, late } = await lagging(group);
  const atMs = Math.floor(leader.slot.clock.nowMs() + 4000);
  group.ask(leader, 'write', `expire k5 ${atMs}`);
  await group.clock.pass(50);
  await group.clock.settle(leader.checkpointer.runRound());
  group.heal();
  await group.clock.pass(2000);
  assert.equal(late.slot.state.expiry.nextMs, atMs);
  assert.equal(late.slot.state.keys, 20);
  await group.clock.pass(4000);
  assert.equal(late.slot.state.keys, 19);
  assertSame(group);
});

test('chunks, answers and ends may get lost: the transfer falls silent, and another one makes it', async () => {
  for (const kind of ['begin', 'chunk', 'end', 'written', 'installed']) {
    const group = new Group(3, SHORT_LOG);
    const { late } = await lagging(group);
    let lost = 0;
    group.losesSnapshot = (_from, _to, lane, message) => {
      const said = lane === 'snapshot' ? decodeSnapshotMessage(message) : decodeSnapshotAck(message);
      return said.kind === kind && ++lost === 1;
    };
    group.heal();
    await group.clock.pass(5000);
    assert.ok(lost > 0, kind);
    assert.ok(installs(late) >= 1, kind);
    assertSame(group);
    await group.clock.settle(late.checkpointer.runRound());
    const { unreferenced, byReplica } = await readStoredStates(late.engine);
    assert.deepEqual([...unreferenced.keys()], [], `${kind}: rows of a failed transfer stay`);
    assert.equal(byReplica.size, 1);
  }
});

test('a snapshot holds the rows of its own index although checkpoints change them during the transfer', async () => {
  const group = new Group(3, SHORT_LOG, { ...SNAPSHOT, bytesPerSecond: 500 });
  const { leader, late } = await lagging(group);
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
  // The sender has opened its view when it sends `begin`, and reads no row before the answer.
  const held: (() => void)[] = [];
  group.losesSnapshot = (_from, _to, lane, message) => {
    if (lane === 'snapshot' || !isHeldBack) return false;
    held.push(() => leader.snapshots.onAck(message));
    return true;
  };
  group.heal();
  await until('the transfer to begin', () => held.length > 0);
  await write(group, leader, 18, 24);
  group.ask(leader, 'write', 'set k1 changed');
  group.ask(leader, 'write', 'del k2');
  await group.clock.pass(20);
  await group.clock.settle(leader.checkpointer.runRound());
  assert.ok(leader.slot.stored!.meta.appliedIndex > meta.appliedIndex);
  isHeldBack = false;
  for (const deliver of held) deliver();
  await until('the installation', () => installs(late) > 0);
  assert.deepEqual(await rowsOf(late, late.slot.stored!.stateId), expected);
  await group.clock.pass(1000);
  assertSame(group);
  await group.clock.settle(leader.checkpointer.runRound());
  const { unreferenced } = await readStoredStates(leader.engine);
  assert.deepEqual([...unreferenced.keys()], [], 'the undo rows are cleared');
});

test('a new leader in the middle of it: the old transfer ends, the new leader sends its own', async () => {
  const group = new Group(3, SHORT_LOG, { ...SNAPSHOT, bytesPerSecond: 500 });
  const { leader, late, other } = await lagging(group);
  await group.clock.settle(other.checkpointer.runRound());
  group.heal();
  await group.clock.pass(500);
  assert.equal(leader.snapshots.active, 1);
  assert.ok(leader.slot.transferLeadershipTo(other.id));
  await group.clock.pass(10_000);
  assert.equal(leader.snapshots.stats.sent, 0);
  assert.ok(leader.snapshots.stats.failed >= 1);
  assert.equal(other.snapshots.stats.sent, 1);
  assert.equal(installs(late), 1);
  assertSame(group);
});

test('a state cleared while it is sent: what arrives is the state before, and the log brings the clearing', async () => {
  const group = new Group(3, SHORT_LOG, { ...SNAPSHOT, bytesPerSecond: 500 });
  const { leader, late } = await lagging(group);
  group.heal();
  await group.clock.pass(500);
  assert.equal(leader.snapshots.active, 1);
  group.ask(leader, 'write', 'clear');
  await write(group, leader, 0, 2);
  for (let round = 0; round < 3; round++) await group.clock.settle(leader.checkpointer.runRound());
  await group.clock.pass(10_000);
  assert.equal(installs(late), 1);
  assert.equal(late.slot.state.keys, 2);
  assertSame(group);
});

test('the log behind a snapshot under way is kept for its member, and beyond the bound it is not', async () => {
  for (const [logBytesMax, sent] of [
    [1 << 20, 1],
    [200, 2],
  ] as const) {
    const group = new Group(3, SHORT_LOG, { ...SNAPSHOT, bytesPerSecond: 1000, logBytesMax });
    const { leader, late } = await lagging(group);
    group.heal();
    await group.clock.pass(300);
    assert.equal(leader.snapshots.active, 1);
    await write(group, leader, 20, 40);
    await group.clock.settle(leader.checkpointer.runRound());
    await group.clock.pass(10_000);
    assert.equal(leader.snapshots.stats.sent, sent, `bound ${logBytesMax}`);
    assert.equal(installs(late), sent);
    assertSame(group);
  }
});

test('nothing of the group is heard between the mark and the switch, and what is sent meanwhile is not missed', async () => {
  const group = new Group(3, SHORT_LOG);
  const { leader, late } = await lagging(group);
  group.heal();
  late.binlog.prompt = false;
  const marked = (): boolean => late.events.includes('append snapshot');
  for (let ms = 0; ms < 3000 && !marked(); ms += 10) {
    await group.clock.pass(10);
    if (!marked()) late.binlog.flush();
  }
  assert.ok(marked());
  const mark = late.events.length;
  await write(group, leader, 20, 23);
  await group.clock.pass(500);
  assert.deepEqual(late.events.slice(mark), []);
  assert.equal(late.slot.freeze(), undefined);
  late.binlog.prompt = true;
  late.binlog.flush();
  await group.clock.pass(2000);
  assertSame(group);
});

test('a client whose write was overtaken by a snapshot is told that its fate is unknown, and its lane goes on', async () => {
  const group = new Group(3, SHORT_LOG);
  const old = await group.elect();
  await write(group, old, 0, 3);
  group.isolate(old);
  group.ask(old, 'write', 'set lost 1', { forMs: 600_000, session: 'overtaken' });
  await group.clock.pass(6000);
  const leader = group.leader;
  assert.notEqual(leader, old);
  await write(group, leader, 3, 10);
  await group.clock.settle(leader.checkpointer.runRound());
  group.replies.length = 0;
  group.heal();
  await group.clock.pass(3000);
  assert.ok(installs(old) >= 1);
  assert.deepEqual(group.replies, ['set lost 1 -> unknown']);
  assert.equal(old.slot.requests.loggedEntries, 0);
  assertSame(group);
});

test('a read that waits at a follower is not answered by a snapshot, whose keys may be others after a split', async () => {
  const group = new Group(3, SHORT_LOG);
  const { late } = await lagging(group);
  group.ask(late, 'read', 'get k0', { session: 'reader', here: true, forMs: 60_000 });
  group.heal();
  await group.clock.pass(2000);
  assert.equal(installs(late), 1);
  assert.equal(group.replies.at(-1), 'get k0 -> notLeader');
});

test('no more than so many at once, either way; the others wait their turn', async () => {
  const group = new Group(5, SHORT_LOG, { ...SNAPSHOT, outgoingMax: 1 });
  const leader = await group.elect();
  const late = group.followers.slice(0, 2);
  await write(group, leader, 0, 3);
  for (const member of late) group.isolate(member);
  await write(group, leader, 3, 20);
  await group.clock.settle(leader.checkpointer.runRound());
  group.heal();
  await group.clock.pass(5000);
  assert.deepEqual(late.map(installs), [1, 1]);
  assert.equal(leader.snapshots.stats.failed, 0);
  assertSame(group);
});

test('a node that takes in enough already is not bothered for a while, and loses nothing by it', async () => {
  const group = new Group(3, SHORT_LOG);
  const { leader, late } = await lagging(group);
  let said = 0;
  group.losesSnapshot = (from, to, lane, message) => {
    if (lane !== 'snapshot') return false;
    const begin = decodeSnapshotMessage(message);
    if (begin.kind !== 'begin' || ++said > 2) return false;
    group.members[from - 1]!.snapshots.onAck(
      encodeSnapshotAck({ kind: 'busy', transferId: begin.transferId }),
    );
    assert.equal(to, late.id);
    return true;
  };
  group.heal();
  await group.clock.pass(3000);
  assert.equal(said, 3);
  assert.deepEqual([leader.snapshots.stats.failed, leader.snapshots.stats.sent], [0, 1]);
  assert.equal(installs(late), 1);
  assertSame(group);
});
