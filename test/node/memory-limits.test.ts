/** Tests the memory limits that a node derives from the size of its buffer pool. */

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { logMemoryBytesLimit } from '../../src/node/config/config.js';
import { heapShortfallBytes, tableLimits, writeBufferBytes } from '../../src/node/config/memory-limits.js';
import { monitorGarbage } from '../../src/runtime/memory/garbage-monitor.js';
import { heapGrowthPercent } from '../../src/runtime/memory/heap-growth.js';
import { TALUS } from '../../testkit/admin.js';
import { run } from '../../testkit/child.js';
import { VirtualClock } from '../pm/virtual-env.js';

const MIB = 1024 * 1024;
const TABLE_MEMORY_MIB = 96 / 1024;

test("the indexes of tables get a quarter of the pool size or a sixteenth of the node's memory", () => {
  const totalMib = (poolMib: number, memoryMib: number): number => {
    const { openFilesMax, indexBytesMax } = tableLimits(poolMib * MIB, memoryMib * MIB);
    return openFilesMax * TABLE_MEMORY_MIB + (2 * indexBytesMax) / MIB;
  };
  assert.equal(totalMib(384, 1024), 96);
  assert.equal(totalMib(16, 3072), 192);
  assert.equal(totalMib(16, 256), 16);
  assert.equal(tableLimits(1024 * 1024 * MIB, 4096 * 1024 * MIB).openFilesMax, 80);
});

test('the memtable size follows the pool size, within limits', () => {
  assert.equal(
    writeBufferBytes(16 * MIB, 8192 * MIB),
    16 * MIB,
    'even a small pool gets the minimum memtable',
  );
  assert.equal(writeBufferBytes(384 * MIB, 1024 * MIB), 24 * MIB);
  assert.equal(writeBufferBytes(1024 * MIB, 8192 * MIB), 32 * MIB);
  assert.equal(writeBufferBytes(64 * MIB, 512 * MIB), 16 * MIB);
  assert.equal(writeBufferBytes(64 * MIB, 8192 * MIB), 32 * MIB, 'a small pool leaves memory unused');
});

test('the Raft entry cache gets a 64th of the pool size, within limits', () => {
  const limitFor = (poolMib: number, logMib = 16): number =>
    logMemoryBytesLimit({ poolBytes: poolMib * MIB, logMemoryBytesMax: logMib * MIB });
  assert.equal(limitFor(1024), 16 * MIB);
  assert.equal(limitFor(512), 8 * MIB);
  assert.equal(limitFor(16), 4 * MIB);
  assert.equal(limitFor(16, 1), 1 * MIB, 'a smaller configured limit takes precedence');
});

test('reports the shortfall if the heap is too small for the pool', () => {
  const usual = { poolBytes: 1024 * MIB, dirtyBytesMax: 256 * MIB };
  assert.equal(heapShortfallBytes(usual, 4144 * MIB), 0);
  assert.equal(heapShortfallBytes(usual, 1024 * MIB), 768 * MIB);
  assert.equal(heapShortfallBytes({ ...usual, poolBytes: 8192 * MIB }, 4144 * MIB), 4816 * MIB);
  assert.equal(heapShortfallBytes({ poolBytes: 256 * MIB, dirtyBytesMax: 256 * MIB }, 512 * MIB), 384 * MIB);
});

test('this V8 version supports the flags that a node sets', async () => {
  const { stdout } = await run(process.execPath, ['--v8-options']);
  const names = [...readFileSync(TALUS, 'utf8').matchAll(/'--(?:no-)?([a-z-]+)/g)].map(([, name]) => name);
  assert.ok(names.includes('heap-growing-percent') && names.includes('allocation-site-pretenuring'));
  for (const name of names) assert.match(stdout, new RegExp(`^ +--${name} `, 'm'));
});

test('resident memory near the limit takes up to a quarter of the root from the other accounts', async () => {
  const clock = new VirtualClock();
  const { env } = clock.env(1);
  env.memory.root.limitBytes = 8 * MIB;
  for (const [limitMib, overheadMib] of [
    [16, 2],
    [1024, 0],
  ] as const) {
    const monitor = monitorGarbage(env, limitMib * MIB)!;
    await clock.pass(100);
    monitor.cancel();
    assert.equal(env.memory.root.usedBytes, overheadMib * MIB);
  }
});

test('the heap grows faster between collections only within the size of the pool', () => {
  const pool = 1024 * MIB;
  const tightPercent = heapGrowthPercent(pool, pool);
  assert.ok(heapGrowthPercent(100 * MIB, pool) > tightPercent);
  for (let bytes = MIB; bytes < 2 * pool; bytes += MIB) {
    const percent = heapGrowthPercent(bytes, pool);
    assert.ok(percent === tightPercent || bytes * (1 + percent / 100) <= pool, `${bytes} bytes`);
  }
});
