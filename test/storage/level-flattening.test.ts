/** Tests that an idle engine compacts a bulk load into one level, but not a few writes, and not a corrupt table. */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import type { Engine } from '../../src/storage/engine/engine.js';
import { openEngineDirectory } from '../../src/storage/engine/engine-directory.js';
import { filterTableFiles, listFileNames } from '../../src/storage/engine/level-check.js';
import { readManifest } from '../../src/storage/engine/level-manifest.js';
import { temporaryDirectory } from '../../testkit/directories.js';
import { putRow, rowKey, SYNCED } from './level-helpers.js';

const ROWS = 5000;
const STRIDE = 10;
const FIRST_SLICE = /Manual compaction at level-\d from '\\x00/;

/** Writes about 5 MB, in rows from the whole key range. */
async function writeStripe(engine: Engine, stripe: number, values: Buffer[]): Promise<void> {
  const rows = Array.from({ length: ROWS / STRIDE }, (_, at) => at * STRIDE + stripe);
  for (const row of rows) values[row] = randomBytes(10_000);
  await engine.write(
    rows.map((row) => putRow(row, values[row]!)),
    SYNCED,
  );
}

async function review(engine: Engine): Promise<void> {
  if (await engine.reclaimSpace!('worthwhile')) while (await engine.reclaimSpace!('scheduled'));
}

async function rest(engine: Engine): Promise<void> {
  await review(engine);
  await review(engine);
}

test('a bulk load is flattened while nothing is written, and a small change is not', async (t) => {
  const path = temporaryDirectory(t);
  const engine = await openEngineDirectory(path);
  const values: Buffer[] = [];
  try {
    for (let stripe = 0; stripe < STRIDE; stripe++) {
      await writeStripe(engine, stripe, values);
      await review(engine);
    }
    assert.equal(await engine.reclaimSpace!('worthwhile'), true, 'the pass begins');
    await engine.write([putRow(0, values[0]!)], SYNCED);
    while (await engine.reclaimSpace!('scheduled'));
    assert.doesNotMatch(await readFile(join(path, 'LOG'), 'utf8'), FIRST_SLICE, 'a write pauses it');
    await rest(engine);
    const tables = [...(await readManifest(path)).tables.values()];
    // The write that checks a compaction for errors leaves a table without data.
    assert.equal(new Set(tables.filter(({ bytes }) => bytes > 1000).map(({ level }) => level)).size, 1);
    assert.match(await readFile(join(path, 'LOG'), 'utf8'), FIRST_SLICE);

    await writeStripe(engine, 3, values);
    await rest(engine);
    assert.deepEqual([...(await readManifest(path)).tables.values()].slice(0, -1), tables);
    const stored = await engine.getMany(values.map((_, row) => rowKey(row)));
    assert.ok(stored.every((value, row) => value?.equals(values[row]!)));
  } finally {
    await engine.close();
  }
});

test('the tables are verified before they are flattened', async (t) => {
  const path = temporaryDirectory(t);
  const values: Buffer[] = [];
  let engine = await openEngineDirectory(path);
  await writeStripe(engine, 0, values);
  await engine.close();
  engine = await openEngineDirectory(path);
  try {
    const table = join(path, filterTableFiles(await listFileNames(path))[0]!);
    const bytes = await readFile(table);
    bytes[bytes.length >> 1]! ^= 1;
    await writeFile(table, bytes, { flag: 'r+' });
    await writeStripe(engine, 1, values);
    await assert.rejects(rest(engine), /checksum mismatch/);
  } finally {
    await engine.close();
  }
});
