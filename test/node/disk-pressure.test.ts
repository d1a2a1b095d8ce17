/**
 * Tests which client writes and Raft messages are accepted when one, some or all disks of a group are low on
 * space.
 */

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
const batch = (...lines: string[]) => ({
  kind: 'atomic' as const,
  commands: lines.map((line) => line.split(' ').map((arg) => Buffer.from(arg))),
});

/** Returns the disk pressure on node 1, given the disk states of the three nodes. */
function diskPressure(own: DiskState, second: DiskState, third: DiskState): DiskPressure {
  const pressure = new DiskPressure();
  pressure.nodeId = 1;
  pressure.localSpace = own;
  pressure.onPeerReport(2, second);
  pressure.onPeerReport(3, third);
  return pressure;
}

function rejectedCommands(pressure: DiskPressure): string[] {
  const lines = ['SET a 1', 'HSET h f 1', 'INCR n', 'DEL a', 'UNLINK a', 'EXPIRE a 1', 'LPOP l', 'FLUSHALL'];
  return lines.filter((line) => pressure.rejects({ status: { configuration: CONFIGURATION } }, batch(line)));
}

test('one low disk out of three causes no rejections', () => {
  assert.deepEqual(rejectedCommands(diskPressure(DISK_OK, DISK_OK, DISK_OK)), []);
  assert.deepEqual(rejectedCommands(diskPressure(DISK_LOW, DISK_OK, DISK_OK)), []);
  assert.deepEqual(rejectedCommands(diskPressure(DISK_OK, DISK_FULL, DISK_OK)), []);
});

test('with a majority of disks low, only writes that free space are accepted', () => {
  for (const low of [
    diskPressure(DISK_LOW, DISK_LOW, DISK_OK),
    diskPressure(DISK_OK, DISK_LOW, DISK_CRITICAL),
    diskPressure(DISK_LOW, DISK_LOW, DISK_LOW),
  ]) {
    assert.deepEqual(rejectedCommands(low), ['SET a 1', 'HSET h f 1', 'INCR n']);
  }
  const low = diskPressure(DISK_LOW, DISK_LOW, DISK_OK);
  assert.equal(low.rejects({ status: { configuration: CONFIGURATION } }, batch('DEL a', 'SET b 1')), true);
  assert.equal(low.rejects({ status: { configuration: CONFIGURATION } }, batch('DEL a', 'GET b')), false);
});

test('all writes are rejected if the local disk or a majority of disks is critical', () => {
  for (const full of [
    diskPressure(DISK_CRITICAL, DISK_OK, DISK_OK),
    diskPressure(DISK_OK, DISK_CRITICAL, DISK_FULL),
  ])
    assert.equal(rejectedCommands(full).length, 8);
});

test('a peer that is removed or has recovered no longer counts as low', () => {
  const pressure = diskPressure(DISK_OK, DISK_LOW, DISK_LOW);
  pressure.removePeer(2);
  assert.deepEqual(rejectedCommands(pressure), []);
  pressure.onPeerReport(2, DISK_LOW);
  pressure.onPeerReport(3, DISK_OK);
  assert.deepEqual(rejectedCommands(pressure), []);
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
const otherMessages: readonly Message[] = [
  { kind: 'heartbeat', from: 3, to: 1, term: 1, commit: 4, readRound: 0, sentAtMs: 0, quiesce: false },
  { kind: 'vote', from: 3, to: 1, term: 2, lastIndex: 4, lastTerm: 1, transfer: false },
];

test('a follower with a critical disk rejects client entries, but accepts what the group needs to keep a leader', () => {
  const pressure = diskPressure(DISK_CRITICAL, DISK_OK, DISK_OK);
  assert.equal(pressure.acceptsMessage(appendOf(1, entry('command', 500)), 'follower'), false);
  assert.equal(
    pressure.acceptsMessage(appendOf(1, entry('empty', 0), entry('command', 500)), 'follower'),
    false,
  );
  assert.equal(pressure.acceptsMessage(appendOf(1), 'follower'), true);
  assert.equal(pressure.acceptsMessage(appendOf(1, entry('empty', 0)), 'follower'), true);
  assert.equal(pressure.acceptsMessage(appendOf(1, entry('configuration', 200)), 'follower'), true);
  assert.equal(pressure.acceptsMessage(appendOf(1, entry('command', 20)), 'follower'), true, 'a clock entry');
  for (const message of otherMessages) assert.equal(pressure.acceptsMessage(message, 'follower'), true);
  assert.equal(
    diskPressure(DISK_LOW, DISK_OK, DISK_OK).acceptsMessage(appendOf(1, entry('command', 500)), 'follower'),
    true,
  );
});

test('a follower with a full disk accepts only messages that need no write, and a leader accepts all', () => {
  const pressure = diskPressure(DISK_FULL, DISK_OK, DISK_OK);
  assert.deepEqual(
    [...otherMessages, appendOf(1)].map((message) => pressure.acceptsMessage(message, 'follower')),
    [true, false, false],
  );
  for (const message of otherMessages) assert.equal(pressure.acceptsMessage(message, 'leader'), true);
});

test('a leader withholds client entries from a follower with a critical disk', () => {
  const pressure = diskPressure(DISK_OK, DISK_CRITICAL, DISK_LOW);
  assert.equal(pressure.shouldWithhold(appendOf(2, entry('command', 500))), true);
  assert.equal(pressure.shouldWithhold(appendOf(2, entry('empty', 0))), false);
  assert.equal(pressure.shouldWithhold(appendOf(3, entry('command', 500))), false);
  assert.equal(pressure.shouldWithhold(otherMessages[0]!), false);
});
