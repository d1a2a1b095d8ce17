/**
 * Tests the key locks of cross-slot transactions at a participant. A locked key is unavailable to other
 * requests, in any arrival order and across leader changes.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { releaseLocksCommand, type TwoPhaseCommand } from '../../src/slot/model/internal-commands.js';
import { type KeyLockSet, LockTable } from '../../src/slot/model/lock-table.js';
import { encodeWriteSet } from '../../src/slot/state/write-set.js';
import { decodeLock, encodeLock, KeyLocks, lockRecordName } from '../../src/slot/txn/key-locks.js';
import { formatOutcome, GroupHarness, SETTINGS } from './group-harness.js';
import { argv } from './tiny-machine.js';

const TXN_ID = '7.1.x.1';
const KEY = Buffer.from('k');
const LOCK: TwoPhaseCommand = { kind: 'lock', txnId: TXN_ID, waits: false, exclusive: [KEY], shared: [] };
const RELEASE = releaseLocksCommand(TXN_ID);

/** Returns the replies, excluding those to internal commands. */
function clientReplies({ replies }: GroupHarness): readonly string[] {
  return replies.filter((reply) => !reply.startsWith('step '));
}

test('a write delayed by its own session still waits for a lock that was taken meanwhile', async () => {
  const group = new GroupHarness(1);
  const leader = await group.elect();
  group.submit(leader, 'write', 'set k old');
  await group.settle();
  // This read covers the whole slot, so the session's next write waits for it. The lock does not wait.
  group.submit(leader, 'read', 'size', { session: 'a' });
  group.submit(leader, 'write', 'set k new', { session: 'a' });
  group.submit(leader, 'read', 'get k', { session: 'a' });
  group.submit(leader, 'write', LOCK, { session: 'unit' });
  await group.settle();
  assert.deepEqual(clientReplies(group), ['set k old -> ok', 'size -> 1']);
  group.submit(leader, 'write', RELEASE, { session: 'unit' });
  await group.settle();
  assert.deepEqual(clientReplies(group).slice(2), ['set k new -> ok', 'get k -> new@never']);
});

test('a read of several keys between two writes waits for a lock that is on its way to the log', async () => {
  const group = new GroupHarness(1);
  const leader = await group.elect();
  group.submit(leader, 'write', LOCK, { session: 'unit' });
  group.submit(leader, 'write', 'set other old');
  const body = { kind: 'atomic', commands: ['get k', 'get other'].map(argv) } as const;
  leader.slot.execute(
    {
      session: 's',
      kind: 'read',
      body,
      allowFollowerRead: false,
      deadlineMs: Infinity,
      done: (outcome) => group.replies.push(formatOutcome(outcome)),
    },
    0,
  );
  group.submit(leader, 'write', 'set other new');
  await group.settle();
  assert.deepEqual(clientReplies(group), ['set other old -> ok']);
  group.submit(leader, 'write', RELEASE, { session: 'unit' });
  await group.settle();
  assert.match(clientReplies(group).slice(1).join(), /old@never,set other new -> ok$/);
});

test('a read of one key waits for a lock that precedes the write of its session in the log', async () => {
  const group = new GroupHarness(1);
  const leader = await group.elect();
  group.submit(leader, 'write', LOCK, { session: 'unit' });
  group.submit(leader, 'write', 'set other old');
  group.submit(leader, 'read', 'get k');
  await group.settle();
  assert.deepEqual(clientReplies(group), ['set other old -> ok']);
  group.submit(leader, 'write', RELEASE, { session: 'unit' });
  await group.settle();
  assert.match(clientReplies(group)[1]!, /^get k -> /);
});

test('a new leader honors existing locks', async () => {
  const group = new GroupHarness(3);
  const first = await group.elect();
  group.submit(first, 'write', LOCK, { session: 'unit' });
  await group.clock.pass(200);
  group.isolate(first);
  await group.clock.pass(5000);
  const next = group.leader;
  assert.notEqual(next, first);
  group.submit(next, 'write', 'set k new');
  group.submit(next, 'read', 'get other', { session: 'b' });
  await group.clock.pass(200);
  assert.deepEqual(clientReplies(group), ['get other -> (none)']);
  group.submit(next, 'write', RELEASE, { session: 'unit' });
  await group.clock.pass(200);
  assert.deepEqual(clientReplies(group).slice(1), ['set k new -> ok']);
});

test('a read at a new leader that is still applying waits for locks committed before the read', async () => {
  const group = new GroupHarness(3);
  const first = await group.elect();
  group.submit(first, 'write', 'set k old');
  await group.clock.pass(200);
  const next = group.followers[0]!;
  next.gauges.applyHeld = true;
  group.submit(first, 'write', LOCK, { session: 'unit' });
  await group.clock.pass(200);
  assert.match(
    group.replies.at(-1)!,
    /^step lock/,
    'the transaction has its lock, and may commit before the read arrives',
  );
  first.slot.transferLeadershipTo(next.id);
  await group.clock.pass(200);
  assert.equal(group.leader, next);
  group.submit(next, 'read', 'get k', { session: 'b' });
  next.gauges.applyHeld = false;
  next.slot.wake();
  await group.clock.pass(200);
  assert.deepEqual(clientReplies(group), ['set k old -> ok']);
  group.submit(next, 'write', RELEASE, { session: 'unit' });
  await group.clock.pass(200);
  assert.deepEqual(clientReplies(group).slice(1), ['get k -> old@never']);
});

test('a locked key expires only after the lock is released', async () => {
  const group = new GroupHarness(1);
  const leader = await group.elect();
  group.submit(leader, 'write', 'set k v');
  group.submit(leader, 'write', `expire k ${leader.slot.clock.nowMs() + 500}`);
  group.submit(leader, 'write', LOCK, { session: 'unit' });
  await group.clock.pass(2000);
  group.submit(leader, 'write', 'set other v');
  await group.settle();
  assert.equal(leader.slot.state.keys, 2);
  group.submit(leader, 'write', RELEASE, { session: 'unit' });
  await group.clock.pass(1000);
  assert.equal(leader.slot.state.keys, 1);
});

test('requests that wait for a key run right after the entry that releases it', async () => {
  const group = new GroupHarness(1);
  const leader = await group.elect();
  group.submit(leader, 'write', LOCK, { session: 'unit' });
  await group.settle();
  group.submit(leader, 'write', 'set k new', { session: 'a' });
  group.submit(leader, 'read', 'get k', { session: 'b' });
  await group.settle();
  leader.binlog.autoFlush = false;
  group.submit(leader, 'write', RELEASE, { session: 'unit' });
  await group.settle();
  // Both entries are in the log, but neither is durable yet.
  assert.equal(leader.slot.status.lastIndex - leader.slot.appliedPosition.index, 2);
  assert.deepEqual(clientReplies(group), []);
  leader.binlog.autoFlush = true;
  leader.binlog.flush();
  await group.settle();
  assert.deepEqual([...clientReplies(group)].sort(), ['get k -> new@never', 'set k new -> ok']);
});

test('a shared lock allows reads, blocks writes and does not overtake a waiting lock', async () => {
  const group = new GroupHarness(1);
  const leader = await group.elect();
  const submit = (command: string | TwoPhaseCommand, session: string): void =>
    group.submit(leader, 'write', command, { session });
  const share = (txnId: string): TwoPhaseCommand => ({ ...LOCK, txnId, exclusive: [], shared: [KEY] });
  group.submit(leader, 'write', 'set k v');
  submit(share('one'), 'one');
  submit(share('two'), 'two');
  await group.settle();
  group.submit(leader, 'read', 'get k', { session: 'a' });
  await group.settle();
  assert.deepEqual(clientReplies(group), ['set k v -> ok', 'get k -> v@never']);
  submit({ ...LOCK, txnId: 'owner', waits: true }, 'owner');
  submit(share('three'), 'three');
  await group.settle();
  assert.deepEqual(group.replies.slice(-1), ['step lock three -> busy']);
  submit(releaseLocksCommand('one'), 'one');
  submit('set k new', 'b');
  await group.settle();
  submit(releaseLocksCommand('two'), 'two');
  await group.settle();
  assert.match(group.replies.at(-1)!, /^step lock owner/);
  submit(releaseLocksCommand('owner'), 'owner');
  await group.settle();
  assert.equal(group.replies.at(-1), 'set k new -> ok');
});

test('a transaction gets keys whose release is already queued, without a retry', async () => {
  const group = new GroupHarness(1);
  const leader = await group.elect();
  const next = { ...LOCK, txnId: '7.1.x.2' } as const;
  group.submit(leader, 'write', LOCK, { session: 'unit' });
  await group.settle();
  group.submit(leader, 'write', next, { session: 'next' });
  await group.settle();
  assert.deepEqual(group.replies.slice(1), ['step lock 7.1.x.2 -> busy']);
  group.submit(leader, 'write', RELEASE, { session: 'unit' });
  group.submit(leader, 'write', next, { session: 'next' });
  group.submit(leader, 'write', 'set k new');
  await group.settle();
  assert.match(group.replies.at(-1)!, /^step lock 7.1.x.2 -> (?!busy)/);
  assert.deepEqual(clientReplies(group), []);
});

test('a slot at its request limit still accepts the release of a lock', async () => {
  const group = new GroupHarness(1, { ...SETTINGS, outstandingRequestsMax: 3 });
  const leader = await group.elect();
  group.submit(leader, 'write', LOCK, { session: 'unit' });
  await group.settle();
  for (let client = 1; client <= 4; client++)
    group.submit(leader, 'write', `set k ${client}`, { session: `client-${client}` });
  await group.settle();
  assert.deepEqual(clientReplies(group), ['set k 4 -> busy']);
  group.submit(leader, 'write', RELEASE, { session: 'unit' });
  await group.settle();
  assert.deepEqual(clientReplies(group).slice(1), ['set k 1 -> ok', 'set k 2 -> ok', 'set k 3 -> ok']);
});

test('retried releases do not exceed the request limit at a new leader that is still applying', async () => {
  const group = new GroupHarness(3, { ...SETTINGS, outstandingRequestsMax: 1 });
  const first = await group.elect();
  group.submit(first, 'write', LOCK, { session: 'unit' });
  await group.clock.pass(200);
  const next = group.followers[0]!;
  next.gauges.applyHeld = true;
  first.slot.transferLeadershipTo(next.id);
  await group.clock.pass(200);
  group.submit(next, 'write', 'set k new');
  for (const session of ['unit', 'unit again']) group.submit(next, 'write', RELEASE, { session });
  await group.settle();
  assert.equal(group.replies.filter((reply) => reply.endsWith('busy')).length, 2);
  next.gauges.applyHeld = false;
  next.slot.wake();
  await group.clock.pass(200);
  group.submit(next, 'write', RELEASE, { session: 'unit' });
  await group.clock.pass(200);
  assert.deepEqual(clientReplies(group), ['set k new -> ok']);
});

test("a transaction's write set is applied once, even if finish is repeated", async () => {
  const group = new GroupHarness(1);
  const leader = await group.elect();
  const record = { kind: 'string', value: Buffer.from('done'), expireAtMs: undefined } as const;
  const writeSet = encodeWriteSet({ records: [['k', record]], generations: [] }, 1024)!;
  const finish: TwoPhaseCommand = { kind: 'finish', txnId: TXN_ID, writeSet };
  for (const command of [LOCK, finish, 'set k later', finish]) {
    group.submit(leader, 'write', command);
    await group.settle();
  }
  group.submit(leader, 'read', 'get k');
  await group.settle();
  assert.equal(group.replies.at(-1), 'get k -> later@never');
});

test('a key stays locked when a transaction releases it and immediately locks it again', () => {
  const locks = new KeyLocks();
  const lock: KeyLockSet = new Map([['k', 'exclusive']]);
  const isLockedForOthers = (): boolean => locks.hasLoggedOrPendingConflict('k', 'exclusive', 'another');
  const applied = (one: KeyLockSet | undefined): void =>
    void locks.applyChanges(new Map([[lockRecordName(TXN_ID), one && encodeLock(one)]]));
  const [first, second] = [{}, {}];
  locks.addPending(first, lock);
  assert.ok(isLockedForOthers(), 'the lock is about to be logged');
  locks.onLogged(TXN_ID, lock);
  locks.removePending(first);
  applied(lock);
  locks.addPending(second, lock);
  locks.onLogged(TXN_ID, undefined);
  assert.ok(isLockedForOthers(), 'the second lock was requested before the first was released');
  locks.onLogged(TXN_ID, lock);
  locks.removePending(second);
  applied(undefined);
  assert.ok(isLockedForOthers(), 'the second lock is in the log');
  applied(lock);
  locks.onLogged(TXN_ID, undefined);
  assert.ok(!isLockedForOthers(), 'a new request is logged after the release');
  assert.ok(locks.blocksRead('k'), 'reads wait until the release is applied');
  applied(undefined);
  assert.ok(locks.isEmpty);
});

test('a key has any number of shared owners or one exclusive owner', () => {
  const table = new LockTable<string>();
  table.set('a', new Map([['k', 'shared']]));
  assert.ok(!table.hasConflict('k', 'shared'));
  table.set('b', new Map([['k', 'shared']]));
  assert.ok(table.hasConflict('k', 'exclusive', (owner) => owner === 'a'));
  table.set('b', undefined);
  assert.ok(!table.hasConflict('k', 'exclusive', (owner) => owner === 'a'));
  table.set('a', new Map([['k', 'exclusive']]));
  assert.ok(table.hasConflict('k', 'shared'));
});

test('a lock set without shared locks keeps its original encoding', () => {
  const exclusive: KeyLockSet = new Map([['k', 'exclusive']]);
  assert.deepEqual(encodeLock(exclusive), Buffer.from([1, 1, 0x6b]));
  const both: KeyLockSet = new Map([...exclusive, ['seen', 'shared']]);
  assert.deepEqual(decodeLock(encodeLock(both)), both);
});
