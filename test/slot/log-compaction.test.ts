/**
 * Tests log compaction. The log keeps a tail that is limited in bytes, all entries that are not yet
 * checkpointed, and, up to a limit, the entries that the recipient of a snapshot needs.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Raft } from '../../src/raft/raft.js';
import { LogRetention, TAIL_EXPIRY_MS, TailExpiry } from '../../src/slot/log-compaction.js';

const NO_RETENTION_NEED = { after: Number.POSITIVE_INFINITY, bytesMax: 0 };
/** The bytes counted for each entry in addition to its data. */
const OVERHEAD = 16;

function retentionWith(entries: number, nodeTailBytes: number, slotCount = 1): LogRetention {
  const retention = new LogRetention(nodeTailBytes, () => slotCount);
  for (let index = 1; index <= entries; index++) retention.onAppended(index, 100 - OVERHEAD);
  return retention;
}

test('a small tail is retained exactly, and only checkpointed entries are compacted', () => {
  const retention = retentionWith(10, 300);
  assert.equal(retention.advanceCompactionIndex(5, NO_RETENTION_NEED), 5);
  assert.equal(retention.advanceCompactionIndex(10, NO_RETENTION_NEED), 7);
  assert.equal(retention.advanceCompactionIndex(10, NO_RETENTION_NEED), 0);
});

test('a large tail is tracked approximately, in chunks', () => {
  const retention = retentionWith(10_000, 4096 * 1000, 8);
  const upTo = retention.advanceCompactionIndex(10_000, NO_RETENTION_NEED);
  assert.ok(upTo >= 4870 && upTo <= 4890, `${upTo}`);
});

test('entries that a snapshot recipient needs are retained up to a limit', () => {
  const need = (bytesMax: number) => ({ after: 4, bytesMax });
  assert.equal(retentionWith(10, 100).advanceCompactionIndex(10, need(1000)), 4);
  assert.equal(retentionWith(10, 100).advanceCompactionIndex(10, need(300)), 6);
  const retention = retentionWith(10, 100);
  assert.equal(retention.advanceCompactionIndex(10, need(1000)), 4);
  assert.equal(retention.advanceCompactionIndex(10, NO_RETENTION_NEED), 9);
});

test('entries before a snapshot are no longer counted', () => {
  const retention = retentionWith(10, 100);
  retention.resetToSnapshot(20);
  assert.equal(retention.advanceCompactionIndex(20, NO_RETENTION_NEED), 0);
  retention.onAppended(21, 84);
  retention.onAppended(22, 84);
  assert.equal(retention.advanceCompactionIndex(22, NO_RETENTION_NEED), 21);
});

test('entries recovered at restart count like newly appended ones', () => {
  const runs = [
    { last: 13, bytes: 300 - OVERHEAD },
    { last: 20, bytes: 700 - OVERHEAD },
    { last: 21, bytes: 100 - OVERHEAD },
  ];
  const retention = new LogRetention(900, () => 1, { compactedIndex: 10, runs });
  assert.equal(retention.advanceCompactionIndex(21, NO_RETENTION_NEED), 13);
  retention.onAppended(22, 200 - OVERHEAD);
  assert.equal(retention.advanceCompactionIndex(22, NO_RETENTION_NEED), 20);
});

test("the tail shrinks when the slot's share shrinks, even without appends", () => {
  let slotCount = 1;
  const retention = new LogRetention(1000, () => slotCount);
  for (let index = 1; index <= 10; index++) retention.onAppended(index, 100 - OVERHEAD);
  assert.equal(retention.advanceCompactionIndex(10, NO_RETENTION_NEED), 0);
  slotCount = 2;
  assert.equal(retention.advanceCompactionIndex(10, NO_RETENTION_NEED), 5);
});

test('expired entries are compacted below the size limit, unless a checkpoint or a snapshot needs them', () => {
  const retention = retentionWith(10, 1e9);
  assert.equal(retention.advanceCompactionIndex(8, { after: 3, bytesMax: 0 }, 10), 3);
  assert.equal(retention.advanceCompactionIndex(8, NO_RETENTION_NEED, 10), 8);
  const small = retentionWith(10, 300);
  assert.equal(small.advanceCompactionIndex(10, NO_RETENTION_NEED, 9), 9);
  for (const index of [11, 12]) small.onAppended(index, 100 - OVERHEAD);
  assert.equal(small.advanceCompactionIndex(12, NO_RETENTION_NEED), 0, 'expired entries no longer count');
});

/** Returns the expiry of member 1. `matches` has the other members' match indexes if member 1 is the leader. */
function tailExpiry(voters: number[], down: Set<number>, matches: Record<number, number> = {}): TailExpiry {
  const peers = Object.entries(matches).map(([id, match]) => ({ id: Number(id), match }));
  const raft = { status: { configuration: { voters, votersOutgoing: [], learners: [] } }, peers };
  return new TailExpiry(raft as unknown as Raft, 1, (id) => down.has(id));
}

test('a group with one member retains no tail', () => {
  assert.equal(tailExpiry([1], new Set()).expiredIndex(7, 0), 7);
});

test('the tail expires only after a whole period in which all members were reachable', () => {
  const down = new Set<number>();
  const expiry = tailExpiry([1, 2, 3], down);
  assert.equal(expiry.expiredIndex(10, 0), 0);
  assert.equal(expiry.expiredIndex(15, TAIL_EXPIRY_MS - 1), 0);
  assert.equal(expiry.expiredIndex(20, TAIL_EXPIRY_MS), 10);
  down.add(3);
  assert.equal(expiry.expiredIndex(30, 9 * TAIL_EXPIRY_MS), 0);
  down.clear();
  assert.equal(expiry.expiredIndex(40, 10 * TAIL_EXPIRY_MS), 0);
  assert.equal(expiry.expiredIndex(40, 11 * TAIL_EXPIRY_MS), 40);
});

test('a leader retains the entries that a reachable follower lacks', () => {
  const down = new Set<number>();
  const expiry = tailExpiry([1, 2, 3], down, { 2: 9, 3: 4 });
  expiry.expiredIndex(10, 0);
  assert.equal(expiry.expiredIndex(10, TAIL_EXPIRY_MS), 4);
  down.add(3);
  assert.equal(expiry.limitToReplicated(10), 9);
});
