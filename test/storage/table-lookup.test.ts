/** Tests the point reads that go directly to LevelDB's table files, against a model and against LevelDB itself. */
import assert from 'node:assert/strict';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { type Random, seededRandom } from '../../src/runtime/random.js';
import { CorruptionError } from '../../src/storage/corruption.js';
import type { Engine, EngineWrite } from '../../src/storage/engine/engine.js';
import { encodeLevelDatabase } from '../../src/storage/engine/level-encoder.js';
import { type LevelEngineOptions, openLevelEngine } from '../../src/storage/engine/level-engine.js';
import { readManifest, tableFileName } from '../../src/storage/engine/level-manifest.js';
import { readAllRows, readSteps } from '../../src/storage/engine/rows.js';
import { FileReader } from '../../src/storage/file-reader.js';
import { BlockCursor } from '../../src/storage/lookup/block-cursor.js';
import { SortedKeys } from '../../src/storage/lookup/sorted-keys.js';
import { ASK_DATABASE, TableLookup } from '../../src/storage/lookup/table-lookup.js';
import { nodeFiles } from '../../src/storage/node-files.js';
import { sumOf } from '../../src/util/lists.js';
import { run } from '../../testkit/child.js';
import { temporaryDirectory } from '../../testkit/directories.js';
import { listOpenFiles } from '../../testkit/processes.js';
import { eventually } from '../../testkit/wait.js';
import { databaseOf, putRow, rowKey, SYNCED } from './level-helpers.js';
import { randomValue, rowNumbers } from './values/harness.js';

const KIB = 1024;
const NEVER_INLINE = () => undefined;

/** Opens an engine with a second lookup, which learns of changes as late as the event loop of a node does. */
async function open(context: TestContext, options: LevelEngineOptions = {}) {
  const opened = { engine: undefined! as Engine, other: undefined! as TableLookup, path: '' };
  context.after(() => opened.engine.close());
  opened.path = temporaryDirectory(context);
  opened.engine = await openLevelEngine(opened.path, {
    writeBufferBytes: 64 * KIB,
    onLookupsDisabled: assert.ifError,
    owner: {
      open: async () => {
        opened.other = new TableLookup(nodeFiles(opened.path));
      },
      updateTables: async (update) => {
        const { other } = opened;
        await new Promise((resolve) => setTimeout(resolve, 1));
        other.update(update);
      },
      close: () => opened.other.close(),
    },
    ...options,
  });
  return opened;
}

/** Short keys from a small alphabet are often prefixes of each other, and resemble the tags that LevelDB appends. */
function randomKey(random: Random): Buffer {
  const bytes = Array.from({ length: 1 + (random.u32() % 7) }, () => [0, 1, 0x80, 0xff][random.u32() % 4]!);
  const padding = random.u32() % 100 === 0 ? 3000 : 0;
  return Buffer.concat([Buffer.from([1, ...bytes]), Buffer.alloc(padding)]);
}

function randomWrite(random: Random): EngineWrite {
  const [key, kind] = [randomKey(random), random.u32() % 100];
  if (kind < 20) return { kind: 'delete', key };
  const value = kind < 60 ? Buffer.alloc(kind - 20, kind) : randomValue(random, kind === 99 ? 50_000 : 300);
  return { kind: 'put', key, value };
}

async function fill(engine: Engine, rows: number): Promise<void> {
  const random = seededRandom(1, 1);
  for (let stripe = 0; stripe < 20; stripe++) {
    const numbers = rowNumbers(rows / 20).map((at) => 20 * at + stripe);
    await engine.write(
      numbers.map((row) => putRow(row, randomValue(random, 200))),
      SYNCED,
    );
  }
}

async function compactAll(engine: Engine): Promise<void> {
  if (await engine.reclaimSpace!('all')) while (await engine.reclaimSpace!('scheduled'));
}

function hasDeletedFilesOpen(path: string): boolean {
  return listOpenFiles(process.pid).some((file) => file.startsWith(path) && file.endsWith('(deleted)'));
}

test('sorted keys are searched like a sorted array', () => {
  const random = seededRandom(1, 2);
  for (let round = 0; round < 300; round++) {
    const all = Array.from({ length: 400 }, () => randomKey(random)).sort(Buffer.compare);
    const from = random.u32() % all.length;
    const keys = all.slice(from, from + (random.u32() % 60));
    const sorted = SortedKeys.of(keys);
    for (const key of [...all, Buffer.alloc(0)])
      assert.equal(sorted.countBelow(key), keys.filter((other) => other.compare(key) < 0).length);
  }
});

const VARIANTS: Record<string, LevelEngineOptions> = {
  inline: {},
  'through the thread pool': { readInline: NEVER_INLINE },
  'with little memory for indexes': { indexBytesMax: 16 * KIB },
  'while the database is often reopened': { logFileBytesMax: 4 * KIB, readInline: NEVER_INLINE },
};

for (const [name, options] of Object.entries(VARIANTS))
  test(`reads match a model across flushes and compactions, ${name}`, async (context) => {
    const opened = await open(context, options);
    const { engine } = opened;
    const random = seededRandom(2, name.length);
    const model = new Map<string, Buffer | undefined>();
    let servedByTables = 0;
    for (let round = 1; round <= 80; round++) {
      const batch = Array.from({ length: random.u32() % 200 }, () => randomWrite(random));
      await engine.write(batch, { sync: false });
      for (const row of batch) model.set(row.key.toString('hex'), row.kind === 'put' ? row.value : undefined);
      if (round % 50 === 0) await compactAll(engine);
      const keys = [
        ...batch.slice(0, 10).map(({ key }) => key),
        ...rowNumbers(40).map(() => randomKey(random)),
      ];
      const expected = keys.map((key) => model.get(key.toString('hex')));
      for (const [at, key] of keys.entries()) {
        assert.deepEqual(engine.getNow!(key), expected[at]);
        const found = opened.other.getNow(key);
        if (found === ASK_DATABASE) continue;
        assert.deepEqual(found, expected[at]);
        servedByTables++;
      }
      assert.deepEqual(await engine.getMany(keys), expected);
    }
    assert.ok(servedByTables > 1000, `${servedByTables} reads did not need LevelDB`);
  });

for (const [name, options] of Object.entries(VARIANTS))
  test(`scans match a model, wherever the memtable has rows, ${name}`, async (context) => {
    const { engine } = await open(context, options);
    const random = seededRandom(3, name.length);
    const model = new Map<string, EngineWrite>();
    for (let round = 1; round <= 120; round++) {
      // A large batch fills the memtable, so that the next one has only the rows of a few small ones.
      const batch = rowNumbers(round % 5 === 1 ? 300 : 2).map(() => randomWrite(random));
      await engine.write(batch, { sync: false });
      for (const row of batch) model.set(row.key.toString('hex'), row);
      if (round % 40 === 1) await compactAll(engine);
      const [from, to] = [randomKey(random), randomKey(random)].sort(Buffer.compare) as [Buffer, Buffer];
      const expected = [...model.values()]
        .filter(({ key }) => key.compare(from) >= 0 && key.compare(to) < 0)
        .sort((a, b) => a.key.compare(b.key))
        .flatMap((row) => (row.kind === 'put' ? [[row.key, row.value]] : []));
      const rows = [];
      for await (const step of readSteps(engine.iterate({ from, to }), 5 + random.below(100)))
        rows.push(...step);
      assert.deepEqual(rows, expected);
    }
  });

test('a long scan has the memtable flushed, and then needs no iterator of LevelDB', async (context) => {
  const { engine } = await open(context, { writeBufferBytes: 16 * KIB * KIB });
  await engine.write(
    rowNumbers(25_000).map((row) => ({ kind: 'put', key: rowKey(row), value: rowKey(row) })),
    SYNCED,
  );
  const iterators = context.mock.method(databaseOf(engine), 'iterator').mock;
  for (const needsIterator of [true, false]) {
    await engine.reclaimSpace!('worthwhile');
    iterators.resetCalls();
    assert.equal((await readAllRows(engine, { from: rowKey(0), to: rowKey(25_000) })).length, 25_000);
    assert.equal(iterators.callCount() > 0, needsIterator);
  }
});

test('a scan does not copy a huge key that follows its range', async (context) => {
  const { engine } = await open(context);
  const keys = [rowKey(0), Buffer.concat([rowKey(2), Buffer.alloc(KIB * KIB)])];
  await engine.write(
    keys.map((key) => ({ kind: 'put', key, value: rowKey(0) })),
    SYNCED,
  );
  await compactAll(engine);
  const copies = context.mock.method(BlockCursor.prototype, 'copyKey').mock;
  assert.equal((await readAllRows(engine, { from: rowKey(0), to: rowKey(1) })).length, 1);
  assert.ok(copies.calls.every(({ result }) => result!.length < KIB));
});

test('a read of several keys sees all of a concurrent batch or none of it', async (context) => {
  const { engine } = await open(context, { readInline: NEVER_INLINE });
  const [groups, size] = [8, 30];
  const rowsOf = (group: number): number[] => rowNumbers(size).map((at) => at * groups + group);
  let isWriting = true;
  const reading = (async () => {
    for (let group = 0; isWriting; group = (group + 1) % groups) {
      const values = await engine.getMany(rowsOf(group).map(rowKey));
      assert.equal(new Set(values.map((value) => value?.[0])).size, 1);
      await new Promise(setImmediate);
    }
  })();
  const write = async (): Promise<void> => {
    for (let version = 0; version < 200; version++) {
      const rows = rowsOf(version % groups).map((row) => putRow(row, Buffer.alloc(KIB, version)));
      await engine.write(rows, { sync: false });
    }
  };
  await Promise.all([reading, write().finally(() => (isWriting = false))]);
});

test('random reads cause no compactions, and deleted tables are closed without a further write', async (context) => {
  const { engine, path } = await open(context, { writeBufferBytes: 256 * KIB });
  // Each batch fills the memtable, which the next one flushes.
  const first = rowNumbers(4000).map((row) => putRow(row, Buffer.alloc(100)));
  const overwritten = rowNumbers(100).map((at) => putRow(40 * at, Buffer.alloc(3 * KIB)));
  for (const batch of [first, overwritten, [putRow(0, Buffer.alloc(1))]]) await engine.write(batch, SYNCED);
  const database = databaseOf(engine);
  const getSync = context.mock.method(database, 'getSync');
  await eventually('the flushed rows to be read from their table', () => {
    getSync.mock.resetCalls();
    engine.getNow!(rowKey(40));
    return getSync.mock.callCount() === 0;
  });
  const before = (await readManifest(path)).tables;
  assert.ok(new Set([...before.values()].map(({ level }) => level)).size > 1);
  const keys = rowNumbers(4000).map(rowKey);
  assert.ok(keys.every((key) => engine.getNow!(key) !== undefined));
  assert.ok(!(await engine.getMany(keys)).includes(undefined));
  await engine.write([putRow(0, Buffer.alloc(2))], SYNCED);
  assert.deepEqual((await readManifest(path)).tables, before);

  // The same reads through LevelDB show that the tables would have been compacted.
  await eventually('LevelDB to compact', async () => {
    for (const key of keys) database.getSync(key);
    return (await readManifest(path)).tables.size < before.size;
  });
  // LevelDB deletes the old tables at its next flush if a read was still using them.
  await database.compactRange(Buffer.from('z'), Buffer.from('z'));
  assert.ok([...before.keys()].every((number) => !readdirSync(path).includes(tableFileName(number))));
  assert.ok(!(await engine.getMany(keys)).includes(undefined));
  await eventually('the deleted tables to be closed', () => !hasDeletedFilesOpen(path));
});

test('a flipped bit fails the reads of its block, and never hides a key', async (context) => {
  const { engine, path } = await open(context);
  await fill(engine, 2000);
  await compactAll(engine);
  const [number] = [...(await readManifest(path)).tables].find(([, { bytes }]) => bytes > 100 * KIB)!;
  const file = join(path, tableFileName(number));
  const bytes = readFileSync(file);
  bytes[bytes.indexOf('row 00', bytes.length >> 1) + 1]! ^= 1;
  writeFileSync(file, bytes, { flag: 'r+' });
  const results = await Promise.allSettled(rowNumbers(2000).map(async (row) => engine.getNow!(rowKey(row))));
  const failed = results.flatMap((result, row) => (result.status === 'rejected' ? [row] : []));
  assert.ok(failed.length > 0 && failed.length < 20, `${failed.length} reads failed`);
  assert.ok(results.every((result) => result.status === 'rejected' || result.value !== undefined));
  const concurrent = await Promise.allSettled(rowNumbers(2000).map((row) => engine.get(rowKey(row))));
  assert.deepEqual(
    concurrent.flatMap(({ status }, row) => (status === 'rejected' ? [row] : [])),
    failed,
  );
  await assert.rejects(
    engine.get(rowKey(failed[0]!)),
    (error) => error instanceof CorruptionError && error.message.includes(tableFileName(number)),
  );
});

test('if a thread cannot be updated, LevelDB serves all reads, and no table stays open', async (context) => {
  const errors: unknown[] = [];
  const opened = await open(context, { onLookupsDisabled: (error) => errors.push(error) });
  const { engine, path } = opened;
  await fill(engine, 2000);
  await engine.getMany(rowNumbers(2000).map(rowKey));
  context.mock.method(opened.other, 'update', () => assert.fail('lost'));
  for (const row of rowNumbers(10)) await engine.write([putRow(row, Buffer.alloc(40 * KIB, row))], SYNCED);
  await compactAll(engine);
  for (const row of rowNumbers(10)) {
    assert.deepEqual(await engine.get(rowKey(row)), Buffer.alloc(40 * KIB, row));
    assert.equal(opened.other.getNow(rowKey(row)), ASK_DATABASE);
  }
  assert.equal(errors.length, 1);
  await eventually('the deleted tables to be closed', () => !hasDeletedFilesOpen(path));
});

test('more tables can be read than the process may have open', async (context) => {
  const path = temporaryDirectory(context);
  const keys = rowNumbers(400).map(rowKey);
  for (const [name, content] of encodeLevelDatabase(keys)) writeFileSync(join(path, name), content);
  const script = `
    const { openLevelEngine } = await import(process.argv[1]);
    const engine = await openLevelEngine(process.argv[2]);
    let found = 0;
    for (const key of process.argv.slice(3).map((text) => Buffer.from(text)))
      found += Number(engine.getNow(key) !== undefined && (await engine.get(key)) !== undefined);
    console.log(found);
    await engine.close();`;
  const module = new URL('../../src/storage/engine/level-engine.js', import.meta.url).href;
  const node = [process.execPath, '--input-type=module', '--eval', script, module, path, ...keys.map(String)];
  const { stdout, stderr } = await run('sh', ['-c', 'ulimit -n 200 && exec "$@"', 'sh', ...node]);
  assert.equal(stdout.trim(), '400', stderr);
});

test('concurrent searches share the reads of an index and its filters', async (context) => {
  const { engine, other, path } = await open(context, { writeBufferBytes: 4096 * KIB });
  await fill(engine, 10_000);
  await compactAll(engine);
  const { mock } = context.mock.method(FileReader.prototype, 'read');
  const keys = rowNumbers(1000).map((at) => Buffer.concat([rowKey(10 * at), Buffer.alloc(at % 2)]));
  const rows = await other.getMany(keys, (some) => engine.getMany(some), NEVER_INLINE);
  assert.deepEqual(
    rows.map(Boolean),
    keys.map((_, at) => at % 2 === 0),
  );
  const readBytes = sumOf(mock.calls, (call) => call.arguments[2]!);
  const tableBytes = sumOf([...(await readManifest(path)).tables.values()], ({ bytes }) => bytes);
  assert.ok(readBytes > 0 && readBytes < 1.5 * tableBytes, `read ${readBytes} bytes of ${tableBytes}`);
});
