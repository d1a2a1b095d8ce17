/** Tests of opening the remains of a LevelDB database whose MANIFEST or tables are corrupt. */
import assert from 'node:assert/strict';
import { readdirSync, readFileSync, statSync, truncateSync } from 'node:fs';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { ClassicLevel } from 'classic-level';
import { mayContain } from '../../src/storage/engine/level-filter.js';
import { HEADER_BYTES, scanLevelLog } from '../../src/storage/engine/level-format.js';
import { readManifest } from '../../src/storage/engine/level-manifest.js';
import { type LevelRemains, openLevelRemains } from '../../src/storage/engine/level-salvage.js';
import { temporaryDirectory } from '../../testkit/directories.js';
import { filesIn, flipByte, textOf } from '../cluster/bit-flips.js';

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

/** Keys of every length modulo 4, with bytes above 127. */
const ROWS = Array.from({ length: 2000 }, (_, at) => `${at}é`);

async function openCorruptTable(
  t: TestContext,
  hasManifest: boolean,
  corrupt: (table: string, bytes: number) => void,
): Promise<LevelRemains & { readonly missing: readonly Buffer[] }> {
  const path = temporaryDirectory(t);
  const database = new ClassicLevel(path);
  await database.batch(ROWS.map((key) => ({ type: 'put', key, value: textOf(key, 50).repeat(2) })));
  await database.compactRange('0', 'a');
  await database.close();
  const table = filesIn(path, /\.ldb$/)[0]!;
  corrupt(table, statSync(table).size);
  if (!hasManifest) flipByte(filesIn(path, /^MANIFEST/)[0]!, 10);
  const original = readFileSync(table);
  const remains = await openLevelRemains(path, temporaryDirectory(t), () => {});
  const keys = ROWS.map((key) => Buffer.from(key));
  const values = await remains.tree.getMany(keys);
  await remains.newer?.close();
  await remains.tree.close();
  assert.ok(readFileSync(table).equals(original));
  return { ...remains, missing: keys.filter((_, at) => values[at] === undefined) };
}

for (const hasManifest of [true, false]) {
  const suffix = `${hasManifest ? 'with' : 'without'} a MANIFEST`;

  test(`a bad index or footer loses no row, ${suffix}`, async (t) => {
    for (const fromEnd of [100, 3]) {
      const { missing, lost, hasUnknownGaps } = await openCorruptTable(t, hasManifest, (table, bytes) =>
        flipByte(table, bytes - fromEnd),
      );
      assert.deepEqual([missing.length, lost, hasUnknownGaps], [0, [], false]);
    }
  });

  test(`a truncated table keeps its first blocks and reports the rest, ${suffix}`, async (t) => {
    const { missing, lost, hasUnknownGaps } = await openCorruptTable(t, hasManifest, (table, bytes) =>
      truncateSync(table, bytes >> 1),
    );
    assert.ok(missing.length > 0 && missing.length < 0.6 * ROWS.length);
    assert.equal(hasUnknownGaps, !hasManifest);
    if (hasManifest)
      assert.ok(missing.every((key) => key.compare(lost[0]!.from) >= 0 && key.compare(lost[0]!.to) < 0));
  });

  test(`the filter of a bad block has all of its keys and few others, ${suffix}`, async (t) => {
    for (const offset of [5, 50_000]) {
      const { missing, lost } = await openCorruptTable(t, hasManifest, (table) => flipByte(table, offset));
      const filter = lost[0]!.filter!;
      assert.ok(missing.length > 0 && missing.every((key) => mayContain(filter, key)));
      assert.ok(ROWS.filter((key) => mayContain(filter, Buffer.from(key))).length < missing.length + 60);
    }
  });
}
