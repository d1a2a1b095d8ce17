/** Tests the binlog on a full disk: it acknowledges no writes, loses none, and resumes automatically. */
import assert from 'node:assert/strict';
import { basename } from 'node:path';
import { test } from 'node:test';
import { sampleSpaceDuringStart } from '../../src/node/disk/disk-monitor.js';
import { seededRandom } from '../../src/runtime/random.js';
import type { Binlog } from '../../src/storage/binlog/binlog.js';
import { BOUNDS_FILE } from '../../src/storage/binlog/bounds.js';
import { DiskFull, isDiskFull, SyncFailed } from '../../src/storage/disk-full.js';
import { DISK_FULL, DISK_LOW, DISK_OK, DiskSpaceMonitor } from '../../src/storage/disk-space.js';
import { VirtualClock } from '../pm/virtual-env.js';
import { SimFiles } from '../sim/sim-files.js';
import { append, descriptor, entryRange, hardState, open } from './log-model.js';

const SEGMENT = 'binlog/00000001.seg';

/** Runs all work that is not waiting for disk space. */
async function settle(): Promise<void> {
  for (let i = 0; i < 20; i++) await new Promise((resolve) => setImmediate(resolve));
}

/** Sets the disk's capacity so that exactly `bytes` more bytes fit. */
async function setFreeBytes(files: SimFiles, bytes: number): Promise<void> {
  files.capacityBytes = 2 ** 30;
  const usedBytes = 2 ** 30 - (await files.freeBytes());
  files.capacityBytes = usedBytes + bytes;
}

function trackState(pending: Promise<void>): { state: string } {
  const seen = { state: 'waits' };
  pending.then(
    () => {
      seen.state = 'durable';
    },
    (reason) => {
      seen.state = String(reason);
    },
  );
  return seen;
}

test('a batch that does not fit is truncated, waits, and is written completely once space is available', async () => {
  const files = new SimFiles();
  const { binlog } = await open(files);
  await binlog.append([descriptor(1), descriptor(2), append(1, entryRange(1, 3, 1))]);
  const goodBytes = (await files.readFile(SEGMENT))!.length;
  await setFreeBytes(files, 40);
  const first = trackState(binlog.append([append(1, entryRange(4, 9, 1)), hardState(1, 3, 7)]));
  const second = trackState(binlog.append([append(2, entryRange(1, 1, 1))]));
  await settle();
  assert.equal(binlog.diskState, DISK_FULL);
  assert.equal((await files.readFile(SEGMENT))!.length, goodBytes, 'the partial batch is truncated');
  await binlog.sampleDiskState();
  await settle();
  assert.deepEqual(
    [first.state, second.state],
    ['waits', 'waits'],
    'no write is acknowledged while the disk is full',
  );
  files.capacityBytes = 2 ** 30;
  await binlog.sampleDiskState();
  await settle();
  assert.deepEqual([first.state, second.state], ['durable', 'durable']);
  assert.equal(binlog.diskState, DISK_OK);
  assert.deepEqual(await binlog.read(1, 1, 1e6), entryRange(1, 9, 1));
  const { replicas } = await open(files.incarnation());
  assert.deepEqual(replicas.get(1)!.entries, entryRange(1, 9, 1));
  assert.deepEqual(replicas.get(1)!.hardState, { term: 3, votedFor: 7, commit: 0 });
  assert.deepEqual(replicas.get(2)!.entries, entryRange(1, 1, 1));
});

test('a write during startup resumes once space is available', async () => {
  const files = new SimFiles();
  const { binlog } = await open(files);
  await binlog.append([descriptor(1)]);
  await setFreeBytes(files, 10);
  const descriptorWrite = trackState(binlog.append([descriptor(2)]));
  const clock = new VirtualClock();
  const stopSampling = sampleSpaceDuringStart({ env: clock.env(1).env, binlog });
  await clock.pass(10_000);
  assert.equal(descriptorWrite.state, 'waits');
  files.capacityBytes = 2 ** 30;
  await clock.pass(10_000);
  assert.equal(descriptorWrite.state, 'durable');
  stopSampling();
  assert.equal(clock.isIdle, true);
});

test('a segment that cannot be created on a full disk is created later with the same number', async () => {
  for (const availableBytes of [0, 10, 40]) {
    const files = new SimFiles();
    const { binlog } = await open(files, undefined, { segmentBytes: 100, binlogBytesMax: 1e8 });
    await binlog.append([descriptor(1), append(1, entryRange(1, 12, 1))]);
    await setFreeBytes(files, availableBytes);
    const waiting = trackState(binlog.append([append(1, entryRange(13, 14, 1))]));
    await settle();
    assert.equal(waiting.state, 'waits');
    files.capacityBytes = 2 ** 30;
    await binlog.sampleDiskState();
    await settle();
    assert.equal(waiting.state, 'durable');
    assert.deepEqual(await files.list('binlog'), ['00000001.seg', '00000002.seg']);
    const { replicas, corruption } = await open(files.incarnation());
    assert.deepEqual(corruption, []);
    assert.deepEqual(replicas.get(1)!.entries, entryRange(1, 14, 1));
  }
});

test('a power loss at any point around a full disk keeps all acknowledged entries and invents none', async () => {
  for (let crashAt = 1; crashAt < 60; crashAt++) {
    for (const mode of ['drop', 'torn', 'scattered'] as const) {
      let left = crashAt;
      const alive = (run: () => void): void => {
        if (left-- > 0) queueMicrotask(run);
      };
      const files = new SimFiles((_label, run) => alive(run));
      const acknowledged = { index: 0 };
      await Promise.race([fillDiskAndResume(files, acknowledged), settle()]);
      files.crash(seededRandom(crashAt), mode);
      const after = files.incarnation((_label, run) => queueMicrotask(run));
      after.capacityBytes = 2 ** 30;
      const { replicas, corruption } = await open(after);
      assert.deepEqual(corruption, []);
      const entries = replicas.get(1)?.entries ?? [];
      assert.ok(entries.length >= acknowledged.index, `${acknowledged.index} acknowledged, crash ${crashAt}`);
      assert.deepEqual(entries, entryRange(1, entries.length, 1));
    }
  }
});

async function fillDiskAndResume(files: SimFiles, acknowledged: { index: number }): Promise<void> {
  const { binlog } = await open(files, undefined, { segmentBytes: 400 });
  await binlog.append([descriptor(1)]);
  const write = async (from: number, to: number): Promise<void> => {
    await binlog.append([append(1, entryRange(from, to, 1))]);
    acknowledged.index = to;
  };
  await write(1, 3);
  files.capacityBytes = (await files.readFile(SEGMENT))!.length + 30;
  const waiting = write(4, 12);
  for (let i = 0; i < 4; i++) await binlog.sampleDiskState();
  files.capacityBytes = 2 ** 30;
  await binlog.sampleDiskState();
  await waiting;
  await write(13, 30);
}

test('other write errors are fatal, and so is any sync error, including ENOSPC', async () => {
  const failures = [
    ['append', Object.assign(new Error('EIO'), { code: 'EIO' })],
    ['sync', new SyncFailed('log', Object.assign(new Error('ENOSPC'), { code: 'ENOSPC' }))],
  ] as const;
  for (const [label, error] of failures) {
    assert.equal(isDiskFull(error), false);
    const files = new SimFiles();
    const { binlog } = await open(files);
    await binlog.append([descriptor(1)]);
    files.fault = (effect) => (effect.startsWith(label) ? error : undefined);
    await assert.rejects(binlog.append([append(1, entryRange(1, 1, 1))]), error);
    files.fault = () => undefined;
    await assert.rejects(binlog.append([append(1, entryRange(1, 1, 1))]), error);
  }
});

test('a failure to truncate a partial batch is fatal', async () => {
  const files = new SimFiles();
  const { binlog } = await open(files);
  await binlog.append([descriptor(1)]);
  await setFreeBytes(files, 10);
  files.fault = (effect) => (effect.startsWith('truncate') ? new Error('EIO') : undefined);
  await assert.rejects(binlog.append([append(1, entryRange(1, 1, 1))]), /EIO/);
});

test('a stopping node rejects the writes that wait for disk space', async () => {
  const files = new SimFiles();
  const { binlog } = await open(files);
  await binlog.append([descriptor(1), append(1, entryRange(1, 2, 1))]);
  await setFreeBytes(files, 10);
  const waiting = binlog.append([append(1, entryRange(3, 3, 1))]);
  const rejected = assert.rejects(waiting, DiskFull);
  await settle();
  binlog.stopWaiting();
  await rejected;
  await binlog.close();
  files.capacityBytes = 2 ** 30;
  const { replicas, corruption } = await open(files.incarnation());
  assert.deepEqual(corruption, []);
  assert.deepEqual(replicas.get(1)!.entries, entryRange(1, 2, 1));
});

test('a low disk purges all released entries regardless of the size limit, and keeps the others', async () => {
  const files = new SimFiles();
  files.capacityBytes = 1e6;
  const { binlog } = await open(files, undefined, {
    segmentBytes: 500,
    binlogBytesMax: 1e6,
    freeBytesMin: 1e5,
  });
  await binlog.append([descriptor(1), descriptor(2), hardState(2, 9, 4)]);
  for (let index = 1; index <= 60; index++) await binlog.append([append(1, entryRange(index, index, 1))]);
  binlog.release(1, 50);
  await purgeRepeatedly(binlog);
  const bytesBefore = binlog.sizeBytes;
  await setFreeBytes(files, 8e4);
  assert.equal(await binlog.sampleDiskState(), DISK_LOW);
  await purgeRepeatedly(binlog);
  assert.ok(binlog.sizeBytes < bytesBefore / 2, `${binlog.sizeBytes} of ${bytesBefore}`);
  const names = await files.list('binlog');
  await purgeRepeatedly(binlog);
  assert.deepEqual(await files.list('binlog'), names, 'small records are not rewritten repeatedly');
  assert.deepEqual(await binlog.read(1, 51, 1e6), entryRange(51, 60, 1));
  const { replicas } = await open(files.incarnation(), ({ replicaId }) => (replicaId === 1 ? 50 : 0));
  assert.deepEqual(replicas.get(2)!.hardState, { term: 9, votedFor: 4, commit: 0 });
  assert.deepEqual(replicas.get(1)!.entries, entryRange(51, 60, 1));
});

test('a purge that has no space to record the new start of the log deletes nothing, and succeeds later', async () => {
  const files = new SimFiles();
  const { binlog } = await open(files, undefined, { segmentBytes: 500, binlogBytesMax: 500 });
  await binlog.append([descriptor(1)]);
  for (let index = 1; index <= 60; index++) await binlog.append([append(1, entryRange(index, index, 1))]);
  binlog.release(1, 60);
  const writeFileAtomic = files.writeFileAtomic.bind(files);
  // The disk fills up after the purge has copied the live records forward.
  files.writeFileAtomic = async (path, bytes) => {
    const recordsNewStart = path === BOUNDS_FILE && JSON.parse(String(bytes)).oldest > 1;
    if (recordsNewStart) await setFreeBytes(files, 0);
    return writeFileAtomic(path, bytes);
  };
  await binlog.purge();
  assert.equal(await files.freeBytes(), 0);
  assert.ok((await files.list('binlog')).includes(basename(SEGMENT)));
  files.writeFileAtomic = writeFileAtomic;
  await setFreeBytes(files, 1e6);
  await purgeRepeatedly(binlog);
  assert.ok(!(await files.list('binlog')).includes(basename(SEGMENT)));
  assert.equal((await open(files.incarnation(), () => 60)).replicas.get(1)!.lastIndex, 60);
});

async function purgeRepeatedly(binlog: Binlog): Promise<void> {
  for (let i = 0; i < 5; i++) await binlog.purge();
}

test('free space is sampled more often as it approaches the reserve', async () => {
  const MIB = 1 << 20;
  const disk = { freeBytes: 100 * 1024 * MIB };
  const gauge = new DiskSpaceMonitor({ freeBytes: async () => disk.freeBytes }, 256 * MIB);
  await gauge.sample();
  const relaxedMs = gauge.sampleAfterMs;
  disk.freeBytes = 300 * MIB;
  await gauge.sample();
  assert.equal(gauge.diskState, DISK_OK);
  assert.ok(gauge.sampleAfterMs < relaxedMs / 5);
  assert.ok(
    gauge.sampleAfterMs * MIB <= (300 - 128) * MIB,
    'writing 1 GiB per second cannot reach the reserve between two samples',
  );
});
