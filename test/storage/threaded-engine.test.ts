/** Tests what the storage thread adds to the engine contract: inline reads on the host, errors, and callbacks. */

import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { seededRandom } from '../../src/runtime/random.js';
import { keyHashesOf, recordKey, stateRange } from '../../src/slot/model/key-encoding.js';
import { encodeRecord } from '../../src/slot/state/record-codec.js';
import { CorruptionError, isCorruption } from '../../src/storage/corruption.js';
import { DiskFull, isDiskFull, SyncFailed } from '../../src/storage/disk-full.js';
import { type Engine, type EngineWrite, NOT_READY } from '../../src/storage/engine/engine.js';
import { EngineReopened } from '../../src/storage/engine/reopening-engine.js';
import { ErrorCopies } from '../../src/storage/thread/error-copies.js';
import { valueFilePath } from '../../src/storage/values/block.js';
import { VALUE_LOG_SETTINGS } from '../../src/storage/values/options.js';
import { temporaryDirectory } from '../../testkit/directories.js';
import { listOpenFiles } from '../../testkit/processes.js';
import { eventually } from '../../testkit/wait.js';
import { openThreaded } from './threaded.js';
import { keyOf, nextTurn, randomValue, reclaim, rowNumbers, SYNCED } from './values/harness.js';

const rowKey = (row: number): Buffer => recordKey(1, keyHashesOf(keyOf(row)), keyOf(row));
const valueOfRow = (row: number, version = 0): Buffer =>
  encodeRecord(randomValue(seededRandom(row, version), 200).toString('latin1'));
const putRows = (rows: readonly number[], version = 0): EngineWrite[] =>
  rows.map((row) => ({ kind: 'put', key: rowKey(row), value: valueOfRow(row, version) }));

async function open(
  context: TestContext,
  ...options: [Parameters<typeof openThreaded>[1]?, Parameters<typeof openThreaded>[2]?]
): Promise<{ directory: string; engine: Engine }> {
  let engine: Engine | undefined;
  context.after(() => engine?.close());
  const directory = temporaryDirectory(context);
  engine = await openThreaded(directory, ...options);
  return { directory, engine };
}

function openFilesIn(directory: string): string[] {
  return listOpenFiles(process.pid).filter((target) => target.startsWith(directory));
}

test('inline reads stay correct while the thread collects garbage and reopens the database', async (context) => {
  const settings = { ...VALUE_LOG_SETTINGS, fileBytes: 64 * 1024, sampleBytes: 1024 };
  const { directory, engine } = await open(context, { settings }, { logFileBytesMax: 1 });
  const [cold, hot] = [rowNumbers(500), rowNumbers(500, 500)];
  await engine.write(putRows([...cold, ...hot]), SYNCED);
  const manifest = (): string => readFileSync(join(directory, 'engine', 'CURRENT'), 'utf8');
  const firstManifest = manifest();
  let [isDone, served] = [false, 0];
  const reading = (async () => {
    for (let row = 0; !isDone; row = (row + 1) % cold.length, await nextTurn()) {
      const value = engine.getNow!(rowKey(row));
      if (value === NOT_READY) continue;
      assert.deepEqual(value, valueOfRow(row));
      served++;
    }
  })();
  try {
    for (let version = 1; version <= 40; version++) {
      await engine.write(putRows(hot, version), SYNCED);
      await reclaim(engine, version % 10 === 0 ? 'all' : 'worthwhile');
    }
  } finally {
    isDone = true;
    await reading;
  }
  assert.ok(served > 0 && engine.stats!().collectedBytes > 0);
  assert.notEqual(manifest(), firstManifest);
  await eventually('the deleted files to be closed', () =>
    openFilesIn(join(directory, 'engine', 'values')).every((path) => !path.endsWith('(deleted)')),
  );
  await engine.close();
  assert.deepEqual(openFilesIn(join(directory, 'engine', '/')), []);
});

test('prefetched rows reflect every write that has resolved, and `getMany` sees no part of a write', async (context) => {
  const { engine } = await open(context);
  const rows = rowNumbers(200);
  const keys = rows.map(rowKey);
  await engine.write(putRows(rows), SYNCED);
  await eventually('the file to be opened', () => engine.getNow!(keys[0]!) !== NOT_READY);
  for (let version = 1; version <= 30; version++) {
    const writing = engine.write(putRows(rows, version), SYNCED);
    for (const key of keys) engine.prefetch!(key);
    const during = await engine.getMany(keys);
    const seen = during[0]!.equals(valueOfRow(0, version)) ? version : version - 1;
    assert.deepEqual(
      during,
      rows.map((row) => valueOfRow(row, seen)),
    );
    await writing;
    if (version % 2 === 0) for (const key of keys) engine.prefetch!(key);
    assert.deepEqual(
      keys.map((key) => Buffer.from(engine.getNow!(key)!)),
      rows.map((row) => valueOfRow(row, version)),
    );
  }
});

test('writes take effect in the order of the calls, although a large one takes longer to send', async (context) => {
  const { engine } = await open(context);
  await Promise.all([
    engine.write(putRows(rowNumbers(10_000)), SYNCED),
    engine.write(putRows([0], 1), SYNCED),
  ]);
  assert.deepEqual(await engine.getMany([0, 1, 10_000].map(rowKey)), [
    valueOfRow(0, 1),
    valueOfRow(1),
    undefined,
  ]);
});

test('inline reads decline only a value that is too large', async (context) => {
  const { engine } = await open(context);
  const [small, large] = [10, 40_000].map((bytes) =>
    Buffer.concat([valueOfRow(0).subarray(0, 3), randomBytes(bytes)]),
  );
  await engine.write(
    [
      ...putRows(rowNumbers(100)),
      { kind: 'put', key: rowKey(100), value: small! },
      { kind: 'put', key: rowKey(101), value: large! },
    ],
    SYNCED,
  );
  await eventually('the file to be opened', () => engine.getNow!(rowKey(0)) !== NOT_READY);
  const expected = [
    valueOfRow(70),
    small,
    undefined,
    valueOfRow(3),
    valueOfRow(70),
    NOT_READY,
    valueOfRow(4),
  ];
  for (const [at, row] of [70, 100, 500, 3, 70, 101, 4].entries())
    assert.deepEqual(engine.getNow!(rowKey(row)), expected[at]);
});

test('a scan and a blind write get only the head of a string', async (context) => {
  const { engine } = await open(context);
  await engine.write(putRows([0]), SYNCED);
  const head = valueOfRow(0).subarray(0, 3);
  const rows = await engine.iterate({ ...stateRange(1), headsOnly: 'ifEnough' }).next(10);
  assert.deepEqual(rows, [[rowKey(0), head, valueOfRow(0).length]]);
  assert.deepEqual(engine.getNow!(rowKey(0), { headOnly: true }), head);
  assert.deepEqual(await engine.getMany([rowKey(0)], { headOnly: true }), [head]);
});

test('the listener and the reader of a corrupt row get the same error', async (context) => {
  const reports: [Buffer, Error][] = [];
  const listener = {
    onUnreadableRow: (key: Buffer, error: Error) => void reports.push([key, error]),
    onRepaired: () => {},
  };
  const { directory, engine } = await open(context, { listener });
  await engine.write(putRows([0]), SYNCED);
  const path = join(directory, valueFilePath(1));
  writeFileSync(path, readFileSync(path).fill(7, 20, 30));
  const error = await engine.get(rowKey(0)).catch((thrown) => thrown);
  assert.ok(error instanceof CorruptionError);
  assert.deepEqual(reports[0]![0], rowKey(0));
  assert.equal(reports[0]![1], error);
});

test('a corrupt database fails to open with a CorruptionError, and leaves nothing open', async (context) => {
  const { directory, engine } = await open(context);
  await engine.close();
  writeFileSync(join(directory, 'engine', 'CURRENT'), 'garbage');
  await assert.rejects(openThreaded(directory), CorruptionError);
  assert.deepEqual(openFilesIn(join(directory, 'engine', '/')), []);
});

test('a copied error is classified like the original', () => {
  const withCode = (code: string, message = ''): Error => Object.assign(new Error(message), { code });
  const errors = [
    new CorruptionError('bad'),
    new DiskFull('full'),
    new EngineReopened('reopened'),
    new SyncFailed('file', withCode('ENOSPC', 'no space left on device')),
    withCode('ENOSPC'),
    new Error('failed to open', { cause: withCode('LEVEL_CORRUPTION') }),
    withCode('LEVEL_IO_ERROR', '000005.ldb: Input/output error'),
  ];
  const [sender, receiver] = [new ErrorCopies(), new ErrorCopies()];
  const describe = (error: Error) => [error.constructor, error.stack, isCorruption(error), isDiskFull(error)];
  for (const error of errors)
    assert.deepEqual(describe(receiver.decode(structuredClone(sender.encode(error)))), describe(error));
});
