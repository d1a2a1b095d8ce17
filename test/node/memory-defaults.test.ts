/** Tests that the default memory budgets follow the memory of the container or host. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { memoryPercent, v8Flags } from '../../src/cli/start/child-processes.js';
import { dirtyBytesLimit, MIB, nodeConfigSchema } from '../../src/node/config/config.js';
import { memoryDefaults, peerStreamBytesMax } from '../../src/node/config/memory-defaults.js';
import {
  heapShortfallBytes,
  limitAccounts,
  tableLimits,
  transportLimits,
  writeBufferBytes,
} from '../../src/node/config/memory-limits.js';
import { defaultLimits } from '../../src/rpc/transport/limits.js';
import { loadConfig } from '../../src/runtime/config.js';
import { MemoryTree } from '../../src/runtime/memory/tree.js';
import { memoryLimits } from '../../src/runtime/memory-limit.js';

const LARGEST = nodeConfigSchema.parse({});
/**
 * Settings whose value does not add to a node's memory: disk space, a rate, or the size of the largest single
 * request.
 */
const NOT_MEMORY = /^(logTail|snapshotLog|\w+BytesPer|binlog|segment|free|split|proposal|protoMax)/;

test('the budgets of a node fit into its container and its heap', () => {
  for (const mib of [256, 512, 1024, 2048, 4096])
    for (const heapMib of [mib / 2, mib / 4]) {
      const limits = { totalBytes: mib * MIB, heapBytes: heapMib * MIB };
      const config = { ...LARGEST, ...memoryDefaults(limits) };
      const { poolBytes } = config;
      const { openFilesMax, indexBytesMax } = tableLimits(poolBytes, mib * MIB);
      const engineBytes =
        2 * writeBufferBytes(poolBytes, mib * MIB) + openFilesMax * 96 * 1024 + 2 * indexBytesMax;
      assert.ok(
        1.4 * (poolBytes + dirtyBytesLimit(config)) + engineBytes + 150 * MIB < mib * MIB,
        `${mib} MiB`,
      );
      assert.equal(heapShortfallBytes(config, limits.heapBytes, limits.totalBytes), 0, `${mib} MiB`);
    }
});

test('every large size in the settings follows the memory limit, directly or through the pool', () => {
  // Dirty data is limited to half of the pool, and a checkpoint batch contains only dirty data.
  const throughPool = ['dirtyBytesTarget', 'dirtyBytesMax', 'checkpointBytesMax'];
  const bounded = [...Object.keys(memoryDefaults(memoryLimits())), ...throughPool];
  const unbounded = Object.entries(LARGEST).filter(
    ([key, value]) => Number(value) > 16 * MIB && !bounded.includes(key) && !NOT_MEMORY.test(key),
  );
  assert.deepEqual(unbounded, []);
});

test('a large machine keeps the documented defaults', () => {
  const limits = { totalBytes: 16_384 * MIB, heapBytes: 4096 * MIB };
  for (const [key, bound] of Object.entries(memoryDefaults(limits)))
    assert.ok(bound >= Number(LARGEST[key as keyof typeof LARGEST]), key);
  assert.deepEqual(transportLimits(peerStreamBytesMax(limits.totalBytes)), defaultLimits);
  assert.equal(transportLimits(peerStreamBytesMax(512 * MIB)).unsentBytesMax.sync, 32 * MIB);
});

test("memory-percent lowers the defaults, and never the operator's own values", () => {
  const env = { TALUS_MEMORY_PERCENT: `${Math.max(0.1, (100 * 512 * MIB) / memoryLimits().totalBytes)}` };
  assert.ok(loadConfig(nodeConfigSchema, { env }).poolBytes < LARGEST.poolBytes / 2);
  assert.equal(loadConfig(nodeConfigSchema, { env, flags: { poolBytes: '1gb' } }).poolBytes, 1024 * MIB);
});

test('the pages of one read fit into a small heap on a large machine', () => {
  const { clientOutputBufferMax } = memoryDefaults({ totalBytes: 16_384 * MIB, heapBytes: 256 * MIB });
  assert.equal(clientOutputBufferMax, 128 * MIB);
});

test('the nodes of `talus start` divide the memory and the heap', () => {
  for (const nodes of [1, 3, 7, 64])
    assert.ok(nodes * memoryPercent(nodes) <= 100 && nodes * memoryPercent(nodes) > 95);
  const heapFlags = (mib: number, given = ''): readonly string[] =>
    v8Flags(4, given, { totalBytes: mib * MIB, heapBytes: Math.min(mib / 2, 4096) * MIB }).slice(1);
  assert.deepEqual(heapFlags(2048), ['--max-old-space-size=512']);
  assert.deepEqual(heapFlags(2048, '--max-old-space-size=900'), []);
  assert.deepEqual(heapFlags(32_768), []);
});

test('an account never undercuts a setting', () => {
  const limits = { totalBytes: 512 * MIB, heapBytes: 256 * MIB };
  for (const config of [LARGEST, { ...LARGEST, ...memoryDefaults(limits) }]) {
    const memory = new MemoryTree();
    limitAccounts(memory, { ...config, poolBytes: 16 * MIB }, limits);
    assert.ok(memory.subscribers.limitBytes >= config.subscriberOutputBufferMax);
    assert.ok(memory.tracking.limitBytes >= 250 * config.trackingTableMaxKeys);
  }
});
