/**
 * Tests a slot's replicas in a Raft group: the replies that clients get, and the messages that must wait for
 * durability.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FEATURE_LEVEL } from '../../src/cluster/features.js';
import { decodeEntry, encodeEntry } from '../../src/slot/model/log-entry.js';
import type { BinlogEntry } from '../../src/storage/binlog/binlog.js';
import { GroupHarness, type Member, SETTINGS } from './group-harness.js';

function commandEntries(member: Member): BinlogEntry[] {
  return member.binlog.batches
    .flat()
    .flatMap((record) => (record.kind === 'entries' ? record.entries : []))
    .filter(({ kind }) => kind === 'command');
}

test('a group elects a leader, serves writes and reads, and its replicas converge', async () => {
  const group = new GroupHarness(3);
  const leader = await group.elect();
  group.submit(leader, 'write', 'set a 1');
  group.submit(leader, 'read', 'get a');
  await group.clock.pass(300);
  assert.deepEqual(group.replies, ['set a 1 -> ok', 'get a -> 1@never']);
  for (const { slot } of group.members)
    assert.deepEqual([slot.appliedPosition, slot.state.keys], [leader.slot.appliedPosition, 1]);
});

test('writes that arrive during a sync are batched into one entry', async () => {
  const group = new GroupHarness(1);
  const leader = await group.elect();
  leader.binlog.autoFlush = false;
  for (const key of ['a', 'b']) group.submit(leader, 'write', `set ${key} 1`, { session: key });
  await group.settle();
  for (const key of ['c', 'd', 'e']) {
    group.submit(leader, 'write', `set ${key} 1`, { session: key });
    await group.settle();
  }
  assert.deepEqual(group.replies, []);
  leader.binlog.flush();
  await group.settle();
  leader.binlog.flush();
  await group.settle();
  const sizes = commandEntries(leader).map(({ data }) => decodeEntry(data).bodies.length);
  assert.deepEqual(sizes, [2, 3]);
  assert.equal(group.replies.length, 5);
});

test('a write that reaches a new leader before it may propose is acknowledged without extra delay', async () => {
  const group = new GroupHarness(3);
  const hasLeader = (): boolean => group.members.some(({ slot }) => slot.isLeader);
  for (let waitedMs = 0; waitedMs < 5000 && !hasLeader(); waitedMs++) await group.clock.pass(1);
  const { leader } = group;
  assert.notEqual(leader.slot.appliedPosition.term, leader.slot.status.term);
  group.submit(leader, 'write', 'set k 1');
  // This is enough time for a few round trips, but not for a heartbeat.
  await group.clock.pass(20);
  assert.deepEqual(group.replies, ['set k 1 -> ok']);
});

test('votes and append replies are sent only after their records are durable', async () => {
  const group = new GroupHarness(3);
  const leader = await group.elect();
  for (const member of group.followers) member.binlog.autoFlush = false;
  const eventCounts = group.followers.map(({ events }) => events.length);
  group.submit(leader, 'write', 'set a 1');
  await group.settle();
  await group.clock.pass(20);
  group.followers.forEach(({ events }, i) => {
    const since = events.slice(eventCounts[i]);
    assert.ok(since.includes('append entries+hardState'), since.join());
    assert.ok(!since.includes('send appendReply'), since.join());
  });
  assert.deepEqual(group.replies, []);
  group.followers[0]!.binlog.flush();
  await group.clock.pass(20);
  assert.deepEqual(group.replies, ['set a 1 -> ok']);
  // Votes too must be durable before they are sent.
  group.isolate(leader);
  const voters = group.members.filter(({ id }) => id !== leader.id);
  for (const { binlog } of voters) binlog.flush();
  await group.clock.pass(4000);
  for (const { events } of voters) {
    events.forEach((event, sent) => {
      if (event !== 'send vote' && event !== 'send voteReply') return;
      const save = events.lastIndexOf('append hardState', sent);
      assert.ok(
        events.slice(save, sent).includes('durable'),
        `${event} happened before its term was durable`,
      );
    });
  }
});

test('a single-voter leader acknowledges a write only after its own sync', async () => {
  const group = new GroupHarness(1);
  const leader = await group.elect();
  leader.binlog.autoFlush = false;
  group.submit(leader, 'write', 'set a 1');
  await group.clock.pass(500);
  assert.deepEqual(group.replies, []);
  leader.binlog.flush();
  await group.settle();
  assert.deepEqual(group.replies, ['set a 1 -> ok']);
});

test('a replica sends no messages after a failed binlog write', async () => {
  const group = new GroupHarness(3);
  const leader = await group.elect();
  const follower = group.followers[0]!;
  follower.binlog.autoFlush = false;
  group.submit(leader, 'write', 'set a 1');
  await group.clock.pass(50);
  const eventCount = follower.events.length;
  follower.binlog.fail();
  await group.clock.pass(500);
  assert.deepEqual(follower.fatal, ['Error: EIO']);
  assert.deepEqual(
    follower.events.slice(eventCount).filter((event) => event.startsWith('send')),
    [],
  );
});

test('a partitioned leader rejects unlogged writes at once, and logged writes once they are superseded', async () => {
  const group = new GroupHarness(3);
  const old = await group.elect();
  group.isolate(old);
  group.submit(old, 'write', 'set lost 1', { timeoutMs: 60_000 });
  await group.settle();
  await group.clock.pass(6000);
  const next = group.leader;
  assert.notEqual(next, old);
  group.submit(old, 'write', 'set refused 1');
  group.submit(next, 'write', 'set kept 1');
  await group.clock.pass(200);
  assert.deepEqual(group.replies, ['set refused 1 -> notLeader', 'set kept 1 -> ok']);
  group.heal();
  await group.clock.pass(3000);
  assert.equal(group.replies[2], 'set lost 1 -> notLeader');
  group.submit(group.leader, 'read', 'get lost');
  await group.clock.pass(500);
  assert.equal(group.replies[3], 'get lost -> (none)');
});

test('a partitioned leader serves no reads after its lease expires', async () => {
  const group = new GroupHarness(3);
  const old = await group.elect();
  group.isolate(old);
  await group.clock.pass(400);
  group.submit(old, 'read', 'get a', { timeoutMs: 60_000 });
  await group.clock.pass(6000);
  assert.deepEqual(group.replies, ['get a -> notLeader']);
});

test('a request for a different term is rejected immediately', async () => {
  const group = new GroupHarness(1);
  const leader = await group.elect();
  const { term } = leader.slot.status;
  group.submit(leader, 'write', 'set a 1', { term: term + 1 });
  group.submit(leader, 'write', 'set b 1', { term });
  await group.settle();
  assert.deepEqual(group.replies, ['set a 1 -> notLeader', 'set b 1 -> ok']);
});

test('rejects oversized writes without affecting their neighbors, and rejects writes when the disk is full', async () => {
  const group = new GroupHarness(1);
  const leader = await group.elect();
  leader.binlog.autoFlush = false;
  group.submit(leader, 'write', 'set first 1', { session: 'first' });
  await group.settle();
  group.submit(leader, 'write', 'set small 1', { session: 'small' });
  group.submit(leader, 'write', `set big ${'x'.repeat(1950)}`, { session: 'big' });
  group.submit(leader, 'write', `set huge ${'x'.repeat(4000)}`, { session: 'huge' });
  group.submit(leader, 'write', 'set after 1', { session: 'after' });
  leader.binlog.autoFlush = true;
  leader.binlog.flush();
  await group.settle();
  assert.deepEqual([...group.replies].sort(), [
    'set after 1 -> ok',
    'set big xxxx... -> ok',
    'set first 1 -> ok',
    'set huge xxx... -> tooLarge',
    'set small 1 -> ok',
  ]);
  group.replies.length = 0;
  leader.gauges.diskLow = true;
  group.submit(leader, 'write', 'set a 1');
  group.submit(leader, 'read', 'get small');
  await group.settle();
  assert.deepEqual(group.replies, ['set a 1 -> diskFull', 'get small -> 1@never']);
});

test('a replica stops applying at an entry with a newer feature level', async () => {
  const group = new GroupHarness(1);
  const leader = await group.elect();
  const entry = { timeMs: 1, seedHigh: 0, seedLow: 0, bodies: [] };
  const { raft } = leader.slot;
  raft.propose(encodeEntry({ ...entry, featureLevel: FEATURE_LEVEL + 1 }), group.nowMs);
  leader.slot.wake();
  await group.settle();
  const applied = leader.slot.appliedPosition.index;
  assert.match(
    leader.fatal.join(),
    /feature level \d+, but this build supports only up to \d+; restart this node with the newer/,
  );
  group.submit(leader, 'write', 'set a 1');
  await group.settle();
  assert.deepEqual([leader.slot.appliedPosition.index, group.replies], [applied, []]);
});

test("one client's pipeline gets larger entries than the writes of many clients", async () => {
  const writes = 2000;
  const countEntries = async (sessions: number) => {
    const raft = { ...SETTINGS.raft, proposalBytesMax: 1 << 20 };
    const group = new GroupHarness(1, {
      ...SETTINGS,
      raft,
      entryBytesTarget: 1 << 20,
      outstandingRequestsMax: writes,
    });
    const leader = await group.elect();
    const before = commandEntries(leader).length;
    for (let at = 0; at < writes; at++)
      group.submit(leader, 'write', `set k${at} 1`, { session: `${at % sessions}` });
    while (group.replies.length < writes) await group.settle();
    return commandEntries(leader).length - before;
  };
  assert.deepEqual([await countEntries(1), await countEntries(50)], [2, 12]);
});

test('only requests beyond the limit are rejected as busy', async () => {
  const group = new GroupHarness(1, { ...SETTINGS, outstandingRequestsMax: 3 });
  const leader = await group.elect();
  leader.binlog.autoFlush = false;
  for (const key of ['a', 'b', 'c', 'd']) group.submit(leader, 'write', `set ${key} 1`, { session: key });
  assert.deepEqual(group.replies, ['set d 1 -> busy']);
  await group.settle();
  leader.binlog.flush();
  await group.settle();
  assert.equal(group.replies.length, 4);
});

test('a logged write that times out has an unknown outcome', async () => {
  const group = new GroupHarness(1, { ...SETTINGS, requestTimeoutMs: 100 });
  const leader = await group.elect();
  leader.binlog.autoFlush = false;
  group.submit(leader, 'write', 'set a 1', { timeoutMs: 100 });
  await group.clock.pass(200);
  assert.deepEqual(group.replies, ['set a 1 -> unknown']);
  leader.binlog.flush();
  await group.settle();
  assert.equal(leader.slot.state.keys, 1);
  assert.equal(leader.slot.requests.outstanding, 0);
});

test('keys expire through the log on all replicas, even without traffic', async () => {
  const group = new GroupHarness(3);
  const leader = await group.elect();
  const atMs = Math.floor(leader.slot.clock.nowMs() + 2000);
  group.submit(leader, 'write', 'set a 1');
  group.submit(leader, 'write', `expire a ${atMs}`);
  await group.clock.pass(1500);
  for (const { slot } of group.members) assert.equal(slot.state.keys, 1);
  await group.clock.pass(1500);
  for (const { slot } of group.members)
    assert.deepEqual([slot.state.keys, slot.appliedPosition], [0, leader.slot.appliedPosition]);
});

/** Writes 2,500 keys with the same expiry time, and returns the leader shortly before that time. */
async function prepareMassExpiry(group: GroupHarness) {
  const leader = await group.elect();
  const atMs = Math.floor(leader.slot.clock.nowMs() + 1000);
  for (let key = 0; key < 2500; key++) {
    group.submit(leader, 'write', `set k${key} 1`);
    group.submit(leader, 'write', `expire k${key} ${atMs}`);
    if (key % 40 === 0) await group.clock.pass(3);
  }
  await group.clock.pass(20);
  assert.equal(leader.slot.state.keys, 2500);
  await group.clock.pass(atMs - leader.slot.clock.nowMs() - 10);
  return leader;
}

test('a mass expiry pauses for a nearly full write buffer, but not for other write pressure', async () => {
  const group = new GroupHarness(3);
  const leader = await prepareMassExpiry(group);
  leader.gauges.writePressure = () => 0.5;
  leader.gauges.isNearlyFull = true;
  await group.clock.pass(2000);
  assert.ok(leader.slot.state.keys > 0, 'the keys that clock entries left are not swept');
  leader.gauges.isNearlyFull = false;
  await group.clock.pass(2000);
  assert.equal(leader.slot.state.keys, 0);
});

test('the job scheduler learns of delayed commands, and of no others', async (context) => {
  const group = new GroupHarness(3);
  const leader = await group.elect();
  const { mock } = context.mock.method(leader.slot.env.jobs, 'onClientDelayed');
  const isReported = async (): Promise<boolean> => {
    mock.resetCalls();
    group.submit(leader, 'write', 'set a 1', { timeoutMs: SETTINGS.requestTimeoutMs });
    await group.clock.pass(500);
    return mock.callCount() > 0;
  };
  assert.equal(await isReported(), false);
  leader.gauges.applyHeld = true;
  assert.equal(await isReported(), true);
});

test('keys that expire together are removed quickly under continuous writes', async () => {
  const group = new GroupHarness(3);
  const leader = await prepareMassExpiry(group);
  // Keep a write queued whenever the leader can propose an entry.
  leader.binlog.autoFlush = false;
  let writes = 0;
  for (; writes < 400 && leader.slot.state.keys > 1; writes++) {
    group.submit(leader, 'write', 'set other 1');
    await group.clock.pass(1);
    leader.binlog.flush();
  }
  assert.equal(leader.slot.state.keys, 1, `after ${writes} writes`);
});

test('a read that finds an expired key waits for the clock entry to commit', async () => {
  const group = new GroupHarness(3);
  const leader = await group.elect();
  const atMs = Math.floor(leader.slot.clock.nowMs() + 50);
  group.submit(leader, 'write', 'set a 1');
  group.submit(leader, 'write', `expire a ${atMs}`);
  await group.clock.pass(45);
  group.replies.length = 0;
  const before = leader.slot.appliedPosition.index;
  await group.clock.pass(3);
  for (const { binlog } of group.followers) binlog.autoFlush = false;
  await group.clock.pass(4);
  group.submit(leader, 'read', 'get a');
  await group.clock.pass(100);
  assert.deepEqual(group.replies, []);
  for (const { binlog } of group.followers) {
    binlog.autoFlush = true;
    binlog.flush();
  }
  await group.clock.pass(100);
  assert.deepEqual(group.replies, ['get a -> (none)']);
  assert.ok(leader.slot.appliedPosition.index > before);
});

test('reads wait while a split is being applied', async () => {
  const group = new GroupHarness(1);
  const leader = await group.elect();
  const { state } = leader.slot;
  group.submit(leader, 'write', 'set a 1');
  await group.clock.pass(10);
  state.ownership.newSlot = { groupId: 9, interval: { from: 1, to: 2 }, keys: 0, members: [] };
  group.submit(leader, 'read', 'get a');
  await group.clock.pass(100);
  assert.deepEqual(group.replies, ['set a 1 -> ok']);
  state.ownership.newSlot = undefined;
  leader.slot.wake();
  await group.clock.pass(10);
  assert.deepEqual(group.replies.slice(1), ['get a -> 1@never']);
});

test('applying pauses during a write stall and resumes afterwards', async () => {
  const group = new GroupHarness(1);
  const leader = await group.elect();
  leader.gauges.applyHeld = true;
  group.submit(leader, 'write', 'set a 1');
  await group.clock.pass(100);
  assert.deepEqual(group.replies, []);
  leader.gauges.applyHeld = false;
  await group.clock.pass(200);
  assert.deepEqual(group.replies, ['set a 1 -> ok']);
});

test('a checkpoint compacts the log, and the buffer pool stays within its limit under a read-only load', async () => {
  const settings = { ...SETTINGS, logTailBytes: 1024, poolBytes: 20_000 };
  const group = new GroupHarness(1, settings);
  const leader = await group.elect();
  const value = 'x'.repeat(900);
  for (let key = 0; key < 2500; key++) {
    group.submit(leader, 'write', `set k${key} ${value}`, { session: `${key}` });
    if (key % 50 === 0) await group.settle();
  }
  await group.settle();
  await group.clock.settle(leader.checkpointer.runRound());
  assert.ok(leader.binlog.released > 0);
  assert.ok(leader.binlog.released <= leader.slot.appliedPosition.index);
  for (let key = 0; key < 200; key++) {
    group.submit(leader, 'read', `get k${key}`, { session: `r${key}` });
    await group.settle();
  }
  assert.equal(
    group.replies.filter((reply) => reply.startsWith('get') && reply.endsWith('@never')).length,
    200,
  );
  assert.ok(leader.slot.state.poolBytes < settings.poolBytes + 5000, `${leader.slot.state.poolBytes}`);
});

test('closing a slot completes all requests', async () => {
  const group = new GroupHarness(1);
  const leader = await group.elect();
  leader.binlog.autoFlush = false;
  group.submit(leader, 'write', 'set a 1', { session: 'a' });
  await group.settle();
  group.submit(leader, 'write', 'set b 1', { session: 'b' });
  group.submit(leader, 'read', 'get c', { session: 'c' });
  leader.slot.close();
  group.submit(leader, 'write', 'set d 1', { session: 'd' });
  assert.deepEqual([...group.replies].sort(), [
    'get c -> notLeader',
    'set a 1 -> unknown',
    'set b 1 -> notLeader',
    'set d 1 -> notLeader',
  ]);
});

test('during a leadership transfer each write is rejected or acknowledged, and the new leader has all acknowledged writes', async () => {
  const group = new GroupHarness(3);
  const leader = await group.elect();
  const target = group.followers[0]!;
  for (let key = 0; key < 5; key++) group.submit(leader, 'write', `set k${key} 1`, { session: `${key}` });
  await group.settle();
  assert.ok(leader.slot.transferLeadershipTo(target.id));
  for (let key = 5; key < 10; key++) group.submit(leader, 'write', `set k${key} 1`, { session: `${key}` });
  await group.clock.pass(1500);
  assert.equal(group.leader, target);
  assert.equal(group.replies.length, 10);
  const done = group.replies.filter((reply) => reply.endsWith('ok')).length;
  assert.equal(target.slot.state.keys, done);
  assert.ok(
    group.replies.every((reply) => /ok|notLeader/.test(reply)),
    group.replies.join(),
  );
});

test('a follower serves only follower reads, and they see all earlier committed writes', async () => {
  const group = new GroupHarness(3);
  const leader = await group.elect();
  const [follower] = group.followers;
  group.submit(leader, 'write', 'set a 1');
  while (group.replies.length === 0) await group.clock.pass(1);
  group.submit(follower!, 'read', 'get a', { followerRead: true });
  group.submit(follower!, 'read', 'get a');
  group.submit(follower!, 'write', 'set a 2', { followerRead: true });
  await group.clock.pass(300);
  assert.deepEqual(group.replies.sort(), [
    'get a -> 1@never',
    'get a -> notLeader',
    'set a 1 -> ok',
    'set a 2 -> notLeader',
  ]);
});

test('a partitioned follower rejects a follower read instead of returning stale data', async () => {
  const group = new GroupHarness(3);
  const leader = await group.elect();
  group.submit(leader, 'write', 'set a 1');
  await group.clock.pass(300);
  const [follower] = group.followers;
  group.isolate(follower!);
  group.submit(leader, 'write', 'set a 2');
  group.submit(follower!, 'read', 'get a', { followerRead: true });
  await group.clock.pass(4000);
  assert.deepEqual(group.replies, ['set a 1 -> ok', 'set a 2 -> ok', 'get a -> notLeader']);
});

test('a follower does not expire a key by its own clock', async () => {
  const group = new GroupHarness(3);
  const leader = await group.elect();
  group.submit(leader, 'write', 'set a 1');
  group.submit(leader, 'write', `expire a ${1_700_000_000_000 + Math.ceil(group.nowMs) + 200}`);
  await group.clock.pass(150);
  // Keep the clock entry that removes the key from becoming durable.
  for (const { binlog } of group.members) binlog.autoFlush = false;
  await group.clock.pass(100);
  const [follower] = group.followers;
  group.submit(follower!, 'read', 'get a', { followerRead: true });
  await group.clock.pass(50);
  assert.equal(group.replies.at(-1), 'get a -> notLeader');
});
