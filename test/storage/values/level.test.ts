/** Tests of disk space reclamation and of the migration to the value log, on LevelDB and the real file system. */

import assert from 'node:assert/strict';
import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { seededRandom } from '../../../src/runtime/random.js';
import { openChecksumEngine } from '../../../src/storage/engine/checksum-engine.js';
import type { Engine } from '../../../src/storage/engine/engine.js';
import { openLevelEngine } from '../../../src/storage/engine/level-engine.js';
import { parseLevelStats } from '../../../src/storage/engine/level-stats.js';
import { nodeFiles } from '../../../src/storage/node-files.js';
import { VALUE_LOG_SETTINGS } from '../../../src/storage/values/options.js';
import { ValueFiles } from '../../../src/storage/values/value-files.js';
import { openValueLogEngine } from '../../../src/storage/values/value-log-engine.js';
import { temporaryDirectory } from '../../../testkit/directories.js';
import {
  deleteRows,
  immediateEnv,
  putRows,
  readModel,
  reclaim,
  rowNumbers,
  SYNCED,
  TEST_LAYOUT,
  withBatch,
} from './harness.js';

const MIB = 1024 * 1024;

async function openTree(root: string): Promise<Engine> {
  return openChecksumEngine(await openLevelEngine(join(root, 'engine')));
}

async function openWithLog(root: string): Promise<Engine> {
  return openValueLogEngine(await openTree(root), {
    env: immediateEnv,
    files: nodeFiles(root),
    settings: { ...VALUE_LOG_SETTINGS, fileBytes: MIB / 2, sampleBytes: 16 * 1024 },
    layout: TEST_LAYOUT,
  });
}

function bytesOfFiles(directory: string, suffix: string): number {
  const names = readdirSync(directory).filter((name) => name.endsWith(suffix));
  return names.reduce((sum, name) => sum + statSync(join(directory, name)).size, 0);
}

const tableBytes = (root: string): number => bytesOfFiles(join(root, 'engine'), '.ldb');
const logBytes = (root: string): number => bytesOfFiles(join(root, 'engine', 'values'), '.vlog');

test('the migration moves large values out of the tree, and resumes after a restart', async (context) => {
  const root = temporaryDirectory(context);
  const random = seededRandom(1);
  const batch = [...putRows(rowNumbers(1000), random, 2000), ...putRows(rowNumbers(100, 1000), random)];
  const model = withBatch(new Map(), batch);
  let engine = await openTree(root);
  await engine.write(batch, SYNCED);
  for (let restarts = 0; restarts < 2; restarts++) {
    await engine.close();
    engine = await openWithLog(root);
    assert.deepEqual(await readModel(engine), model);
    const before = engine.stats!().valueLogBytes;
    for (let step = 0; step < 2; step++) await engine.reclaimSpace!('scheduled');
    assert.ok(engine.stats!().valueLogBytes > before);
  }
  assert.ok(tableBytes(root) > 2_000_000);
  await reclaim(engine, 'worthwhile');
  await engine.close();
  assert.ok(tableBytes(root) < 200_000, `the tables have ${tableBytes(root)} bytes`);
  assert.ok(logBytes(root) > 2_000_000 && logBytes(root) < 2_100_000, 'each value was moved once');

  engine = await openWithLog(root);
  assert.equal(await engine.reclaimSpace!('worthwhile'), false, 'the migration does not start again');
  assert.deepEqual(await readModel(engine), model);
  const deletions = deleteRows(rowNumbers(900));
  await engine.write(deletions, SYNCED);
  await reclaim(engine, 'all');
  assert.deepEqual(await readModel(engine), withBatch(model, deletions));
  await engine.close();
  assert.ok(logBytes(root) < 250_000, `the log has ${logBytes(root)} bytes`);
});

test('tables are compressed only until the large values have left them', async (context) => {
  const root = temporaryDirectory(context);
  // The values stay in the tree while the log reports a full disk.
  const fullLog = context.mock.method(ValueFiles.prototype, 'append', async () => undefined);
  const engine = await openWithLog(root);
  /** Writes 24 MiB that compress well, and returns by how many MiB the tables have grown. */
  const write = async (suffix: string): Promise<number> => {
    const before = tableBytes(root);
    const value = Buffer.alloc(8192, 'text');
    for (const batch of rowNumbers(24))
      await engine.write(
        rowNumbers(128).map((row) => ({
          kind: 'put',
          key: Buffer.from(`key${batch}.${row}${suffix}`),
          value,
        })),
        SYNCED,
      );
    await reclaim(engine, 'all');
    return (tableBytes(root) - before) / MIB;
  };
  await write('a');
  assert.ok((await write('b')) < 3);
  fullLog.mock.restore();
  await reclaim(engine, 'worthwhile');
  // Rows with this suffix stay in the tree.
  assert.ok((await write('!')) > 15);
  assert.deepEqual(await engine.get(Buffer.from('key7.7b')), Buffer.alloc(8192, 'text'));
  await engine.close();
});

test('a mostly deleted range is compacted once the deletions stop, and a few deletions are not', async (context) => {
  const root = temporaryDirectory(context);
  let engine = await openTree(root);
  await engine.write(putRows(rowNumbers(6000), seededRandom(1), 200), SYNCED);
  await engine.close();
  engine = await openTree(root);
  const fullBytes = tableBytes(root);
  await engine.write(deleteRows(rowNumbers(100)), SYNCED);
  for (let review = 0; review < 2; review++) assert.equal(await engine.reclaimSpace!('worthwhile'), false);
  await engine.write(deleteRows(rowNumbers(5400, 100)), SYNCED);
  assert.equal(await engine.reclaimSpace!('worthwhile'), false, 'more deletions may follow');
  assert.equal(tableBytes(root), fullBytes);
  await reclaim(engine, 'worthwhile');
  assert.equal((await readModel(engine)).size, 500);
  await engine.close();
  assert.ok(tableBytes(root) < 0.15 * fullBytes, `${tableBytes(root)} of ${fullBytes} bytes remain`);
});

test("LevelDB's statistics are converted to sizes, compaction debt and pressure", () => {
  const property = [
    '                               Compactions',
    'Level  Files Size(MB) Time(sec) Read(MB) Write(MB)',
    '--------------------------------------------------',
    '  0        9       40         1        0        40',
    '  1        8       16         2       30        28',
    '  2       45       90         0        0         0',
  ].join('\n');
  const { tableBytes, tableFiles, level0Files, compactionDebtBytes, compactionPressure } =
    parseLevelStats(property);
  assert.deepEqual(
    [tableBytes / MIB, tableFiles, level0Files, compactionDebtBytes / MIB, compactionPressure],
    [146, 62, 9, 46, 0.5],
  );
});
