/** Tests that a database with a MANIFEST of more than 2 GiB opens with little memory. */
import assert from 'node:assert/strict';
import { appendFile, truncate } from 'node:fs/promises';
import { test } from 'node:test';
import { openEngineDirectory } from '../../src/storage/engine/engine-directory.js';
import { encodeLevelLog } from '../../src/storage/engine/level-encoder.js';
import { LOG_BLOCK_BYTES } from '../../src/storage/engine/level-format.js';
import { readManifest } from '../../src/storage/engine/level-manifest.js';
import { ByteWriter } from '../../src/util/bytes.js';
import { temporaryDirectory } from '../../testkit/directories.js';
import { putRow, rowKey, SYNCED } from './level-helpers.js';

const MIB = 1024 * 1024;
const MANIFEST_BYTES = 2100 * MIB;

/** Returns a record that adds a table and deletes the previous one, as a compaction does. */
function compaction(table: number, keyBytes: number): Buffer {
  const edit = new ByteWriter()
    .varint(6)
    .varint(3)
    .varint(table - 1);
  edit
    .varint(7)
    .varint(3)
    .varint(table)
    .varint(MIB)
    .bytes(Buffer.alloc(keyBytes))
    .bytes(Buffer.alloc(200, 1));
  return encodeLevelLog(edit.finish());
}

/** Appends the history of many compactions. Each record fills one block. */
async function appendHistory(file: string, fileBytes: number): Promise<void> {
  let table = 100_000;
  const overhead = compaction(table, 20_000).length - 20_000;
  let records = [compaction(table, LOG_BLOCK_BYTES - fileBytes - overhead)];
  for (let bytes = LOG_BLOCK_BYTES; bytes < MANIFEST_BYTES; bytes += LOG_BLOCK_BYTES) {
    if (records.push(compaction(++table, LOG_BLOCK_BYTES - overhead)) < 128) continue;
    await appendFile(file, Buffer.concat(records));
    records = [];
  }
  records.push(encodeLevelLog(new ByteWriter().varint(6).varint(3).varint(table).finish()));
  await appendFile(file, Buffer.concat(records));
}

for (const [padding, pad] of [
  ['history', appendHistory],
  ['zeros', (file: string) => truncate(file, MANIFEST_BYTES)],
] as const) {
  test(`a MANIFEST with more than 2 GiB of ${padding} opens`, async (t) => {
    const path = temporaryDirectory(t);
    let engine = await openEngineDirectory(path, { writeBufferBytes: 64 * 1024 });
    for (let row = 0; row < 10; row++) await engine.write([putRow(row, Buffer.alloc(40_000, row))], SYNCED);
    await engine.close();
    const { file, fileBytes } = await readManifest(path);
    await pad(file, fileBytes);
    engine = await openEngineDirectory(path);
    for (let row = 0; row < 10; row++)
      assert.deepEqual(await engine.get(rowKey(row)), Buffer.alloc(40_000, row));
    await engine.close();
    assert.ok((await readManifest(path)).fileBytes < MIB);
    assert.ok(
      process.resourceUsage().maxRSS * 1024 < MANIFEST_BYTES / 3,
      'the history is not held in memory',
    );
  });
}
