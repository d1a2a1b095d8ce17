/**
 * Tests a Raft group of an async table: the leader acknowledges writes before they are committed, and rolls
 * them back if they are lost.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { AckReply } from '../../src/slot/requests/wait-acks.js';
import { GroupHarness, type Member, SETTINGS, SNAPSHOT } from './group-harness.js';

function asyncGroup(size = 3, settings = SETTINGS): GroupHarness {
  return new GroupHarness(size, settings, SNAPSHOT, true);
}

/** Elects a leader, partitions it from its followers, and then sends it the given writes. */
async function isolatedLeader(group: GroupHarness, ...commands: readonly string[]): Promise<Member> {
  const leader = await group.elect();
  group.submit(leader, 'write', 'set base 1');
  await group.clock.pass(300);
  group.isolate(leader);
  for (const command of commands) group.submit(leader, 'write', command);
  await group.settle();
  return leader;
}

function readLocally(group: GroupHarness, member: Member, key: string): Promise<string> {
  group.submit(member, 'read', `get ${key}`, { session: `reader of ${key}`, followerRead: true });
  return group.clock.pass(1000).then(() => group.replies.pop()!);
}

test('an async leader acknowledges a write once it is in its binlog, before sync and replication', async () => {
  const group = asyncGroup();
  const leader = await isolatedLeader(group);
  leader.binlog.autoFlush = false;
  group.submit(leader, 'write', 'set a 1');
  await group.settle();
  assert.deepEqual(group.replies, ['set base 1 -> ok', 'set a 1 -> ok']);
  assert.ok(leader.events.at(-1) !== 'durable' && leader.events.includes('write entries+hardState'));
  assert.equal(leader.slot.hasUncommitted, true);
});

test('a quorum leader does not acknowledge a write before it is replicated', async () => {
  const group = new GroupHarness(3);
  await isolatedLeader(group, 'set a 1');
  assert.deepEqual(group.replies, ['set base 1 -> ok']);
});

test("the leader's own log counts toward the commit index only after it is synced", async () => {
  const group = asyncGroup(1);
  const leader = await group.elect();
  leader.binlog.autoFlush = false;
  group.submit(leader, 'write', 'set a 1');
  await group.settle();
  assert.deepEqual(group.replies, ['set a 1 -> ok']);
  const { commitIndex, lastIndex } = leader.slot.status;
  assert.equal(commitIndex, lastIndex - 1);
  leader.binlog.autoFlush = true;
  await group.clock.pass(1000);
  assert.equal(
    leader.slot.status.commitIndex,
    lastIndex,
    'the entry is synced within a second, even without further writes',
  );
  assert.equal(leader.slot.hasUncommitted, false);
});

test('an async leader without a quorum limits its uncommitted log and steps down', async () => {
  const raft = { ...SETTINGS.raft, uncommittedBytesMax: 1000 };
  const group = asyncGroup(3, { ...SETTINGS, raft });
  const leader = await isolatedLeader(group);
  for (let i = 0; i < 50; i++) {
    group.submit(leader, 'write', `set k${i} ${'x'.repeat(100)}`, { session: `s${i}` });
    await group.settle();
  }
  const replied = group.replies.filter((reply) => reply.endsWith('ok')).length;
  assert.ok(replied > 3 && replied < 15, `${replied} writes were acknowledged`);
  await group.clock.pass(1500);
  assert.equal(leader.slot.isLeader, false);
  group.submit(leader, 'write', 'set late 1');
  assert.equal(group.replies.at(-1), 'set late 1 -> notLeader');
});

test('writes truncated by a new leader are rolled back and counted as lost', async () => {
  const group = asyncGroup();
  const leader = await isolatedLeader(group, 'set a lost', 'set a lost2', 'del base');
  assert.equal(leader.slot.state.keys, 1);
  await group.clock.pass(4000);
  const next = group.leader;
  assert.notEqual(next, leader);
  group.submit(next, 'write', 'set a kept');
  await group.clock.pass(300);
  group.heal();
  await group.clock.pass(1000);
  assert.deepEqual(leader.slot.appliedPosition, next.slot.appliedPosition);
  assert.ok(leader.events.includes('back to 0'), leader.events.join('\n'));
  assert.ok(leader.events.includes('cut 3 2 0'));
  for (const member of group.members) {
    assert.equal(await readLocally(group, member, 'a'), 'get a -> kept@never');
    assert.equal(await readLocally(group, member, 'base'), 'get base -> 1@never');
    assert.deepEqual(member.fatal, []);
  }
  assert.ok(
    group.members.every(
      (member) => member === leader || !member.events.some((event) => event.startsWith('cut')),
    ),
  );
});

test('a rollback starts from the newest checkpoint, which never contains uncommitted entries', async () => {
  const group = asyncGroup();
  const leader = await group.elect();
  group.submit(leader, 'write', 'set base 1');
  // Wait until the leader has synced the entry too.
  await group.clock.pass(700);
  await group.clock.settle(leader.checkpointer.runRound());
  const stored = leader.slot.stored!.meta.appliedIndex;
  group.isolate(leader);
  group.submit(leader, 'write', 'set a lost');
  await group.settle();
  // The frozen checkpoint waits for a commit that never comes, but does not block later rounds.
  await group.clock.settle(leader.checkpointer.runRound());
  await group.clock.settle(leader.checkpointer.runRound());
  group.submit(leader, 'write', 'clear');
  await group.settle();
  await group.clock.settle(leader.checkpointer.runRound());
  assert.equal(leader.slot.stored!.meta.appliedIndex, stored);
  await group.clock.pass(4000);
  group.submit(group.leader, 'write', 'set b 2');
  await group.clock.pass(300);
  group.heal();
  await group.clock.pass(1000);
  assert.ok(leader.events.includes(`back to ${stored}`), leader.events.join('\n'));
  assert.ok(leader.events.includes('cut 2 1 0'));
  await group.clock.settle(leader.checkpointer.runRound());
  assert.equal(leader.slot.stored!.meta.appliedIndex, leader.slot.appliedPosition.index);
  assert.equal(await readLocally(group, leader, 'a'), 'get a -> (none)');
  assert.equal(await readLocally(group, leader, 'base'), 'get base -> 1@never');
});

test('a checkpoint frozen ahead of the commit index is written once that index commits, while writes continue', async () => {
  const group = asyncGroup();
  const leader = await isolatedLeader(group, 'set a 1');
  await group.clock.settle(leader.checkpointer.runRound());
  const { index } = leader.slot.appliedPosition;
  group.submit(leader, 'write', 'set a 2');
  await group.settle();
  assert.equal(leader.slot.stored, undefined);
  group.heal();
  await group.clock.pass(800);
  await group.clock.settle(leader.checkpointer.runRound());
  assert.equal(
    leader.slot.stored!.meta.appliedIndex,
    index,
    'the checkpoint has the index at which it was frozen',
  );
  await group.clock.settle(leader.checkpointer.runRound());
  assert.equal(leader.slot.stored!.meta.appliedIndex, leader.slot.appliedPosition.index);
});

test('a former leader does not expose uncommitted writes to follower reads', async () => {
  const group = asyncGroup();
  const leader = await isolatedLeader(group, 'set a lost');
  await group.clock.pass(4000);
  assert.equal(leader.slot.isLeader, false);
  assert.equal(leader.slot.hasUncommitted, true);
  group.heal();
  for (let i = 0; i < 40; i++) {
    group.submit(leader, 'read', 'get a', { session: `reader ${i}`, followerRead: true });
    await group.clock.pass(10);
  }
  await group.clock.pass(1000);
  const seen = new Set(group.replies.filter((reply) => reply.startsWith('get a')));
  assert.ok(seen.has('get a -> (none)') && !seen.has('get a -> lost@never'), [...seen].join());
});

test('a deposed leader does not acknowledge a write that is only in its own binlog', async () => {
  const group = asyncGroup();
  const leader = await isolatedLeader(group);
  group.submit(leader, 'write', 'set a 1');
  // The entry is written, but the leader learns of a newer term before the loop iteration that would apply
  // it.
  const [other] = group.members.filter((member) => member !== leader);
  leader.slot.receive({
    kind: 'heartbeat',
    from: other!.id,
    to: leader.id,
    term: leader.slot.status.term + 5,
    commit: 0,
    readRound: 0,
    sentAtMs: 0,
    quiesce: false,
  });
  await group.clock.pass(6000);
  const reply = group.replies.find((one) => one.startsWith('set a'));
  assert.ok(reply === 'set a 1 -> notLeader' || reply === 'set a 1 -> unknown', reply);
});

function queryAcks(member: Member, needed: number, deadlineMs: number): AckReply[] {
  const replies: AckReply[] = [];
  const { index, term } = member.slot.appliedPosition;
  member.slot.queryAcks({ index, term, needed, deadlineMs, reply: (reply) => void replies.push(reply) });
  return replies;
}

for (const isAsync of [false, true]) {
  test(`WAIT counts the followers that have synced a write, in ${isAsync ? 'async' : 'quorum'} mode`, async () => {
    const group = new GroupHarness(3, SETTINGS, SNAPSHOT, isAsync);
    const leader = await group.elect();
    const [slow] = group.followers;
    slow!.binlog.autoFlush = false;
    group.submit(leader, 'write', 'set a 1');
    await group.clock.pass(200);
    assert.equal(group.replies.at(-1), 'set a 1 -> ok');
    assert.deepEqual(queryAcks(group.followers[1]!, 1, 1e9), [{ kind: 'rejected' }]);
    const one = queryAcks(leader, 1, 1e9);
    const two = queryAcks(leader, 2, 1e9);
    const late = queryAcks(leader, 2, group.nowMs + 50);
    await group.clock.pass(100);
    assert.deepEqual(one, [{ kind: 'acks', count: 1, lost: false }]);
    assert.deepEqual(late, [{ kind: 'acks', count: 1, lost: false }]);
    assert.deepEqual(two, []);
    slow!.binlog.flush();
    await group.clock.pass(100);
    assert.deepEqual(two, [{ kind: 'acks', count: 2, lost: false }]);
  });
}

test('WAIT counts no replicas for a write that was lost in a failover', async () => {
  const group = asyncGroup();
  const leader = await isolatedLeader(group, 'set a lost');
  const lost = leader.slot.appliedPosition;
  await group.clock.pass(4000);
  const replies: AckReply[] = [];
  const next = group.leader;
  next.slot.queryAcks({ ...lost, needed: 1, deadlineMs: 1e9, reply: (reply) => void replies.push(reply) });
  await group.settle();
  assert.deepEqual(replies, [{ kind: 'acks', count: 0, lost: true }]);
});
