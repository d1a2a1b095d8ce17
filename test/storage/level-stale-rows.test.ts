/**
 * Tests that the engine never returns an overwritten row, either because of google/leveldb#320 or because a
 * table is unreadable.
 */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { ClassicLevel } from 'classic-level';
import { openEngineDirectory } from '../../src/storage/engine/engine-directory.js';
import { filterTableFiles, listFileNames } from '../../src/storage/engine/level-check.js';
import { openLevelEngine } from '../../src/storage/engine/level-engine.js';
import { readManifest, rewriteManifest, userKey } from '../../src/storage/engine/level-manifest.js';
import { findSuspectKeys } from '../../src/storage/engine/level-repair.js';
import { readAllRows } from '../../src/storage/engine/rows.js';
import { temporaryDirectory } from '../../testkit/directories.js';
import { type Database, databaseOf, EVERYTHING, putRow, rowKey, SYNCED } from './level-helpers.js';

const ROWS = 8;
const VERSIONS = 3;
/**
 * Seven of these fill a table. Seven is no multiple of VERSIONS, so a table ends between two versions of a
 * key if all are kept.
 */
const VALUE_BYTES = 320 * 1024;

async function openRaw(path: string): Promise<Database> {
  const database: Database = new ClassicLevel(path, { keyEncoding: 'buffer', valueEncoding: 'buffer' });
  await database.open();
  return database;
}

/** Overwrites every row several times and compacts. The first byte of a value is its version. */
async function overwrite(
  database: Database,
  put: (row: number, value: Buffer) => Promise<void>,
): Promise<void> {
  for (let version = 1; version <= VERSIONS; version++)
    for (let row = 0; row < ROWS; row++) await put(row, randomBytes(VALUE_BYTES).fill(version, 0, 1));
  // The first call picks its levels before it flushes the memtable, so it may leave the newest tables alone.
  for (let pass = 0; pass < 2; pass++) await database.compactRange(EVERYTHING.from, EVERYTHING.to);
}

async function splitKeys(path: string): Promise<Buffer[]> {
  const suspects = await findSuspectKeys(path, await readManifest(path));
  return suspects.filter(({ isSplit }) => isSplit).map(({ key }) => key);
}

/**
 * Writes a database as earlier releases did, with an iterator open throughout, and returns a key that is
 * split between two tables.
 */
async function writeSplitDatabase(path: string): Promise<Buffer> {
  const database = await openRaw(path);
  const iterator = database.iterator();
  await overwrite(database, (row, value) => database.put(rowKey(row), value));
  await iterator.close();
  await database.close();
  const [key] = await splitKeys(path);
  assert.ok(key !== undefined, 'an open iterator makes LevelDB split a key');
  return key;
}

/** Moves the table with the key's newest version one level down, as LevelDB's next compaction may. */
async function invert(path: string, key: Buffer): Promise<void> {
  const manifest = await readManifest(path);
  const tables = [...manifest.tables].filter(
    ([, { largest }]) => userKey(largest) === key.toString('latin1'),
  );
  for (const [number, table] of tables) manifest.tables.set(number, { ...table, level: table.level + 1 });
  await rewriteManifest(manifest);
}

async function rawVersion(path: string, key: Buffer): Promise<number | undefined> {
  const database = await openRaw(path);
  const value = await database.get(key);
  await database.close();
  return value?.[0];
}

test('an iterator that stays open across overwrites leaves no key split between two tables', async (t) => {
  const path = temporaryDirectory(t);
  const engine = await openLevelEngine(path, { writeBufferBytes: 4 * 1024 * 1024 });
  await engine.write([putRow(0, Buffer.from([0])), putRow(1, Buffer.from([0]))], SYNCED);
  const iterator = engine.iterate(EVERYTHING);
  await iterator.next(1);
  await overwrite(databaseOf(engine), (row, value) => engine.write([putRow(row, value)], { sync: false }));
  assert.equal((await iterator.next(1))[0]![1][0], VERSIONS);
  await engine.close();
  assert.deepEqual(await splitKeys(path), []);
});

test('no snapshot is open during two consecutive writes or compactions', async (t) => {
  const engine = await openLevelEngine(temporaryDirectory(t));
  const database = databaseOf(engine);
  /** The open snapshots, each with the number of operations that had ended when it was taken. */
  const open = new Map<object, number>();
  let [ended, overlaps, violations] = [0, 0, 0];
  const takeSnapshot = database.snapshot.bind(database);
  t.mock.method(database, 'snapshot', () => {
    const snapshot = takeSnapshot();
    const close = snapshot.close.bind(snapshot);
    open.set(snapshot, ended);
    snapshot.close = () => close().then(() => void open.delete(snapshot));
    return snapshot;
  });
  const watched =
    <Args extends unknown[]>(operation: (...args: Args) => Promise<void>) =>
    async (...args: Args): Promise<void> => {
      violations += [...open.values()].filter((takenAt) => takenAt < ended).length;
      await operation(...args);
      overlaps += open.size;
      ended++;
    };
  const createBatch = database.batch.bind(database);
  t.mock.method(database, 'batch', () => {
    const batch = createBatch();
    return Object.assign(batch, { write: watched(batch.write.bind(batch)) });
  });
  t.mock.method(database, 'compactRange', watched(database.compactRange.bind(database)));
  const keys = Array.from({ length: 2000 }, (_, row) => rowKey(row));
  await engine.write(
    keys.map((key) => ({ kind: 'put', key, value: key })),
    SYNCED,
  );
  let isWriting = true;
  const readers = [() => engine.getMany(keys), () => readAllRows(engine, EVERYTHING)].map(async (read) => {
    while (isWriting) await read();
  });
  for (let round = 0; round < 4; round++) {
    await Promise.all(
      keys.slice(0, 10).map((key) => engine.write([{ kind: 'delete', key }], { sync: false })),
    );
    await engine.reclaimSpace!('deleted');
  }
  isWriting = false;
  await Promise.all(readers);
  await engine.close();
  assert.ok(overlaps > 0, 'reads ran during writes');
  assert.equal(violations, 0);
});

test('a key that an earlier release left split stays correct when LevelDB separates its tables', async (t) => {
  const path = temporaryDirectory(t);
  const key = await writeSplitDatabase(path);
  const repaired: number[] = [];
  const onRepaired = (rows: number): void => void repaired.push(rows);
  await (await openEngineDirectory(path, { onRepaired })).close();
  await (await openEngineDirectory(path, { onRepaired })).close();
  assert.equal(repaired.length, 1, 'only the first startup repairs');
  await invert(path, key);
  assert.equal(await rawVersion(path, key), VERSIONS);
  assert.notDeepEqual(
    await findSuspectKeys(path, await readManifest(path)),
    [],
    'the check runs again after another program has opened the database',
  );
});

test('a key that already reads stale is repaired at startup', async (t) => {
  const path = temporaryDirectory(t);
  const key = await writeSplitDatabase(path);
  await invert(path, key);
  assert.ok((await rawVersion(path, key))! < VERSIONS, 'LevelDB returns an overwritten value');
  const engine = await openEngineDirectory(path);
  const values = await engine.getMany(Array.from({ length: ROWS }, (_, row) => rowKey(row)));
  await engine.close();
  assert.deepEqual(
    values.map((value) => value?.[0]),
    Array(ROWS).fill(VERSIONS),
  );
});

test('a scan fails at once if a table is unreadable, instead of returning the rows that the table had overwritten', async (t) => {
  const path = temporaryDirectory(t);
  for (const value of ['old', 'new']) {
    const database = await openRaw(path);
    for (let row = 0; row < ROWS; row++) await database.put(rowKey(row), Buffer.from(value));
    await database.close();
  }
  await (await openRaw(path)).close();
  const engine = await openLevelEngine(path);
  await rm(join(path, filterTableFiles(await listFileNames(path)).at(-1)!));
  await assert.rejects(engine.iterate(EVERYTHING).next(1), /\.ldb/);
  await engine.close();
});
