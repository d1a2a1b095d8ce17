/** Tests of opening the remains of a LevelDB database whose MANIFEST has lost its end. */
import assert from 'node:assert/strict';
import { readdirSync, readFileSync, truncateSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { ClassicLevel } from 'classic-level';
import { HEADER_BYTES, scanLevelLog } from '../../src/storage/engine/level-format.js';
import { readManifest } from '../../src/storage/engine/level-manifest.js';
import { openLevelRemains } from '../../src/storage/engine/level-salvage.js';
import { temporaryDirectory } from '../../testkit/directories.js';

const KEYS = Array.from({ length: 30 }, (_, at) => `key${at}`);

/** The last record of the MANIFEST is a compaction that wrote several tables. Only `keptBytes` of it remain. */
async function createDatabase(path: string, keptBytes: number): Promise<void> {
  const database = new ClassicLevel(path, { compression: false });
  for (const version of ['old', 'new']) {
    for (const key of KEYS) await database.put(key, version.padEnd(100_000));
    await database.compactRange('key', 'kez');
  }
  await database.put('logged', 'new');
  await database.close();
  const { file, fileBytes } = await readManifest(path);
  const last = scanLevelLog(readFileSync(file)).records.at(-1)!;
  truncateSync(file, fileBytes - HEADER_BYTES - last.length + keptBytes);
}

test('tables that the MANIFEST does not list are not overwritten', async (t) => {
  const path = temporaryDirectory(t);
  await createDatabase(path, 0);
  const before = readdirSync(path).map((name) => [name, readFileSync(join(path, name))] as const);
  const { tree, newer } = await openLevelRemains(path, temporaryDirectory(t), () => {});
  await newer?.close();
  await tree.close();
  for (const [name, bytes] of before)
    assert.ok(readFileSync(join(path, name)).equals(bytes), `${name} was changed`);
});

test('the tables of a compaction whose record is corrupt are used', async (t) => {
  const path = temporaryDirectory(t);
  await createDatabase(path, 20);
  const { tree, newer } = await openLevelRemains(path, temporaryDirectory(t), () => {});
  const values = await tree.getMany([...KEYS, 'logged'].map((key) => Buffer.from(key)));
  await newer?.close();
  await tree.close();
  for (const value of values) assert.equal(value?.toString().trim(), 'new');
});
