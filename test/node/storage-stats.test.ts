/** Tests the storage statistics that a node reports. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { poolHitRate, StorageActivityReader } from '../../src/node/stats/storage-stats.js';
import { emptyPoolStats } from '../../src/slot/state/pool/pool-stats.js';
import { EMPTY_ENGINE_STATS } from '../../src/storage/engine/engine.js';

test('the hit rate counts keys that do not exist, and stays between 0 and 1', () => {
  assert.equal(poolHitRate(emptyPoolStats()), 1);
  assert.equal(poolHitRate({ ...emptyPoolStats(), keysFound: 6, keysMissed: 2, keysFaulted: 2 }), 0.75);
  assert.equal(poolHitRate({ ...emptyPoolStats(), keysFound: 1, keysFaulted: 5 }), 0);
});

test('an activity report has the current sizes, and the counters since the previous report', () => {
  const stats = { ...emptyPoolStats(), keysFound: 10, keysFaulted: 4, writeDelayMs: 20.4 };
  const node = {
    engine: { stats: () => ({ ...EMPTY_ENGINE_STATS, valueLogBytes: 500 }) },
    binlog: { stats: { entries: 0 }, sizeBytes: 70 },
    checkpointer: { writeStalls: 2, highestWritePressure: 0.25 },
    replicas: { stats },
  };
  const reader = new StorageActivityReader();
  const first = reader.take(node);
  assert.deepEqual([first.valueLogBytes, first.binlogBytes, first.writePressurePerMille], [500, 70, 250]);
  Object.assign(stats, { keysFound: 13, keysFaulted: 5, writeDelayMs: 27 });
  assert.deepEqual(reader.take(node), {
    ...first,
    keysRead: 3,
    keysFaulted: 1,
    writeDelayMs: 7,
    writeStalls: 0,
  });
});
