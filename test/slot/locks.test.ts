/** Keys that a unit over several slots has locked here: nobody else's, whoever came first, whoever leads. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { releaseLocksCommand, type TxnCommand } from '../../src/slot/model/internal-commands.js';
import { type KeyLockSet, LockTable } from '../../src/slot/model/lock-table.js';
import { encodeWriteSet } from '../../src/slot/state/write-set.js';
import { decodeLock, encodeLock, KeyLocks, lockRecordName } from '../../src/slot/txn/key-locks.js';
import { Group, SETTINGS } from './group.js';

const UNIT = '7.1.x.1';
const KEY = Buffer.from('k');
const LOCK: TxnCommand = { kind: 'lock', txnId: UNIT, waits: false, exclusive: [KEY], shared: [] };
const LET_GO = releaseLocksCommand(UNIT);

/** What was answered, without the steps. */
function repliesOf({ replies }: Group): readonly string[] {
  return replies.filter((reply) => !reply.startsWith('step '));
}

test('a write that its own session held back does not come after a lock of its key', async () => {
  const group = new Group(1);
  const leader = await group.elect();
  group.ask(leader, 'write', 'set k old');
  await group.settle();
  // Of the whole slot: the session's next write waits for it, while the lock doesn't.
  group.ask(leader, 'read', 'size', { session: 'a' });
  group.ask(leader, 'write', 'set k new', { session: 'a' });
  group.ask(leader, 'read', 'get k', { session: 'a' });
  group.ask(leader, 'write', LOCK, { session: 'unit' });
  await group.settle();
  assert.deepEqual(repliesOf(group), ['set k old -> ok', 'size -> 1']);
  group.ask(leader, 'write', LET_GO, { session: 'unit' });
  await group.settle();
  assert.deepEqual(repliesOf(group).slice(2), ['set k new -> ok', 'get k -> new@never']);
});

test('a new leader knows what is locked, and takes nothing before', async () => {
  const group = new Group(3);
  const first = await group.elect();
  group.ask(first, 'write', LOCK, { session: 'unit' });
  await group.clock.pass(200);
  group.isolate(first);
  await group.clock.pass(5000);
  const next = group.leader;
  assert.notEqual(next, first);
  group.ask(next, 'write', 'set k new');
  group.ask(next, 'read', 'get other', { session: 'b' });
  await group.clock.pass(200);
  assert.deepEqual(repliesOf(group), ['get other -> (none)']);
  group.ask(next, 'write', LET_GO, { session: 'unit' });
  await group.clock.pass(200);
  assert.deepEqual(repliesOf(group).slice(1), ['set k new -> ok']);
});

test('a read that comes to a new leader before it has applied all waits for what was locked by then', async () => {
  const group = new Group(3);
  const first = await group.elect();
  group.ask(first, 'write', 'set k old');
  await group.clock.pass(200);
  const next = group.followers[0]!;
  next.gauges.applyHeld = true;
  group.ask(first, 'write', LOCK, { session: 'unit' });
  await group.clock.pass(200);
  assert.match(
    group.replies.at(-1)!,
    /^step lock/,
    'the unit goes on, and may be done before the read comes',
  );
  first.slot.transferLeadershipTo(next.id);
  await group.clock.pass(200);
  assert.equal(group.leader, next);
  group.ask(next, 'read', 'get k', { session: 'b' });
  next.gauges.applyHeld = false;
  next.slot.wake();
  await group.clock.pass(200);
  assert.deepEqual(repliesOf(group), ['set k old -> ok']);
  group.ask(next, 'write', LET_GO, { session: 'unit' });
  await group.clock.pass(200);
  assert.deepEqual(repliesOf(group).slice(1), ['get k -> old@never']);
});

test('a locked key outlives its time, and dies when it is let go', async () => {
  const group = new Group(1);
  const leader = await group.elect();
  group.ask(leader, 'write', 'set k v');
  group.ask(leader, 'write', `expire k ${leader.slot.clock.nowMs() + 500}`);
  group.ask(leader, 'write', LOCK, { session: 'unit' });
  await group.clock.pass(2000);
  group.ask(leader, 'write', 'set other v');
  await group.settle();
  assert.equal(leader.slot.state.keys, 2);
  group.ask(leader, 'write', LET_GO, { session: 'unit' });
  await group.clock.pass(1000);
  assert.equal(leader.slot.state.keys, 1);
});

test('who waits for a key comes right behind the entry that lets go of it, and sees what it did', async () => {
  const group = new Group(1);
  const leader = await group.elect();
  group.ask(leader, 'write', LOCK, { session: 'unit' });
  await group.settle();
  group.ask(leader, 'write', 'set k new', { session: 'a' });
  group.ask(leader, 'read', 'get k', { session: 'b' });
  await group.settle();
  leader.binlog.prompt = false;
  group.ask(leader, 'write', LET_GO, { session: 'unit' });
  await group.settle();
  // Both entries are logged, and none is on the disk.
  assert.equal(leader.slot.status.lastIndex - leader.slot.appliedPosition.index, 2);
  assert.deepEqual(repliesOf(group), []);
  leader.binlog.prompt = true;
  leader.binlog.flush();
  await group.settle();
  assert.deepEqual([...repliesOf(group)].sort(), ['get k -> new@never', 'set k new -> ok']);
});

test('a shared key is read by all, changed by nobody, and passes no lock that came before', async () => {
  const group = new Group(1);
  const leader = await group.elect();
  const ask = (asked: string | TxnCommand, session: string): void =>
    group.ask(leader, 'write', asked, { session });
  const share = (txnId: string): TxnCommand => ({ ...LOCK, txnId, exclusive: [], shared: [KEY] });
  group.ask(leader, 'write', 'set k v');
  ask(share('one'), 'one');
  ask(share('two'), 'two');
  await group.settle();
  group.ask(leader, 'read', 'get k', { session: 'a' });
  await group.settle();
  assert.deepEqual(repliesOf(group), ['set k v -> ok', 'get k -> v@never']);
  ask({ ...LOCK, txnId: 'owner', waits: true }, 'owner');
  ask(share('three'), 'three');
  await group.settle();
  assert.deepEqual(group.replies.slice(-1), ['step lock three -> busy']);
  ask(releaseLocksCommand('one'), 'one');
  ask('set k new', 'b');
  await group.settle();
  ask(releaseLocksCommand('two'), 'two');
  await group.settle();
  assert.match(group.replies.at(-1)!, /^step lock owner/);
  ask(releaseLocksCommand('owner'), 'owner');
  await group.settle();
  assert.equal(group.replies.at(-1), 'set k new -> ok');
});

test('a unit gets the keys of one that lets go of them just then, and does not have to come again', async () => {
  const group = new Group(1);
  const leader = await group.elect();
  const next = { ...LOCK, txnId: '7.1.x.2' } as const;
  group.ask(leader, 'write', LOCK, { session: 'unit' });
  await group.settle();
  group.ask(leader, 'write', next, { session: 'next' });
  await group.settle();
  assert.deepEqual(group.replies.slice(1), ['step lock 7.1.x.2 -> busy']);
  group.ask(leader, 'write', LET_GO, { session: 'unit' });
  group.ask(leader, 'write', next, { session: 'next' });
  group.ask(leader, 'write', 'set k new');
  await group.settle();
  assert.match(group.replies.at(-1)!, /^step lock 7.1.x.2 -> (?!busy)/);
  assert.deepEqual(repliesOf(group), []);
});

test('a slot that is full of requests for locked keys still lets the unit let go of them', async () => {
  const group = new Group(1, { ...SETTINGS, outstandingRequestsMax: 3 });
  const leader = await group.elect();
  group.ask(leader, 'write', LOCK, { session: 'unit' });
  await group.settle();
  for (let client = 1; client <= 4; client++)
    group.ask(leader, 'write', `set k ${client}`, { session: `client-${client}` });
  await group.settle();
  assert.deepEqual(repliesOf(group), ['set k 4 -> busy']);
  group.ask(leader, 'write', LET_GO, { session: 'unit' });
  await group.settle();
  assert.deepEqual(repliesOf(group).slice(1), ['set k 1 -> ok', 'set k 2 -> ok', 'set k 3 -> ok']);
});

test('repetitions of a last step do not pile up beyond the bound at a new leader that has not applied all', async () => {
  const group = new Group(3, { ...SETTINGS, outstandingRequestsMax: 1 });
  const first = await group.elect();
  group.ask(first, 'write', LOCK, { session: 'unit' });
  await group.clock.pass(200);
  const next = group.followers[0]!;
  next.gauges.applyHeld = true;
  first.slot.transferLeadershipTo(next.id);
  await group.clock.pass(200);
  group.ask(next, 'write', 'set k new');
  for (const session of ['unit', 'unit again']) group.ask(next, 'write', LET_GO, { session });
  await group.settle();
  assert.equal(group.replies.filter((reply) => reply.endsWith('busy')).length, 2);
  next.gauges.applyHeld = false;
  next.slot.wake();
  await group.clock.pass(200);
  group.ask(next, 'write', LET_GO, { session: 'unit' });
  await group.clock.pass(200);
  assert.deepEqual(repliesOf(group), ['set k new -> ok']);
});

test('what a unit did to a key is taken over once, however often it is said', async () => {
  const group = new Group(1);
  const leader = await group.elect();
  const record = { kind: 'string', value: Buffer.from('done'), expireAtMs: undefined } as const;
  const writeSet = encodeWriteSet({ records: new Map([['k', record]]), generations: [] });
  const finish: TxnCommand = { kind: 'finish', txnId: UNIT, writeSet };
  for (const line of [LOCK, finish, 'set k later', finish]) {
    group.ask(leader, 'write', line);
    await group.settle();
  }
  group.ask(leader, 'read', 'get k');
  await group.settle();
  assert.equal(group.replies.at(-1), 'get k -> later@never');
});

test('a unit that lets a key go and asks for it again at once has it all the time', () => {
  const locks = new KeyLocks();
  const lock: KeyLockSet = new Map([['k', 'exclusive']]);
  const isOthers = (): boolean => locks.hasLoggedOrPendingConflict('k', 'exclusive', 'another');
  const applied = (one: KeyLockSet | undefined): void =>
    void locks.applyChanges(new Map([[lockRecordName(UNIT), one && encodeLock(one)]]));
  const [first, second] = [{}, {}];
  locks.addPending(first, lock);
  assert.ok(isOthers(), 'it is about to be logged');
  locks.onLogged(UNIT, lock);
  locks.removePending(first);
  applied(lock);
  locks.addPending(second, lock);
  locks.onLogged(UNIT, undefined);
  assert.ok(isOthers(), 'it was asked for before the other lock was let go');
  locks.onLogged(UNIT, lock);
  locks.removePending(second);
  applied(undefined);
  assert.ok(isOthers(), 'the second lock is logged behind');
  applied(lock);
  locks.onLogged(UNIT, undefined);
  assert.ok(!isOthers(), 'who comes now comes behind its end');
  assert.ok(locks.blocksRead('k'), 'and sees it only when that is applied');
  applied(undefined);
  assert.ok(locks.isEmpty);
});

test('a key is shared by any number, or has one owner', () => {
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

test('a lock is stored as before there were shared ones, where none is', () => {
  const exclusive: KeyLockSet = new Map([['k', 'exclusive']]);
  assert.deepEqual(encodeLock(exclusive), Buffer.from([1, 1, 0x6b]));
  const both: KeyLockSet = new Map([...exclusive, ['seen', 'shared']]);
  assert.deepEqual(decodeLock(encodeLock(both)), both);
});
