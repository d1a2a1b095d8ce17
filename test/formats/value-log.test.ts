/**
 * Golden test of the value log's bytes on disk: its files, and the rows that it stores in the tree. Released
 * data must stay readable, so never change these bytes. The compressor and the choice of samples may change,
 * and the values are therefore chosen to leave them little choice.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { EngineWrite } from '../../src/storage/engine/engine.js';
import { readAllRows } from '../../src/storage/engine/rows.js';
import {
  readModel,
  reclaim,
  SYNCED,
  TINY_SETTINGS,
  ValueLogDisk,
  withBatch,
} from '../storage/values/harness.js';

const hex = (text: string): Buffer => Buffer.from(text.replaceAll(' ', ''), 'hex');
const put = (key: string, value: string): EngineWrite => ({
  kind: 'put',
  key: Buffer.from(key),
  value: Buffer.from(value, 'latin1'),
});

const SETTINGS = { ...TINY_SETTINGS, valueBytesMin: 8, blockBytes: 16, sampleBytes: 60 };
const BATCH = [
  put('key1', 'abcdefgh'),
  put('key2', 'ijklmnopq'),
  put('key3', 'r'.repeat(30)),
  put('key4', 'small'),
  put('key5', '\xff\x01'),
];

const PATH = 'engine/values/000001.vlog';
const ALL_ROWS = { from: hex('00'), to: hex('ff') };
const IN_TREE = [
  ['6b657934', '736d616c6c'],
  ['6b657935', 'ff00 ff01'],
];
/** The rows of the tree are without their checksums. */
const LEVEL_7 = {
  file: '864c3a3e 00000028 02 046b657931 08 046b657932 09 11 40 6162636465666768 696a6b6c6d6e6f7071 e8d16715 00000015 01 046b657933 1e 1e 0072 720100',
  rows: [
    ['00000000 f0 00000001', '3d 00'],
    ['00000000 f1 00000000', '02'],
    ['00000000 f2 6b657933 00000001 00000028', '3d'],
    ['00000000 ff 00000000', '00000004'],
    ['6b657931', 'ff01 00000001 00000000 00000028 00 00000008 616263'],
    ['6b657932', 'ff01 00000001 00000000 00000028 01 00000009 696a6b'],
    ['6b657933', 'ff01 00000001 00000028 00000015 00 0000001e 727272'],
    ...IN_TREE,
  ],
};
const LEVEL_8_CRC32C = {
  file: '63ae3077 00000027 00 1d 34 046b657931 08 6162636465666768 010e 28 32 09 696a6b6c6d6e6f7071 f99e93a8 00000015 00 24 18 046b657933 1e 72 720100',
  rows: [
    ['00000000 f0 00000001', '3c 00'],
    ['00000000 f1 00000000', '02'],
    ['00000000 f2 6b657933 00000001 00000027', '3c'],
    ['00000000 ff 00000000', '00000005'],
    ['6b657931', 'ff02 01 00 27 00 08 616263'],
    ['6b657932', 'ff02 01 00 27 0e 09 696a6b'],
    ['6b657933', 'ff02 01 27 15 00 1e 727272'],
    ...IN_TREE,
  ],
};

const LEVEL_8 = {
  ...LEVEL_8_CRC32C,
  file: '73a6afdb 00000027 00 1d 34 046b657931 08 6162636465666768 010e 28 32 09 696a6b6c6d6e6f7071 add6b6e4 00000015 00 24 18 046b657933 1e 72 720100',
};

async function diskWith({ file, rows }: typeof LEVEL_7, settings = SETTINGS): Promise<ValueLogDisk> {
  const disk = new ValueLogDisk(settings);
  await disk.files.writeFileAtomic(PATH, hex(file));
  await disk.tree.write(
    rows.map(([key, value]) => ({ kind: 'put', key: hex(key!), value: hex(value!) })),
    SYNCED,
  );
  return disk;
}

for (const [level, recorded] of Object.entries({ 7: LEVEL_7, 8: LEVEL_8, '8 with CRC32C': LEVEL_8_CRC32C }))
  test(`the recorded bytes of level ${level} can be read, appended to and garbage collected`, async () => {
    const disk = await diskWith(recorded);
    const engine = await disk.open();
    assert.deepEqual(await readModel(engine), withBatch(new Map(), BATCH));
    const later = [put('key3', 'new'), put('key6', 'in the same file')];
    await engine.write(later, SYNCED);
    assert.deepEqual(disk.logPaths, [PATH]);
    await reclaim(engine, 'all');
    assert.deepEqual(disk.logPaths, ['engine/values/000002.vlog']);
    assert.deepEqual(await readModel(engine), withBatch(new Map(), [...BATCH, ...later]));
  });

test('the value log writes the recorded bytes', async () => {
  const disk = new ValueLogDisk(SETTINGS);
  await (await disk.open()).write(BATCH, SYNCED);
  assert.deepEqual(disk.files.content, new Map([[PATH, hex(LEVEL_8.file)]]));
  assert.deepEqual(
    await readAllRows(disk.tree, ALL_ROWS),
    LEVEL_8.rows.map((row) => row.map(hex)),
  );
});

test('the pointer of a string without an expiry omits its head', async () => {
  const disk = new ValueLogDisk(SETTINGS);
  const engine = await disk.open();
  const batch = [put('key1', '\x01\x01\x00defgh'), put('key2', '\x01\x01\x01lmnopq')];
  await engine.write(batch, SYNCED);
  const keys = { from: Buffer.from('key'), to: Buffer.from('kez') };
  const valuesOf = async (...scan: Parameters<typeof readAllRows>) =>
    (await readAllRows(...scan)).map(([, value]) => value);
  assert.deepEqual(
    await valuesOf(disk.tree, keys),
    ['ff03 01 00 27 00 08', 'ff02 01 00 27 0e 09 010101'].map(hex),
  );
  assert.deepEqual(await valuesOf(engine, { ...keys, headsOnly: true }), ['010100', '010101'].map(hex));
  assert.deepEqual(await readModel(engine), withBatch(new Map(), batch));
});

test('a log of level 7 is collected after further writes', async () => {
  const disk = await diskWith(LEVEL_7);
  const engine = await disk.open();
  const later = [put('key3', 'a large value')];
  await engine.write(later, SYNCED);
  await reclaim(engine, 'all');
  assert.deepEqual(await readModel(engine), withBatch(new Map(), [...BATCH, ...later]));
});

test('the values that level 7 kept in the tree are migrated once', async () => {
  const disk = await diskWith(LEVEL_7, { ...SETTINGS, valueBytesMin: 4 });
  await reclaim(await disk.open(), 'worthwhile');
  assert.deepEqual(await disk.separatedKeys(), ['key1', 'key2', 'key3', 'key4']);
  const engine = await disk.open();
  assert.deepEqual(await readModel(engine), withBatch(new Map(), BATCH));
  assert.deepEqual(await disk.tree.get(hex('00000000 f1 00000000')), hex('02'));
});
