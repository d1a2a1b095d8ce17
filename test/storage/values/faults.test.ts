/** Tests of the value log on a full disk and during shutdown, with interleavings that random runs rarely find. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { seededRandom } from '../../../src/runtime/random.js';
import { DiskFull } from '../../../src/storage/disk-full.js';
import type { Engine } from '../../../src/storage/engine/engine.js';
import {
  deleteRows,
  keyOf,
  nextTurn,
  putRows,
  readModel,
  reclaim,
  rowNumbers,
  SYNCED,
  TINY_SETTINGS,
  ValueLogDisk,
  withBatch,
} from './harness.js';

const REJECT_WHEN_FULL = { sync: true, whenFull: 'reject' } as const;

/** Frees the disk, and waits until the tree has been reopened. */
async function freeTree(disk: ValueLogDisk): Promise<void> {
  disk.treeFull = undefined;
  await nextTurn();
  await nextTurn();
}

/** Runs background steps until the survey has found garbage. */
async function findGarbage(engine: Engine): Promise<void> {
  await engine.reclaimSpace!('all');
  while (engine.stats!().garbageBytes === 0) assert.ok(await engine.reclaimSpace!('scheduled'));
}

test('a rejected batch that reappears when the tree is reopened keeps its values', async () => {
  const random = seededRandom(1);
  // The tree is reopened after each possible number of garbage collection steps.
  for (let steps = 0; steps < 16; steps++) {
    const disk = new ValueLogDisk({ ...TINY_SETTINGS, stepBytes: 10_000 });
    const engine = await disk.open();
    await engine.write(putRows([0, 1], random), SYNCED);
    await engine.write(deleteRows([0, 1]), SYNCED);
    await findGarbage(engine);
    disk.treeFull = 'inDoubt';
    const rejected = putRows([2, 3], random);
    await assert.rejects(engine.write(rejected, REJECT_WHEN_FULL), DiskFull);
    for (let step = 0; step < steps; step++) await engine.reclaimSpace!('scheduled');
    await freeTree(disk);
    await reclaim(engine, 'scheduled');
    assert.deepEqual(await readModel(engine), withBatch(new Map(), rejected), `after ${steps} steps`);
  }
});

test('background work does not use up the remaining space while the tree rejects writes', async () => {
  for (const work of ['garbage collection', 'migration']) {
    const disk = new ValueLogDisk();
    const batches = [putRows(rowNumbers(8), seededRandom(1)), deleteRows([3, 5, 7])];
    if (work === 'migration') for (const batch of batches) await disk.tree.write(batch, SYNCED);
    const engine = await disk.open();
    if (work !== 'migration') for (const batch of batches) await engine.write(batch, SYNCED);
    if (work !== 'migration') await findGarbage(engine);
    disk.treeFull = 'rejecting';
    await reclaim(engine, 'worthwhile');
    const { logBytes } = disk;
    for (let round = 0; round < 20; round++) await reclaim(engine, 'worthwhile');
    const grownBytes = disk.logBytes - logBytes;
    await freeTree(disk);
    assert.equal(grownBytes, 0, work);
  }
});

test('the values of rejected batches are garbage collected', async () => {
  const disk = new ValueLogDisk();
  const engine = await disk.open();
  disk.treeFull = 'rejecting';
  for (let batch = 0; batch < 10; batch++)
    await assert.rejects(engine.write(putRows([0, 1, 2], seededRandom(batch)), REJECT_WHEN_FULL), DiskFull);
  await freeTree(disk);
  await reclaim(engine, 'worthwhile');
  assert.deepEqual(disk.logPaths, []);
});

test('garbage that was found while the disk was full is collected later, without further writes', async () => {
  const disk = new ValueLogDisk();
  const engine = await disk.open();
  await engine.write(putRows(rowNumbers(8), seededRandom(1)), SYNCED);
  await engine.write(deleteRows(rowNumbers(8)), SYNCED);
  disk.treeFull = 'rejecting';
  await reclaim(engine, 'deleted');
  await freeTree(disk);
  await reclaim(engine, 'deleted');
  assert.deepEqual(disk.logPaths, []);
});

test('a file without live values is deleted although the log cannot grow', async () => {
  const disk = new ValueLogDisk();
  const engine = await disk.open();
  const kept = putRows(rowNumbers(10, 10), seededRandom(2));
  await engine.write(putRows(rowNumbers(10), seededRandom(1)), SYNCED);
  await engine.write(kept, SYNCED);
  disk.files.capacityBytes = 0;
  await engine.write(deleteRows(rowNumbers(10)), SYNCED);
  await reclaim(engine, 'deleted');
  assert.deepEqual(disk.logPaths, ['engine/values/000002.vlog']);
  assert.deepEqual(await readModel(engine), withBatch(new Map(), kept));
});

test('closing rejects a write that is waiting for disk space', async () => {
  const disk = new ValueLogDisk();
  const engine = await disk.open();
  disk.treeFull = 'rejecting';
  const rejected = assert.rejects(engine.write(putRows([0], seededRandom(1)), SYNCED), DiskFull);
  await nextTurn();
  await engine.close();
  await rejected;
});

test('closing waits for the write in progress, and closes every file', async () => {
  const disk = new ValueLogDisk();
  const { schedule } = disk;
  let openFiles = 0;
  disk.schedule = (label, run) => {
    if (/^(create|open|openForReading) /.test(label)) openFiles++;
    if (/^(close|closeReader) /.test(label)) openFiles--;
    schedule(label, run);
  };
  const engine = await disk.open();
  for (const first of [0, 10, 20])
    await engine.write(putRows(rowNumbers(10, first), seededRandom(1)), SYNCED);
  await readModel(engine);
  assert.equal(openFiles, 4);
  await Promise.all([engine.write(putRows([30], seededRandom(1)), SYNCED), engine.close()]);
  assert.equal(openFiles, 0);
  assert.equal((await readModel(await disk.open())).size, 31);
});

test('a read succeeds if its file is collected after any of its operations', async () => {
  for (const delayed of ['engine getMany', 'openForReading', 'read']) {
    const disk = new ValueLogDisk();
    const engine = await disk.open();
    const batch = putRows(rowNumbers(4), seededRandom(1));
    await engine.write(batch, SYNCED);
    await engine.write(deleteRows([1, 3]), SYNCED);
    const { schedule, memory } = disk;
    const getMany = memory.getMany.bind(memory);
    if (delayed === 'engine getMany')
      memory.getMany = (keys) => {
        memory.getMany = getMany;
        return getMany(keys).finally(nextTurn);
      };
    else
      disk.schedule = (label, run) => {
        if (!label.startsWith(`${delayed} `)) return schedule(label, run);
        disk.schedule = schedule;
        setImmediate(run);
      };
    const [value] = await Promise.all([engine.get(keyOf(0)), reclaim(engine, 'all')]);
    assert.equal(value?.toString('latin1'), withBatch(new Map(), batch).get(`${keyOf(0)}`), delayed);
    assert.deepEqual(disk.logPaths, ['engine/values/000002.vlog'], delayed);
  }
});

test('a failed sync rejects the write, and leaves the tree unchanged', async () => {
  const disk = new ValueLogDisk();
  const engine = await disk.open();
  disk.files.fault = (label) => (label.startsWith('sync ') ? new Error('EIO') : undefined);
  await assert.rejects(engine.write(putRows([0], seededRandom(1)), SYNCED), /EIO/);
  assert.equal(await engine.get(keyOf(0)), undefined);
});
