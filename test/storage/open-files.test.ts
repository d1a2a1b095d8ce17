/**
 * Tests that the owners of files close them on every path. Node.js throws an uncaught exception when it garbage
 * collects an open `FileHandle`, so a leak after a recoverable error would end the process.
 */
import assert from 'node:assert/strict';
import { readdirSync, readlinkSync, realpathSync } from 'node:fs';
import { type FileHandle, open as openHandle } from 'node:fs/promises';
import { test } from 'node:test';
import { seededRandom } from '../../src/runtime/random.js';
import { isDiskFull } from '../../src/storage/disk-full.js';
import { FileReader } from '../../src/storage/file-reader.js';
import { nodeFiles } from '../../src/storage/node-files.js';
import { closeQuietly } from '../../src/util/closing.js';
import { temporaryDirectory } from '../../testkit/directories.js';
import { SimFiles } from '../sim/sim-files.js';
import { append, descriptor, entryRange, open } from './log-model.js';
import {
  deleteRows,
  nextTurn,
  putRows,
  readModel,
  reclaim,
  rowNumbers,
  SYNCED,
  TINY_SETTINGS,
  TWO_HEAD_LAYOUT,
  ValueLogDisk,
} from './values/harness.js';

const BYTES = Buffer.from('bytes');

function systemError(code: string): Error {
  return Object.assign(new Error(`${code}: injected`), { code });
}

/** Opens and closes its files with `fault` in place. It may reject. */
type Scenario = (fault: SimFiles['fault'], onFiles: (files: SimFiles) => void) => Promise<void>;

/** Fails each operation of the scenario in turn: only that one, and then also all later ones. */
async function assertClosesAfterEachFailure(scenario: Scenario): Promise<void> {
  const play = async (fault: SimFiles['fault']): Promise<{ openPaths: string[]; error: unknown }> => {
    const processes = new Set<SimFiles>();
    const error = await scenario(fault, (files) => processes.add(files)).catch((thrown) => thrown);
    await nextTurn();
    return { openPaths: [...processes].flatMap((files) => files.openPaths), error };
  };
  const labels: string[] = [];
  assert.deepEqual(await play((label) => void labels.push(label)), { openPaths: [], error: undefined });
  for (const kind of ['create', 'open', 'close'])
    assert.ok(
      labels.some((label) => label.startsWith(`${kind} `)),
      `the scenario has no ${kind}`,
    );
  for (const code of ['EIO', 'ENOSPC'])
    for (const isPermanent of [false, true])
      for (const [at, label] of labels.entries()) {
        let count = 0;
        const { openPaths, error } = await play(() =>
          count++ === at || (isPermanent && count > at) ? systemError(code) : undefined,
        );
        const failure = `${code} ${isPermanent ? 'from' : 'at'} operation ${at}, ${label}`;
        assert.deepEqual(openPaths, [], failure);
        assert.ok(!(error instanceof SuppressedError), `the error is hidden after ${failure}`);
      }
}

test('the binlog leaves no file open, whichever operation fails', () =>
  assertClosesAfterEachFailure(async (fault, onFiles) => {
    const files = new SimFiles();
    files.fault = fault;
    onFiles(files);
    let last = 0;
    const nextRecord = () => append(1, entryRange(last + 1, ++last, 1, 'x'.repeat(150)));
    for (const isNew of [true, false]) {
      const { binlog } = await open(files, () => Math.max(0, last - 2), {
        segmentBytes: 400,
        binlogBytesMax: 800,
      });
      try {
        binlog.stopWaiting();
        if (isNew) await binlog.append([descriptor(1)]);
        for (let batch = 0; batch < 5; batch++) await binlog.append([nextRecord()]);
        binlog.release(1, last - 2);
        await binlog.purge();
        // Closing must sync this append.
        await binlog.appendUnsynced([nextRecord()]).written;
      } finally {
        await binlog.close();
      }
    }
  }));

test('the value log leaves no file open, whichever operation fails', () =>
  assertClosesAfterEachFailure(async (fault, onFiles) => {
    const disk = new ValueLogDisk(TINY_SETTINGS, TWO_HEAD_LAYOUT);
    const { schedule } = disk;
    disk.schedule = (label, run) => {
      // Each start replaces `disk.files`.
      disk.files.fault = fault;
      onFiles(disk.files);
      schedule(label, run);
    };
    const random = seededRandom(1);
    for (const first of [0, 20]) {
      const engine = await disk.open();
      try {
        await engine.write(putRows(rowNumbers(14, first), random), SYNCED);
        await engine.write(deleteRows(rowNumbers(10, first)), SYNCED);
        await reclaim(engine, 'all');
        await engine.write(putRows(rowNumbers(3, first), random), SYNCED);
        await readModel(engine);
      } finally {
        await engine.close();
      }
    }
  }));

test('reads that overlap or follow the close of a reader leave no file open', async () => {
  const files = new SimFiles();
  await files.writeFileAtomic('1', BYTES);
  const reader = new FileReader(files, String);
  const [read] = await Promise.all([reader.read(1, 0, 5), reader.close()]);
  assert.deepEqual([read, await reader.read(1, 0, 5)], [BYTES, BYTES]);
  assert.equal(reader.readNow(1, 0, 5), undefined);
  await nextTurn();
  assert.deepEqual(files.openPaths, []);
});

/** Lists the files below a directory for which this process has a descriptor. */
function openPathsIn(directory: string): string[] {
  return readdirSync('/proc/self/fd').flatMap((descriptor) => {
    try {
      const path = readlinkSync(`/proc/self/fd/${descriptor}`);
      return path.startsWith(realpathSync(directory)) ? [path] : [];
    } catch {
      // The descriptor of the listing itself is gone.
      return [];
    }
  });
}

async function fileHandlePrototype(): Promise<FileHandle> {
  await using handle = await openHandle(process.execPath);
  return Object.getPrototypeOf(handle);
}

for (const method of ['stat', 'truncate', 'datasync', 'writeFile', 'sync'] as const)
  test(`a real file is closed after a failed ${method}`, async (context) => {
    const directory = temporaryDirectory(context);
    const files = nodeFiles(directory);
    context.mock.method(await fileHandlePrototype(), method, () => Promise.reject(systemError('EIO')));
    await assert.rejects(async () => {
      await files.writeFileAtomic('whole', BYTES);
      const file = await files.create('log');
      try {
        await file.append([BYTES], { syncLater: true });
        await file.sync();
      } finally {
        await file.close();
      }
    }, /EIO/);
    assert.deepEqual(openPathsIn(directory), []);
  });

test('appends that overlap or follow the close of a real file leave no descriptor open', async (context) => {
  const directory = temporaryDirectory(context);
  const files = nodeFiles(directory, { zerosAheadBytes: 0 });
  const overlapped = await files.create('overlapped');
  await Promise.allSettled([overlapped.append([BYTES], { syncLater: true }), closeQuietly(overlapped)]);
  const closed = await files.create('closed');
  await closed.close();
  await assert.rejects(closed.append([BYTES], { syncLater: true }), /closed is closed/);
  assert.deepEqual(openPathsIn(directory), []);
});

test('a full disk is recognized even if closing the file fails too', async (context) => {
  const files = nodeFiles(temporaryDirectory(context));
  context.mock.method(await fileHandlePrototype(), 'writeFile', async function (this: FileHandle) {
    const { close } = this;
    this.close = () => close().then(() => Promise.reject(systemError('EIO')));
    throw systemError('ENOSPC');
  });
  await assert.rejects(files.writeFileAtomic('whole', BYTES), isDiskFull);
  assert.deepEqual(await files.list('.'), []);
});
