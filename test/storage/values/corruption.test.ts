/** Tests that corruption in the value log is detected, never returns wrong data, and never causes a crash loop. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { openEngineStack } from '../../../src/node/disk/engine-stack.js';
import { seededRandom } from '../../../src/runtime/random.js';
import { keyHashesOf, recordKey } from '../../../src/slot/model/key-encoding.js';
import { CorruptionError } from '../../../src/storage/corruption.js';
import { withChecksums } from '../../../src/storage/engine/checksum-engine.js';
import type { Engine, EngineWrite } from '../../../src/storage/engine/engine.js';
import { MemoryEngine } from '../../../src/storage/engine/memory-engine.js';
import { readAllRows } from '../../../src/storage/engine/rows.js';
import { blockLengthAt, valueFilePath } from '../../../src/storage/values/block.js';
import { fileRow, progressRow, SAMPLE_ROWS } from '../../../src/storage/values/tree-rows.js';
import { realEnv } from '../../../testkit/real-env.js';
import { SimFiles } from '../../sim/sim-files.js';
import {
  deleteRows,
  keyOf,
  putRows,
  randomValue,
  readModel,
  reclaim,
  rowNumbers,
  SYNCED,
  TINY_SETTINGS,
  ValueLogDisk,
  withBatch,
} from './harness.js';

const [FIRST, SECOND] = [valueFilePath(1), valueFilePath(2)];
const SUSPECT = 'engine/values/SUSPECT';
/** Each batch fills one file with two blocks. The blocks of both files have the same offsets. */
const BATCHES = [0, 4].map((first) => putRows(rowNumbers(4, first), seededRandom(first)));
const MODEL = withBatch(new Map(), BATCHES.flat());

async function withTwoFiles(): Promise<{ readonly disk: ValueLogDisk; readonly engine: Engine }> {
  const disk = new ValueLogDisk({ ...TINY_SETTINGS, fileBytes: 200 });
  const engine = await disk.open();
  for (const batch of BATCHES) await engine.write(batch, SYNCED);
  assert.deepEqual(disk.logPaths, [FIRST, SECOND]);
  return { disk, engine };
}

const flipAt =
  (at: number) =>
  (bytes: Buffer): Buffer => {
    bytes[at]! ^= 1 << (at % 8);
    return bytes;
  };

/** Checks that some reads fail, that all others are correct, and that the next process finds the same rows by itself. */
async function assertDetected(corrupt: (disk: ValueLogDisk) => void, what: string): Promise<void> {
  const { disk, engine } = await withTwoFiles();
  corrupt(disk);
  const lost = new Set<string>();
  for (const [key, expected] of MODEL) {
    const found = await engine.get(Buffer.from(key)).catch((error: unknown) => error);
    if (found instanceof CorruptionError) lost.add(key);
    else assert.deepEqual(found, Buffer.from(expected, 'latin1'), what);
  }
  assert.ok(lost.size > 0, what);
  await assert.rejects(readModel(engine), CorruptionError, what);
  await disk.files.remove(SUSPECT);
  disk.unreadable.clear();
  const reopened = await disk.open();
  await reclaim(reopened, 'worthwhile');
  assert.deepEqual(disk.unreadable, lost, what);
  const deletions = [...lost].map((key): EngineWrite => ({ kind: 'delete', key: Buffer.from(key) }));
  await reopened.write(deletions, SYNCED);
  await reclaim(reopened, 'worthwhile');
  assert.deepEqual(await readModel(reopened), withBatch(MODEL, deletions), what);
  assert.equal(disk.unreadable.size, 0, what);
  await disk.assertNoOrphanFiles(what);
}

test('a flipped bit at any offset of a block is detected', async () => {
  const blockBytes = (await withTwoFiles()).disk.logBytes / 4;
  for (let at = 0; at < blockBytes; at++)
    await assertDetected((disk) => disk.files.corrupt(at % 2 ? FIRST : SECOND, flipAt(at)), `offset ${at}`);
});

test('a truncated or zeroed end of a file is detected', async () => {
  for (const [path, bytes] of (await withTwoFiles()).disk.files.content) {
    const secondBlock = blockLengthAt(bytes, 0);
    for (const at of [0, 1, 7, 8, 9, secondBlock, secondBlock + 4, bytes.length - 1]) {
      await assertDetected((disk) => disk.files.corrupt(path, (all) => all.subarray(0, at)), `length ${at}`);
      await assertDetected((disk) => disk.files.corrupt(path, (all) => all.fill(0, at)), `zeros from ${at}`);
    }
  }
});

test('swapped files and swapped blocks are detected', async () => {
  await assertDetected(({ files }) => {
    const { content } = files;
    files.corrupt(FIRST, () => content.get(SECOND)!);
    files.corrupt(SECOND, () => content.get(FIRST)!);
  }, 'files');
  const swapBlocks = (all: Buffer): Buffer =>
    Buffer.concat([all.subarray(blockLengthAt(all, 0)), all.subarray(0, blockLengthAt(all, 0))]);
  await assertDetected(({ files }) => files.corrupt(FIRST, swapBlocks), 'blocks');
});

test('a valid file from another node never supplies the value of a different key', async () => {
  const other = new ValueLogDisk();
  await (await other.open()).write(putRows(rowNumbers(4, 100), seededRandom(9)), SYNCED);
  const { disk, engine } = await withTwoFiles();
  disk.files.corrupt(FIRST, () => other.files.content.get(FIRST)!);
  await assert.rejects(engine.get(keyOf(0)), CorruptionError);
});

test('a missing file and a bad sector are corruption', async () => {
  for (const path of [FIRST, SECOND]) {
    await assertDetected(({ files }) => files.lose(path), 'missing');
    await assertDetected(({ files }) => files.breakSector(path, 10), 'EIO');
  }
});

test('all rows of a missing file are reported after one attempt to read it', async (t) => {
  const { disk } = await withTwoFiles();
  disk.files.lose(FIRST);
  const engine = await disk.open();
  const { mock } = t.mock.method(disk.files, 'openForReading');
  await reclaim(engine, 'worthwhile');
  assert.equal(disk.unreadable.size, 4);
  assert.equal(mock.calls.filter(({ arguments: [path] }) => path === FIRST).length, 1);
});

test('a bad block that nothing points to is skipped by garbage collection and at startup', async () => {
  for (const restarts of [false, true]) {
    const { disk, engine } = await withTwoFiles();
    await engine.write(deleteRows([0, 1]), SYNCED);
    disk.files.corrupt(FIRST, flipAt(5));
    const running = restarts ? await disk.open() : engine;
    await reclaim(running, 'all');
    assert.deepEqual(await readModel(running), withBatch(MODEL, deleteRows([0, 1])));
    assert.ok(!disk.logPaths.includes(FIRST));
  }
});

test('a corrupt file is kept while a row points into its bad block, which may become readable again', async () => {
  const { disk, engine } = await withTwoFiles();
  await engine.write(deleteRows([2, 3]), SYNCED);
  disk.files.corrupt(FIRST, flipAt(100));
  await reclaim(engine, 'all');
  assert.deepEqual(disk.logPaths, [FIRST, SECOND]);
  assert.equal(String(await disk.files.readFile(SUSPECT)), '1');
  disk.files.corrupt(FIRST, flipAt(100));
  await reclaim(engine, 'all');
  assert.deepEqual(await readModel(engine), withBatch(MODEL, deleteRows([2, 3])));
  assert.equal(await disk.files.readFile(SUSPECT), undefined);
});

test('a large log is scrubbed in the background, which reports the rows of a bad block', async () => {
  const [files, tree] = [new SimFiles(), new MemoryEngine()];
  const unreadable: Buffer[] = [];
  const listener = { onUnreadableRow: (key: Buffer) => void unreadable.push(key), onRepaired: () => {} };
  const start = (): Promise<Engine> =>
    openEngineStack(tree, { env: realEnv, files, settings: TINY_SETTINGS, listener });
  const keyIn = (stateId: number): Buffer => recordKey(stateId, keyHashesOf(keyOf(0)), keyOf(0));
  const put = (stateId: number): EngineWrite[] => [
    { kind: 'put', key: keyIn(stateId), value: randomValue(seededRandom(stateId), 1000) },
  ];
  const first = await start();
  for (const stateId of [1, 2, 3]) await first.write(put(stateId), SYNCED);
  // The recorded length of the second file makes the log too large to verify at startup.
  const huge = fileRow({ number: 2, lengthBytes: 2 ** 30, garbageBytes: 0 });
  await withChecksums(tree).write([huge, progressRow({ nextFile: 4, migrateFrom: undefined })], SYNCED);
  files.corrupt(FIRST, flipAt(100));

  const second = await start();
  await reclaim(second, 'worthwhile');
  assert.deepEqual(unreadable, [keyIn(1)]);
  for (const stateId of [2, 3]) assert.equal((await second.get(keyIn(stateId)))?.length, 1000);
});

/** Changes a row of the tree so that its checksum fails. A restart does not detect or repair that. */
async function corruptRow(disk: ValueLogDisk, key: Buffer): Promise<void> {
  const value = flipAt(0)(Buffer.from((await disk.memory.get(key))!));
  await disk.memory.write([{ kind: 'put', key, value }], SYNCED);
}

test('the migration skips a corrupt row of the tree', async () => {
  const disk = new ValueLogDisk();
  await disk.tree.write(BATCHES.flat(), SYNCED);
  const engine = await disk.open();
  await corruptRow(disk, keyOf(2));
  await reclaim(engine, 'worthwhile');
  await assert.rejects(engine.get(keyOf(2)), CorruptionError);
  await engine.write(deleteRows([2]), SYNCED);
  assert.equal((await disk.separatedKeys()).length, 7);
  assert.deepEqual(await readModel(engine), withBatch(MODEL, deleteRows([2])));
});

test('garbage collection keeps a file while a corrupt row may point into it, and collects the others', async () => {
  for (const row of [0, 1]) {
    const { disk, engine } = await withTwoFiles();
    await engine.write(deleteRows([2, 3, 4, 5, 6, 7]), SYNCED);
    await corruptRow(disk, keyOf(row));
    await reclaim(engine, 'all');
    assert.ok(disk.logPaths.includes(FIRST) && !disk.logPaths.includes(SECOND));
    await assert.rejects(engine.get(keyOf(row)), CorruptionError);
    await engine.write(deleteRows([0, 1]), SYNCED);
    await reclaim(engine, 'all');
    assert.deepEqual(disk.logPaths, []);
  }
});

test('the survey deletes a corrupt sample', async () => {
  const { disk, engine } = await withTwoFiles();
  await corruptRow(disk, (await readAllRows(disk.tree, SAMPLE_ROWS))[0]![0]);
  await engine.write(deleteRows(rowNumbers(8)), SYNCED);
  await reclaim(engine, 'all');
  assert.deepEqual(disk.logPaths, []);
  assert.deepEqual(await readAllRows(disk.tree, SAMPLE_ROWS), []);
});
