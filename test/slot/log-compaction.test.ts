/**
 * Tests log compaction. The log keeps a tail that is limited in bytes, all entries that are not yet
 * checkpointed, and, up to a limit, the entries that the recipient of a snapshot needs.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LogRetention } from '../../src/slot/log-compaction.js';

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
