/**
 * Tests that LevelDB's MANIFEST and LOG files stay within their limits, and that deleted rows release their
 * disk space.
 */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { appendFile, readFile, rename, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { EmbeddedStore } from '../../src/pm/stores/embedded.js';
import { silentLog } from '../../src/runtime/env.js';
import { systemEnv } from '../../src/runtime/system-env.js';
import type { EngineRange, EngineWrite } from '../../src/storage/engine/engine.js';
import { openEngineDirectory } from '../../src/storage/engine/engine-directory.js';
import {
  checkLevelDirectory,
  fileSize,
  filterTableFiles,
  listFileNames,
  tableBytes,
} from '../../src/storage/engine/level-check.js';
import { encodeLevelLog } from '../../src/storage/engine/level-encoder.js';
import { LevelFiles, tableOptionsFor } from '../../src/storage/engine/level-files.js';
import {
  currentManifestName,
  readManifest,
  rewriteManifest,
} from '../../src/storage/engine/level-manifest.js';
import { DeletedRanges } from '../../src/storage/engine/level-reclaim.js';
import { readAllRows } from '../../src/storage/engine/rows.js';
import { temporaryDirectory } from '../../testkit/directories.js';
import { EVERYTHING, putRow, rowKey, SYNCED } from './level-helpers.js';

const KIB = 1024;
const MIB = 1024 * KIB;

test('MANIFEST and LOG stay within their limit, and reads and scans continue across each reopening', async (t) => {
  const path = temporaryDirectory(t);
  const limit = 4 * KIB;
  const rows = 20;
  const engine = await openEngineDirectory(path, { writeBufferBytes: 64 * KIB, logFileBytesMax: limit });
  const writeAll = (version: number): Promise<void> =>
    engine.write(
      Array.from({ length: rows }, (_, row) => putRow(row, Buffer.alloc(4 * KIB, version))),
      SYNCED,
    );
  await writeAll(0);
  const slowScan = engine.iterate(EVERYTHING);
  let acknowledged = 0;
  const reads = [
    () => engine.get(rowKey(3)),
    async () => (await readAllRows(engine, EVERYTHING))[rows - 1]![1],
  ];
  const readers = reads.map(async (read) => {
    for (let oldest = 0; oldest < 4 * rows; oldest = acknowledged) assert.ok((await read())![0]! >= oldest);
  });
  const manifests = new Set<string>();
  for (let version = 1; version <= 4 * rows; version++) {
    await writeAll(version);
    acknowledged = version;
    if (version % 4 === 0) assert.deepEqual((await slowScan.next(1))[0]![0], rowKey(version / 4 - 1));
    manifests.add(await currentManifestName(path));
    for (const name of (await listFileNames(path)).filter((each) => /^(MANIFEST|LOG)/.test(each)))
      assert.ok(((await fileSize(join(path, name))) ?? 0) < 3 * limit, `${name} is too large`);
  }
  await Promise.all(readers);
  await engine.close();
  assert.ok(manifests.size > 2, `${manifests.size} manifests`);
  await checkLevelDirectory(path, { tables: true });
});

test('an oversized MANIFEST and LOG from an earlier release are replaced at startup', async (t) => {
  const path = temporaryDirectory(t);
  const options = { writeBufferBytes: 64 * KIB };
  let engine = await openEngineDirectory(path, options);
  // Long keys make the list of live tables span several blocks.
  const longKey = (row: number): Buffer => Buffer.concat([rowKey(row), Buffer.alloc(20 * KIB)]);
  for (let row = 0; row < 30; row++)
    await engine.write([{ kind: 'put', key: longKey(row % 12), value: rowKey(row) }], SYNCED);
  const before = await readAllRows(engine, EVERYTHING);
  await engine.close();
  const manifest = await readManifest(path);
  await rewriteManifest(manifest);
  const rewritten = await readManifest(path);
  assert.ok(rewritten.fileBytes < manifest.fileBytes && rewritten.fileBytes > 32 * KIB);
  assert.deepEqual({ ...rewritten, fileBytes: 0 }, { ...manifest, fileBytes: 0 });
  await appendFile(join(path, 'LOG'), Buffer.alloc(MIB));
  engine = await openEngineDirectory(path, { ...options, logFileBytesMax: KIB });
  assert.deepEqual(await readAllRows(engine, EVERYTHING), before);
  await engine.close();
  assert.ok(((await fileSize(join(path, 'LOG.old'))) ?? 0) < MIB);
});

test('write-ahead logs are checked in numeric order when their numbers get a seventh digit', async (t) => {
  const path = temporaryDirectory(t);
  const engine = await openEngineDirectory(path);
  await engine.close();
  const manifest = await readManifest(path);
  const older = join(path, '999999.log');
  await rename(join(path, (await listFileNames(path)).find((name) => name.endsWith('.log'))!), older);
  await rewriteManifest({ ...manifest, logNumber: 999_999, nextFileNumber: 1_000_001 });
  // The log has one batch with one write. Its sequence number follows the 7-byte record header.
  const nextBatch = (await readFile(older)).subarray(7);
  nextBatch[0]!++;
  await writeFile(join(path, '1000000.log'), encodeLevelLog(nextBatch));
  assert.deepEqual(await checkLevelDirectory(path, { tables: true }), []);
});

test('the output of a failed compaction is removed, and live tables stay', async (t) => {
  const path = temporaryDirectory(t);
  const engine = await openEngineDirectory(path, { writeBufferBytes: 64 * KIB });
  for (let row = 0; row < 4; row++) await engine.write([putRow(row, randomBytes(80 * KIB))], SYNCED);
  await engine.close();
  const live = await checkLevelDirectory(path, { tables: false });
  await writeFile(join(path, '000999.ldb'), 'unfinished');
  await new LevelFiles(path, MIB).removeUnlistedTables();
  assert.ok(live.length > 0);
  assert.deepEqual(filterTableFiles(await listFileNames(path)), live.toSorted());
});

for (const isRestarted of [false, true]) {
  test(`deleted rows return their disk space${isRestarted ? ' after a restart' : ''}`, async (t) => {
    const path = temporaryDirectory(t);
    const options = { writeBufferBytes: MIB };
    let engine = await openEngineDirectory(path, options);
    const rows = Array.from({ length: 60 }, (_, row) => row);
    for (const row of rows) await engine.write([putRow(row, randomBytes(100 * KIB))], { sync: false });
    await engine.write(
      rows.slice(1).map((row): EngineWrite => ({ kind: 'delete', key: rowKey(row) })),
      SYNCED,
    );
    if (isRestarted) {
      await engine.close();
      engine = await openEngineDirectory(path, options);
    }
    assert.equal(
      await engine.reclaimSpace!('scheduled'),
      false,
      'no compaction is scheduled until one is requested',
    );
    assert.ok((await tableBytes(path)) > 4 * MIB);
    assert.equal(await engine.reclaimSpace!(isRestarted ? 'all' : 'deleted'), true);
    while (await engine.reclaimSpace!('scheduled'));
    assert.ok((await tableBytes(path)) < MIB, `${await tableBytes(path)} bytes are left`);
    assert.deepEqual(
      (await readAllRows(engine, EVERYTHING)).map(([key]) => key),
      [rowKey(0)],
    );
    await engine.close();
  });
}

test('large ranges are compacted in bounded slices without gaps, the most recently emptied range first', async () => {
  const key = (prefix: number, mebibytes: number): Buffer =>
    Buffer.from([0, 0, 0, prefix, mebibytes >> 8, mebibytes]);
  const size = async ({ from, to }: EngineRange): Promise<number> =>
    (to.readUInt16BE(4) - from.readUInt16BE(4)) * MIB;
  const deleted = new DeletedRanges('never saved');
  for (const at of [500, 0, 1000]) deleted.add(key(1, at));
  deleted.countWritten(1024 * MIB);
  for (const at of [300, 100]) deleted.add(key(2, at));
  deleted.startPasses();
  for (const [prefix, from, to] of [
    [2, 100, 300],
    [1, 0, 1000],
  ] as const) {
    for (let next = key(prefix, from); !next.equals(key(prefix, to));) {
      const { first, last } = await deleted.takeSlice(size);
      assert.deepEqual(first, next);
      assert.ok((await size({ from: first, to: last })) <= 32 * MIB);
      next = last;
    }
  }
  assert.equal(deleted.hasPasses, false);
});

test("the placement manager's store starts a new MANIFEST as it is written to, and keeps its records", async (t) => {
  const path = temporaryDirectory(t);
  const env = systemEnv(silentLog);
  let store = await EmbeddedStore.open(path, env, 100);
  const first = await currentManifestName(path);
  for (const key of ['a', 'b', 'c']) await store.txn([], [{ kind: 'put', key, value: key.repeat(60) }]);
  assert.notEqual(await currentManifestName(path), first);
  await store.close();
  store = await EmbeddedStore.open(path, env);
  for (const key of ['a', 'b', 'c']) assert.equal((await store.get(key))?.value, key.repeat(60));
  await store.close();
});

test('deletions are compacted after a restart without a request, and a corrupt record of them is ignored', async (t) => {
  const path = temporaryDirectory(t);
  const rows = Array.from({ length: 6000 }, (_, row) => row);
  const deletions = rows.map((row): EngineWrite => ({ kind: 'delete', key: rowKey(row) }));
  // Closing saves nothing, so it is the same as a kill.
  for (const batch of [rows.map((row) => putRow(row, randomBytes(200))), deletions]) {
    const engine = await openEngineDirectory(path);
    await engine.write(batch, SYNCED);
    await engine.close();
  }
  let engine = await openEngineDirectory(path);
  assert.ok((await tableBytes(path)) > MIB);
  while (await engine.reclaimSpace!('worthwhile'));
  await engine.close();
  assert.ok((await tableBytes(path)) < 10 * KIB);
  await writeFile(join(path, 'DELETED'), 'not a list of ranges');
  engine = await openEngineDirectory(path);
  assert.equal(await engine.reclaimSpace!('deleted'), false);
  await engine.close();
});

test('table files grow with the database, as far as the reserved space allows', async (t) => {
  const fileMib = (gib: number): number =>
    tableOptionsFor(gib * 1024 * MIB, { freeBytesMin: 256 * MIB }).maxFileSize / MIB;
  assert.deepEqual([16, 64, 256, 1024, 4096].map(fileMib), [2, 4, 8, 16, 16]);
  const path = temporaryDirectory(t);
  const engine = await openEngineDirectory(path, { writeBufferBytes: MIB, tableFilesTarget: 1 });
  for (let row = 0; row < 24; row++)
    await engine.write([putRow((row * 7) % 24, randomBytes(MIB / 2))], SYNCED);
  await engine.reclaimSpace!('all');
  while (await engine.reclaimSpace!('scheduled'));
  assert.equal((await readAllRows(engine, EVERYTHING)).length, 24);
  await engine.close();
  const files = filterTableFiles(await listFileNames(path)).length;
  assert.ok(files <= 4, `12 MiB in ${files} files`);
});
