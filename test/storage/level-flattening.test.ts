/** Tests that an idle engine compacts a bulk load into one level, and leaves its tables alone after a few writes. */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { test } from 'node:test';
import type { Engine } from '../../src/storage/engine/engine.js';
import { openEngineDirectory } from '../../src/storage/engine/engine-directory.js';
import { readManifest } from '../../src/storage/engine/level-manifest.js';
import { temporaryDirectory } from '../../testkit/directories.js';
import { putRow, rowKey, SYNCED } from './level-helpers.js';

const ROWS = 5000;
const STRIDE = 10;

/** Writes about 5 MB, in rows from the whole key range. */
async function writeStripe(engine: Engine, stripe: number, values: Buffer[]): Promise<void> {
  const rows = Array.from({ length: ROWS / STRIDE }, (_, at) => at * STRIDE + stripe);
  for (const row of rows) values[row] = randomBytes(10_000);
  await engine.write(
    rows.map((row) => putRow(row, values[row]!)),
    SYNCED,
  );
}

async function rest(engine: Engine): Promise<void> {
  for (let review = 0; review < 2; review++)
    if (await engine.reclaimSpace!('worthwhile')) while (await engine.reclaimSpace!('scheduled'));
}

test('a bulk load is flattened while nothing is written, and a small change is not', async (t) => {
  const path = temporaryDirectory(t);
  const engine = await openEngineDirectory(path);
  const values: Buffer[] = [];
  try {
    for (let stripe = 0; stripe < STRIDE; stripe++) {
      await writeStripe(engine, stripe, values);
      assert.equal(await engine.reclaimSpace!('worthwhile'), false, 'the load goes on');
    }
    assert.equal(await engine.reclaimSpace!('worthwhile'), true, 'the first slice');
    await engine.write([putRow(0, values[0]!)], SYNCED);
    assert.equal(await engine.reclaimSpace!('scheduled'), false, 'a write pauses the pass');
    await rest(engine);
    const tables = [...(await readManifest(path)).tables.values()];
    const lastLevel = Math.max(...tables.map(({ level }) => level));
    const above = tables.filter(({ level }) => level < lastLevel);
    assert.ok(above.length <= 1 && above.every(({ bytes }) => bytes < 20_000), 'only the late row is above');

    await writeStripe(engine, 3, values);
    await rest(engine);
    assert.deepEqual([...(await readManifest(path)).tables.values()], tables);
    const stored = await engine.getMany(values.map((_, row) => rowKey(row)));
    assert.ok(stored.every((value, row) => value?.equals(values[row]!)));
  } finally {
    await engine.close();
  }
});
