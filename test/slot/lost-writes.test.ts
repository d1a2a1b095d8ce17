/**
 * Tests how a former leader of an async group counts lost writes: only its own, only once, and only when the
 * loss is certain.
 */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type LostWriteCount, LostWrites, type RaftLogView } from '../../src/slot/async/lost-writes.js';
import { encodeEntry } from '../../src/slot/model/log-entry.js';
import {
  decodeDescriptor,
  encodeDescriptor,
  type ReplicaDescriptor,
} from '../../src/slot/model/replica-descriptor.js';
import { keysOfBody } from '../../src/slot/model/request-body.js';
import type { BinlogEntry } from '../../src/storage/binlog/binlog.js';
import { argv, tinyMachine } from './tiny-machine.js';

function entry(index: number, term: number, ...lines: readonly string[]): BinlogEntry {
  const bodies = lines.map((line) => ({ kind: 'pipelined' as const, commands: [argv(line)] }));
  const data = encodeEntry({ featureLevel: 1, timeMs: 1, seedHigh: 1, seedLow: 1, bodies });
  return { index, term, kind: 'command', data };
}

function logOf(...entries: readonly BinlogEntry[]): RaftLogView {
  return {
    uncommitted: () => entries,
    containsEntry: (index, term) => entries.some((one) => one.index === index && one.term === term),
  };
}

class LostWritesHarness {
  readonly counts: LostWriteCount[] = [];
  readonly lostWrites: LostWrites;

  constructor(ownTerms: readonly number[] = [3]) {
    this.lostWrites = new LostWrites(
      ownTerms,
      (body) => keysOfBody(body, tinyMachine),
      (count) => void this.counts.push(count),
    );
  }
}

const TAIL = [entry(5, 3, 'set a 1', 'set b 1'), entry(6, 3, 'set a 2'), entry(7, 2, 'set old 1')];

test('counts commands and distinct keys, only for terms that this replica led', () => {
  const { lostWrites, counts } = new LostWritesHarness();
  lostWrites.onTruncated(TAIL);
  lostWrites.resolve({ index: 4, term: 3 }, logOf());
  assert.deepEqual(counts, []);
  lostWrites.resolve({ index: 5, term: 4 }, logOf(entry(5, 4)));
  assert.deepEqual(counts, [{ writes: 3, keys: 2, uncertainWrites: 0 }]);
  lostWrites.resolve({ index: 9, term: 4 }, logOf());
  assert.equal(counts.length, 1);
});

test('truncated entries that are appended again are not lost', () => {
  const { lostWrites, counts } = new LostWritesHarness();
  lostWrites.onTruncated(TAIL);
  lostWrites.resolve({ index: 6, term: 3 }, logOf(...TAIL));
  assert.deepEqual(counts, []);
});

test('a later term committed at a lower index proves that the entries are lost', () => {
  const { lostWrites, counts } = new LostWritesHarness();
  lostWrites.onTruncated(TAIL);
  lostWrites.resolve({ index: 2, term: 4 }, logOf());
  assert.deepEqual(counts, [{ writes: 3, keys: 2, uncertainWrites: 0 }]);
});

test('entries covered by a snapshot are uncertain, and entries after a conflicting snapshot are lost', () => {
  const { lostWrites, counts } = new LostWritesHarness();
  lostWrites.onSnapshot({ index: 6, term: 4 }, logOf(...TAIL));
  assert.deepEqual(counts, [{ writes: 1, keys: 1, uncertainWrites: 2 }]);
});

test("a snapshot's term decides whether a truncated entry at the snapshot's index is lost", () => {
  const { lostWrites, counts } = new LostWritesHarness();
  lostWrites.onTruncated(TAIL);
  lostWrites.onSnapshot({ index: 6, term: 4 }, logOf());
  assert.deepEqual(counts, [{ writes: 1, keys: 1, uncertainWrites: 2 }]);
});

test('a snapshot that matches the log loses no writes', () => {
  const { lostWrites, counts } = new LostWritesHarness();
  lostWrites.onSnapshot({ index: 5, term: 3 }, logOf(...TAIL));
  assert.deepEqual(counts, []);
});

test('a new leader tracks the new term and its own terms that are still in the uncommitted log', () => {
  const { lostWrites } = new LostWritesHarness([2, 3]);
  assert.deepEqual(lostWrites.becomeLeader(6, [entry(7, 3, 'set a 1'), entry(8, 5, 'set b 1')]), [3, 6]);
});

test('the replica descriptor stores the replication mode', () => {
  const descriptor: ReplicaDescriptor = { groupId: 7, tableId: 1, slot: 2, memberId: 3, voters: [1, 2, 3] };
  assert.deepEqual(decodeDescriptor(encodeDescriptor(descriptor)), descriptor);
  assert.deepEqual(decodeDescriptor(encodeDescriptor({ ...descriptor, isAsync: true })), {
    ...descriptor,
    isAsync: true,
  });
});
