/**
 * Golden test of the value log's bytes on disk: its files, and the rows that it stores in the tree. Released
 * data must stay readable, so never change these bytes. The compressor and the choice of samples may change,
 * and the second test therefore writes values that leave them no choice.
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
const FILE = hex(
  '864c3a3e 00000028 02 046b657931 08 046b657932 09 11 40 6162636465666768 696a6b6c6d6e6f7071' +
    'e8d16715 00000015 01 046b657933 1e 1e 0072 720100',
);
/** The rows of the tree, without their checksums. */
const ROWS = [
  ['00000000 f0 00000001', '3d 00'],
  ['00000000 f1 00000000', '02'],
  ['00000000 f2 6b657933 00000001 00000028', '3d'],
  ['00000000 ff 00000000', '00000004'],
  ['6b657931', 'ff01 00000001 00000000 00000028 00 00000008 616263'],
  ['6b657932', 'ff01 00000001 00000000 00000028 01 00000009 696a6b'],
  ['6b657933', 'ff01 00000001 00000028 00000015 00 0000001e 727272'],
  ['6b657934', '736d616c6c'],
  ['6b657935', 'ff00 ff01'],
].map(([key, value]) => [hex(key!), hex(value!)] as const);

test('the recorded bytes can be read and garbage collected', async () => {
  const disk = new ValueLogDisk(SETTINGS);
  await disk.files.writeFileAtomic(PATH, FILE);
  await disk.tree.write(
    ROWS.map(([key, value]) => ({ kind: 'put', key, value })),
    SYNCED,
  );
  const engine = await disk.open();
  assert.deepEqual(await readModel(engine), withBatch(new Map(), BATCH));
  const overwrite = put('key3', 'new');
  await engine.write([overwrite], SYNCED);
  await reclaim(engine, 'all');
  assert.deepEqual(disk.logPaths, ['engine/values/000002.vlog']);
  assert.deepEqual(await readModel(engine), withBatch(new Map(), [...BATCH, overwrite]));
});

test('the value log writes the recorded bytes', async () => {
  const disk = new ValueLogDisk(SETTINGS);
  await (await disk.open()).write(BATCH, SYNCED);
  assert.deepEqual(disk.files.content, new Map([[PATH, FILE]]));
  assert.deepEqual(await readAllRows(disk.tree, { from: hex('00'), to: hex('ff') }), ROWS);
});
