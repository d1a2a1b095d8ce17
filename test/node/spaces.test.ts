/** What a full disk of one node, of some and of all means for a group's clients and for what its members hear. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { DiskPressure } from '../../src/node/replicas/disk-pressure.js';
import type { Entry, Message } from '../../src/raft/message.js';
import { DISK_CRITICAL, DISK_FULL, DISK_LOW, DISK_OK, type DiskState } from '../../src/storage/disk-space.js';

const CONFIGURATION = {
  voters: [1, 2, 3],
  votersOutgoing: [],
  learners: [],
  learnersNext: [],
  autoLeave: false,
};
const group = (...lines: string[]) => ({
  kind: 'atomic' as const,
  commands: lines.map((line) => line.split(' ').map((word) => Buffer.from(word))),
});

/** On node 1, with the others' disks as given. */
function diskPressure(own: DiskState, second: DiskState, third: DiskState): DiskPressure {
  const made = new DiskPressure();
  made.nodeId = 1;
  made.localSpace = own;
  made.onPeerReport(2, second);
  made.onPeerReport(3, third);
  return made;
}

function rejected(of: DiskPressure): string[] {
  const lines = ['SET a 1', 'HSET h f 1', 'INCR n', 'DEL a', 'UNLINK a', 'EXPIRE a 1', 'LPOP l', 'FLUSHALL'];
  return lines.filter((line) => of.rejects({ status: { configuration: CONFIGURATION } }, group(line)));
}

test('one low disk of three, whosever it is, is no reason to refuse anything', () => {
  assert.deepEqual(rejected(diskPressure(DISK_OK, DISK_OK, DISK_OK)), []);
  assert.deepEqual(rejected(diskPressure(DISK_LOW, DISK_OK, DISK_OK)), []);
  assert.deepEqual(rejected(diskPressure(DISK_OK, DISK_FULL, DISK_OK)), []);
});

test('with a majority low what takes room is refused, and what frees some is not', () => {
  for (const low of [
    diskPressure(DISK_LOW, DISK_LOW, DISK_OK),
    diskPressure(DISK_OK, DISK_LOW, DISK_CRITICAL),
    diskPressure(DISK_LOW, DISK_LOW, DISK_LOW),
  ]) {
    assert.deepEqual(rejected(low), ['SET a 1', 'HSET h f 1', 'INCR n']);
  }
  const low = diskPressure(DISK_LOW, DISK_LOW, DISK_OK);
  assert.equal(low.rejects({ status: { configuration: CONFIGURATION } }, group('DEL a', 'SET b 1')), true);
  assert.equal(low.rejects({ status: { configuration: CONFIGURATION } }, group('DEL a', 'GET b')), false);
});

test('in the reserve, the own or that of a majority, no write is taken', () => {
  for (const full of [
    diskPressure(DISK_CRITICAL, DISK_OK, DISK_OK),
    diskPressure(DISK_OK, DISK_CRITICAL, DISK_FULL),
  ])
    assert.equal(rejected(full).length, 8);
});

test('a peer that is gone, or has room again, counts as one with room', () => {
  const of = diskPressure(DISK_OK, DISK_LOW, DISK_LOW);
  of.removePeer(2);
  assert.deepEqual(rejected(of), []);
  of.onPeerReport(2, DISK_LOW);
  of.onPeerReport(3, DISK_OK);
  assert.deepEqual(rejected(of), []);
});

const entry = (kind: Entry['kind'], bytes: number): Entry => ({
  index: 5,
  term: 1,
  kind,
  data: Buffer.alloc(bytes),
});
const appendOf = (to: number, ...entries: Entry[]): Message => ({
  kind: 'append',
  from: 3,
  to,
  term: 1,
  previousIndex: 4,
  previousTerm: 1,
  commit: 4,
  entries,
});
const others: readonly Message[] = [
  { kind: 'heartbeat', from: 3, to: 1, term: 1, commit: 4, readRound: 0, sentAtMs: 0, quiesce: false },
  { kind: 'vote', from: 3, to: 1, term: 2, lastIndex: 4, lastTerm: 1, transfer: false },
];

test('a follower in its reserve takes no entries of clients, and whatever a group needs to have a leader', () => {
  const of = diskPressure(DISK_CRITICAL, DISK_OK, DISK_OK);
  assert.equal(of.acceptsMessage(appendOf(1, entry('command', 500)), 'follower'), false);
  assert.equal(of.acceptsMessage(appendOf(1, entry('empty', 0), entry('command', 500)), 'follower'), false);
  assert.equal(of.acceptsMessage(appendOf(1), 'follower'), true);
  assert.equal(of.acceptsMessage(appendOf(1, entry('empty', 0)), 'follower'), true);
  assert.equal(of.acceptsMessage(appendOf(1, entry('configuration', 200)), 'follower'), true);
  assert.equal(of.acceptsMessage(appendOf(1, entry('command', 20)), 'follower'), true, 'a clock entry');
  for (const message of others) assert.equal(of.acceptsMessage(message, 'follower'), true);
  assert.equal(
    diskPressure(DISK_LOW, DISK_OK, DISK_OK).acceptsMessage(appendOf(1, entry('command', 500)), 'follower'),
    true,
  );
});

test('a starved follower hears only what waits for no disk; a leader hears all', () => {
  const of = diskPressure(DISK_FULL, DISK_OK, DISK_OK);
  assert.deepEqual(
    [...others, appendOf(1)].map((message) => of.acceptsMessage(message, 'follower')),
    [true, false, false],
  );
  for (const message of others) assert.equal(of.acceptsMessage(message, 'leader'), true);
});

test('a leader sends no entries to whom has no room for them', () => {
  const of = diskPressure(DISK_OK, DISK_CRITICAL, DISK_LOW);
  assert.equal(of.shouldWithhold(appendOf(2, entry('command', 500))), true);
  assert.equal(of.shouldWithhold(appendOf(2, entry('empty', 0))), false);
  assert.equal(of.shouldWithhold(appendOf(3, entry('command', 500))), false);
  assert.equal(of.shouldWithhold(others[0]!), false);
});
