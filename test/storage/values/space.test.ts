/** Tests that the value log estimates its garbage and its size, and returns disk space. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { seededRandom } from '../../../src/runtime/random.js';
import { RangeMappedEngine } from '../../../src/slot/engine/range-mapped-engine.js';
import { recordKey } from '../../../src/slot/model/key-encoding.js';
import { ROW_LAYOUT } from '../../../src/slot/state/row-layout.js';
import type { Engine } from '../../../src/storage/engine/engine.js';
import { readAllRows } from '../../../src/storage/engine/rows.js';
import type { ValueLogSettings } from '../../../src/storage/values/options.js';
import { parseSampleRow, SAMPLE_ROWS } from '../../../src/storage/values/tree-rows.js';
import {
  DATA_ROWS,
  deleteRows,
  keyOf,
  putRows,
  readModel,
  reclaim,
  rowNumbers,
  SYNCED,
  TEST_LAYOUT,
  TINY_SETTINGS,
  TWO_HEAD_LAYOUT,
  ValueLogDisk,
  withBatch,
} from './harness.js';

/** The default proportions at a smaller scale: only some blocks are sampled. */
const SETTINGS: ValueLogSettings = {
  valueBytesMin: 32,
  blockBytes: 250,
  fileBytes: 16_000,
  sampleBytes: 600,
  stepBytes: 4000,
};
const ROWS = 2000;
const VERSION_KEY = Buffer.from('00000000ff00000000', 'hex');

async function loaded(
  settings = SETTINGS,
): Promise<{ readonly disk: ValueLogDisk; readonly engine: Engine }> {
  const [disk, random] = [new ValueLogDisk(settings), seededRandom(1)];
  const engine = await disk.open();
  for (let first = 0; first < ROWS; first += 50)
    await engine.write(putRows(rowNumbers(50, first), random), SYNCED);
  return { disk, engine };
}

function randomRows(share: number): number[] {
  const random = seededRandom(2);
  return rowNumbers(ROWS).filter(() => random.float() < share);
}

function assertNear(actual: number, expected: number, tolerance: number): void {
  assert.ok(Math.abs(actual - expected) <= tolerance, `${actual} is not within ${tolerance} of ${expected}`);
}

test('the garbage estimate is near the truth, and survives a restart', async () => {
  for (const share of [0, 0.1, 0.5, 1]) {
    const { disk, engine } = await loaded();
    await engine.write(deleteRows(randomRows(share)), SYNCED);
    // The first step of garbage collection reads a file, after the survey has finished.
    disk.files.fault = (label) => (label.startsWith('read ') ? new Error('the survey is done') : undefined);
    await reclaim(engine, 'all').catch((error) => assert.match(error.message, /the survey is done/));
    const { garbageBytes, valueLogBytes } = engine.stats!();
    assert.equal(valueLogBytes, disk.logBytes);
    assertNear(garbageBytes / valueLogBytes, share, share === 0 ? 0 : 0.08);
    disk.stop('drop');
    assert.equal((await disk.open()).stats!().garbageBytes, garbageBytes);
  }
});

test('inserted rows are not surveyed until something is deleted', async (context) => {
  const { disk, engine } = await loaded();
  await reclaim(engine, 'all');
  const lookups = context.mock.method(disk.memory, 'getMany').mock;
  await engine.write(putRows(rowNumbers(ROWS, ROWS), seededRandom(3)), { ...SYNCED, isInsertOnly: true });
  await reclaim(engine, 'scheduled');
  assert.equal(lookups.callCount(), 0);
  const { logBytes } = disk;
  await engine.write(deleteRows(rowNumbers(ROWS, ROWS)), SYNCED);
  for (let round = 0; round < 3; round++) await reclaim(engine, 'scheduled');
  assert.ok(disk.logBytes < 0.7 * logBytes, `${disk.logBytes} of ${logBytes} bytes are left`);
});

test('the log shrinks by itself after most rows are deleted', async () => {
  const { disk, engine } = await loaded();
  const { logBytes } = disk;
  const deletions = deleteRows(randomRows(0.9));
  const expected = withBatch(await readModel(engine), deletions);
  await engine.write(deletions, SYNCED);
  for (let round = 0; round < 5; round++) await reclaim(engine, 'worthwhile');
  assert.ok(disk.logBytes < 0.25 * logBytes, `${disk.logBytes} of ${logBytes} bytes remain`);
  assert.ok(engine.stats!().collectedBytes >= logBytes - disk.logBytes);
  assert.deepEqual(await readModel(engine), expected);
});

test('the samples of collected files are deleted without further writes', async () => {
  const { disk, engine } = await loaded();
  await engine.write(deleteRows(randomRows(0.5)), SYNCED);
  await reclaim(engine, 'all');
  for (let round = 0; round < 5; round++) await reclaim(engine, 'scheduled');
  const samples = await readAllRows(disk.tree, SAMPLE_ROWS);
  const sampledBytes = samples.reduce((sum, row) => sum + parseSampleRow(...row).bytes, 0);
  assertNear(sampledBytes / disk.logBytes, 1, 0.1);
});

test('overwriting all rows many times keeps the log below twice its size, and the samples bounded', async () => {
  const { disk, engine } = await loaded();
  const { logBytes } = disk;
  const sampleCount = async (): Promise<number> => (await readAllRows(disk.tree, SAMPLE_ROWS)).length;
  const samples = await sampleCount();
  const random = seededRandom(3);
  for (let batch = 0; batch < 60; batch++) {
    const rows = rowNumbers(100).map(() => random.below(ROWS));
    await engine.write(putRows(rows, random), SYNCED);
    await reclaim(engine, 'worthwhile');
    assert.ok(disk.logBytes < 2 * logBytes, `${disk.logBytes} bytes after batch ${batch}`);
  }
  assert.ok((await sampleCount()) < 2 * samples);
});

test('a little garbage is left alone until a full compaction', async () => {
  const { disk, engine } = await loaded({ ...SETTINGS, sampleBytes: 1 });
  const { logBytes } = disk;
  await engine.write(deleteRows(randomRows(0.1)), SYNCED);
  for (let round = 0; round < 10; round++) await reclaim(engine, 'worthwhile');
  assert.ok(engine.stats!().garbageBytes > 0);
  assert.equal(disk.logBytes, logBytes);
  await reclaim(engine, 'all');
  assert.equal(engine.stats!().garbageBytes, 0);
  assertNear(disk.logBytes / logBytes, 0.9, 0.03);
});

test('deleting any tenth of the rows frees its space once the disk has been low, also after a restart', async () => {
  const tenths = [
    rowNumbers(ROWS).filter((row) => row % 10 === 0),
    rowNumbers(ROWS / 10),
    rowNumbers(ROWS / 10, 0.9 * ROWS),
  ];
  for (const rows of tenths) {
    const { disk, engine } = await loaded({ ...SETTINGS, sampleBytes: 1 });
    const { logBytes } = disk;
    await engine.write(deleteRows(rows), SYNCED);
    disk.stop('kill');
    const restarted = await disk.open();
    await restarted.reclaimSpace!('deleted');
    await reclaim(restarted, 'scheduled');
    assertNear(disk.logBytes / logBytes, 0.9, 0.02);
  }
});

test('writers are slowed down while the log grows with garbage, but not by a mass deletion', async () => {
  const { engine } = await loaded();
  const pressure = (): number => Math.max(0, engine.stats!().garbageDebt - 1);
  await reclaim(engine, 'worthwhile');
  await engine.write(deleteRows(randomRows(0.9)), SYNCED);
  for (let step = 0; step < 3; step++) await engine.reclaimSpace!('scheduled');
  assert.ok(engine.stats!().garbageBytes > 0.5 * engine.stats!().valueLogBytes);
  assert.equal(pressure(), 0);
  await engine.write(putRows(rowNumbers(ROWS / 2), seededRandom(4)), SYNCED);
  assert.ok(pressure() > 0.5);
  await reclaim(engine, 'worthwhile');
  assert.equal(pressure(), 0);
});

/** Overwrites random rows, and collects only while that slows writers down, as on a saturated node. */
async function churn(engine: Engine, rows: number, batches: number, seed: number): Promise<void> {
  const random = seededRandom(seed);
  for (let batch = 0; batch < batches; batch++) {
    const overwritten = rowNumbers(100).map(() => random.below(rows));
    await engine.write(putRows(overwritten, random), SYNCED);
    while ((await engine.reclaimSpace!('scheduled')) && engine.stats!().garbageDebt > 1);
  }
}

test('a saturated log stays below twice its size across restarts, and rewrites less than it receives', async () => {
  let { disk, engine } = await loaded({ ...SETTINGS, stepBytes: 500 });
  const { logBytes } = disk;
  let collectedBytes = 0;
  for (let pass = 0; pass < 6; pass++) {
    await churn(engine, ROWS, ROWS / 100, pass);
    assert.ok(disk.logBytes < 2 * logBytes, `${disk.logBytes} of ${logBytes} bytes after pass ${pass}`);
    collectedBytes += engine.stats!().collectedBytes;
    disk.stop('kill');
    engine = await disk.open();
  }
  assert.ok(collectedBytes < 2 * 6 * logBytes, `collected ${collectedBytes / logBytes} times the data`);
});

test('a saturated log shrinks after a mass deletion, which adds nothing to its debt', async () => {
  // The size oscillates by a file or two, which must be small compared with the log.
  const { disk, engine } = await loaded({ ...SETTINGS, stepBytes: 500, fileBytes: 8000 });
  const { logBytes } = disk;
  await churn(engine, ROWS, 20, 1);
  await engine.write(deleteRows(rowNumbers(0.75 * ROWS, 0.25 * ROWS)), SYNCED);
  for (let step = 0; step < 5; step++) {
    await engine.reclaimSpace!('scheduled');
    assert.ok(engine.stats!().garbageDebt < 1.2);
  }
  await churn(engine, 0.25 * ROWS, 80, 2);
  assert.ok(disk.logBytes < 0.6 * logBytes, `${disk.logBytes} of ${logBytes} bytes remain`);
});

test('a full compaction ends although every step is followed by new garbage', async () => {
  const { engine } = await loaded();
  const random = seededRandom(5);
  await engine.write(deleteRows(randomRows(0.5)), SYNCED);
  await engine.reclaimSpace!('all');
  for (let steps = 0; engine.stats!().isFullCompactionRunning; steps++) {
    assert.ok(steps < 500, 'the compaction does not end');
    await engine.write(putRows([...rowNumbers(60), ROWS + steps], random), SYNCED);
    await engine.reclaimSpace!('scheduled');
  }
  assert.ok(engine.stats!().collectedBytes > 0);
});

test('the approximate size of a range follows its data', async () => {
  // With a sample for every row, there are too many to count, and the size is derived from the sample rows.
  for (const settings of [SETTINGS, { ...SETTINGS, blockBytes: 1, sampleBytes: 1 }]) {
    const { disk, engine } = await loaded(settings);
    const { logBytes } = disk;
    const shareOfLog = async (first: number, end: number): Promise<number> => {
      const range = { from: keyOf(first), to: keyOf(end) };
      return ((await engine.approximateSize!(range)) - (await disk.memory.approximateSize(range))) / logBytes;
    };
    assertNear(await shareOfLog(0, ROWS), 1, 0.05);
    assertNear(await shareOfLog(0, ROWS / 4), 0.25, 0.05);
    assert.equal(await shareOfLog(ROWS, 2 * ROWS), 0);
    await engine.write(deleteRows(rowNumbers(ROWS / 2)), SYNCED);
    await reclaim(engine, 'all');
    assertNear(await shareOfLog(0, ROWS / 2), 0, 0.05);
    assertNear(await shareOfLog(ROWS / 2, ROWS), 0.5, 0.05);
  }
});

test('a scan of keys or heads does not read the log', async () => {
  const { disk, engine } = await loaded();
  const full = await readAllRows(engine, DATA_ROWS);
  disk.files.fault = (label) => new Error(`unexpected ${label}`);
  const heads = full.map(([key, value]) => [key, value.subarray(0, disk.layout.headBytes(key, value))]);
  assert.deepEqual(await readAllRows(engine, { ...DATA_ROWS, headsOnly: true }), heads);
  assert.equal((await readAllRows(engine, { ...DATA_ROWS, keysOnly: true })).length, ROWS);
});

test('a scan reads inline while that is allowed, and still reports a corrupt block', async () => {
  const { disk, engine } = await loaded();
  const expected = await readModel(engine);
  let poolReads = 0;
  disk.files.fault = () => void poolReads++;
  disk.readsInline = true;
  assert.deepEqual(await readModel(engine), expected);
  assert.ok(poolReads < ROWS / 100, `${poolReads} reads in the thread pool`);
  disk.files.content.get(disk.logPaths[0]!)![20]! ^= 1;
  await assert.rejects(readModel(engine), /checksum mismatch/);
  assert.ok(disk.unreadable.size > 0);
});

test('a scan reads only the values whose head is not enough', async () => {
  let isEnough = false;
  const disk = new ValueLogDisk(SETTINGS, { ...TEST_LAYOUT, isHeadEnoughToScan: () => isEnough });
  const engine = await disk.open();
  await engine.write(putRows(rowNumbers(100), seededRandom(1)), SYNCED);
  const full = await readAllRows(engine, DATA_ROWS);
  assert.deepEqual(await readAllRows(engine, { ...DATA_ROWS, headsOnly: 'ifEnough' }), full);
  isEnough = true;
  disk.files.fault = (label) => new Error(`unexpected ${label}`);
  const heads = full.map(([key, value]) => [key, value.subarray(0, disk.layout.headBytes(key, value))]);
  assert.deepEqual(await readAllRows(engine, { ...DATA_ROWS, headsOnly: 'ifEnough' }), heads);
});

test('the format version is 5 once a log exists, and a split does not lower it', async () => {
  const disk = new ValueLogDisk(TINY_SETTINGS, ROW_LAYOUT);
  const versionAfterSplit = async (stateId: number): Promise<number | undefined> => {
    const engine = await RangeMappedEngine.open(await disk.open());
    await engine.write(engine.setMappings(stateId, [{ from: 0, to: 100, physicalId: 1 }]), SYNCED);
    return (await engine.get(VERSION_KEY))?.readUInt32BE();
  };
  assert.equal(await versionAfterSplit(2), 3);
  const key = recordKey(1, { hash14: 1, hash32: 1 }, Buffer.from('key'));
  const engine = await disk.open();
  await engine.write([{ kind: 'put', key, value: Buffer.alloc(100, 1) }], SYNCED);
  assert.equal((await engine.get(VERSION_KEY))?.readUInt32BE(), 5);
  assert.equal(await versionAfterSplit(3), 5);
});

test('the garbage estimate is near the truth when deletions follow the layout of the blocks', async () => {
  for (const keptRemainder of [0, 1, 2, 3]) {
    const disk = new ValueLogDisk({ ...SETTINGS, blockBytes: 400 });
    const [engine, random] = [await disk.open(), seededRandom(1)];
    // Four of these values fill a block.
    const value = (): Buffer => Buffer.from(Array.from({ length: 100 }, () => random.below(255)));
    const rows = rowNumbers(ROWS);
    await engine.write(
      rows.map((row) => ({ kind: 'put', key: keyOf(row), value: value() }) as const),
      SYNCED,
    );
    await engine.write(deleteRows(rows.filter((row) => row % 4 !== keptRemainder)), SYNCED);
    disk.files.fault = (label) => (label.startsWith('read ') ? new Error('the survey is done') : undefined);
    await reclaim(engine, 'all').catch((error) => assert.match(error.message, /the survey is done/));
    const { garbageBytes, valueLogBytes } = engine.stats!();
    assertNear(garbageBytes / valueLogBytes, 0.75, 0.08);
  }
});

test('garbage is found even if it repeats at the distance of the samples', async () => {
  const disk = new ValueLogDisk({ ...SETTINGS, sampleBytes: 2000 });
  const engine = await disk.open();
  const random = seededRandom(1);
  const noise = (length: number) => Buffer.from(Uint8Array.from({ length }, () => random.below(255)));
  const rows = rowNumbers(400);
  await engine.write(
    rows.map((n) => ({ kind: 'put', key: keyOf(n), value: noise(n % 2 ? 1700 : 300) })),
    SYNCED,
  );
  const { logBytes } = disk;
  await engine.write(deleteRows(rows.filter((n) => n % 2 === 0)), SYNCED);
  await reclaim(engine, 'all');
  assert.ok(disk.logBytes < 0.9 * logBytes);
});

test('collecting index blocks does not move the records that were written with them', async () => {
  const disk = new ValueLogDisk(SETTINGS, TWO_HEAD_LAYOUT);
  const engine = await disk.open();
  for (let first = 0; first < ROWS; first += 50)
    await engine.write(putRows(rowNumbers(50, first), seededRandom(first)), SYNCED);
  await engine.write(
    deleteRows(rowNumbers(ROWS).filter((row) => TWO_HEAD_LAYOUT.isIndexBlock!(keyOf(row)))),
    SYNCED,
  );
  const [pointers, bytes] = [await readAllRows(disk.tree, DATA_ROWS), disk.logBytes];
  await reclaim(engine, 'all');
  assert.deepEqual(await readAllRows(disk.tree, DATA_ROWS), pointers);
  assert.ok(disk.logBytes < 0.7 * bytes);
});
