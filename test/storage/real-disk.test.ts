/**
 * Tests the binlog and LevelDB on a real, full file system (a small ext4 image), to confirm that the fakes
 * model ENOSPC correctly. The tests need root and are skipped without it.
 */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { Disk, disksUnavailableReason } from '../../jepsen-style/disks.js';
import { silentLog } from '../../src/runtime/env.js';
import { systemEnv } from '../../src/runtime/system-env.js';
import { DISK_FULL } from '../../src/storage/disk-space.js';
import { openLevelEngine } from '../../src/storage/engine/level-engine.js';
import { openReopeningEngine } from '../../src/storage/engine/reopening-engine.js';
import { nodeFiles } from '../../src/storage/node-files.js';
import { temporaryDirectory } from '../../testkit/directories.js';
import { putRow, rowKey, SYNCED } from './level-helpers.js';
import { append, descriptor, entry, open } from './log-model.js';

const skip = disksUnavailableReason() ?? false;
const MIB = 1 << 20;
const BALLAST = 'ballast';

async function onSmallDisk(mib: number, run: (directory: string) => Promise<void>): Promise<void> {
  const root = temporaryDirectory();
  const disk = new Disk(join(root, 'image'), join(root, 'mount'));
  try {
    disk.create(mib);
    await run(disk.directory);
  } finally {
    disk.unmountNow();
    rmSync(root, { recursive: true, force: true });
  }
}

/** Fills the disk to its last block. */
function fill(directory: string): void {
  for (const bytes of [MIB, 4096]) {
    try {
      for (;;) writeFileSync(join(directory, BALLAST), Buffer.alloc(bytes, 1), { flag: 'a' });
    } catch (error) {
      assert.equal((error as NodeJS.ErrnoException).code, 'ENOSPC');
    }
  }
}

// Records of async tables use a different write path (storage/node-files.ts), which must handle a full disk
// too.
for (const [sync, unsynced] of [
  ['onWrite', false],
  ['onCall', false],
  ['onWrite', true],
] as const) {
  const mode = `${sync}${unsynced ? ', synced later' : ''}`;
  test(`the binlog waits on a full ext4 and resumes when space is freed: ${mode}`, { skip }, () =>
    onSmallDisk(24, async (directory) => {
      const files = nodeFiles(directory, { sync });
      const { binlog } = await open(files, undefined, { segmentBytes: 2 * MIB, binlogBytesMax: 64 * MIB });
      await binlog.append([descriptor(1)]);
      const text = 'x'.repeat(50_000);
      let index = 0;
      let last = Promise.resolve();
      const appendNext = (): Promise<void> => {
        const records = [append(1, [entry(++index, 1, text)])];
        if (!unsynced) return binlog.append(records);
        // Append one at a time, because only small batches use that path.
        last = last.then(() => binlog.appendUnsynced(records).written);
        return last;
      };
      for (let i = 0; i < 20; i++) await appendNext();
      fill(directory);
      // The binlog's preallocated space holds a few more batches.
      const waiting: Promise<void>[] = [];
      for (let i = 0; i < 60; i++) waiting.push(appendNext());
      while (binlog.diskState !== DISK_FULL) await sleep(5);
      await binlog.sampleDiskState();
      assert.equal(binlog.diskState, DISK_FULL, 'the disk state stays full');
      rmSync(join(directory, BALLAST));
      const all = Promise.all(waiting);
      let isDone = false;
      void all.then(() => {
        isDone = true;
      });
      while (!isDone) {
        await binlog.sampleDiskState();
        await sleep(5);
      }
      await appendNext();
      await binlog.close();
      const { binlog: reopened, replicas, corruption } = await open(nodeFiles(directory, { sync }));
      await reopened.close();
      assert.deepEqual(corruption, []);
      assert.equal(replicas.get(1)!.entries.length, index);
      assert.ok(replicas.get(1)!.entries.every(({ data }) => data.toString() === text));
    }),
  );
}

test('LevelDB serves reads on a full ext4, and completes waiting writes when space is freed', { skip }, () =>
  onSmallDisk(64, async (directory) => {
    const files = nodeFiles(directory);
    const path = join(directory, 'engine');
    const engine = await openReopeningEngine({
      env: systemEnv(silentLog),
      open: () => openLevelEngine(path, { writeBufferBytes: 2 * MIB }),
      freeBytes: () => files.freeBytes(),
      reopenFreeBytesMin: 16 * MIB,
    });
    const key = (i: number): Buffer => Buffer.from(`key ${i}`);
    const value = (i: number): Buffer => Buffer.alloc(100_000, i);
    const write = (i: number): Promise<void> =>
      engine.write([{ kind: 'put', key: key(i), value: value(i) }], { sync: true });
    for (let i = 0; i < 50; i++) await write(i);
    fill(directory);
    let done = 50;
    const waiting = Array.from({ length: 40 }, (_, i) =>
      write(50 + i).then(() => {
        done++;
      }),
    );
    await sleep(500);
    assert.ok(done < 90, 'writes that do not fit wait');
    for (let i = 0; i < 50; i++) assert.deepEqual(await engine.get(key(i)), value(i), 'reads continue');
    rmSync(join(directory, BALLAST));
    await Promise.all(waiting);
    await engine.close();
    const again = await openLevelEngine(path);
    for (let i = 0; i < 90; i++) assert.deepEqual(await again.get(key(i)), value(i));
    await again.close();
  }),
);

test(
  'a compaction that fills the disk gives its space back, and writes resume',
  { skip, timeout: 120_000 },
  () =>
    onSmallDisk(64, async (directory) => {
      const files = nodeFiles(directory);
      const openLevel = () => openLevelEngine(join(directory, 'engine'), { writeBufferBytes: 64 * MIB });
      const rows = Array.from({ length: 22 }, (_, row) => putRow(row, randomBytes(MIB)));
      const first = await openLevel();
      await first.write(rows, SYNCED);
      await first.close();
      let openings = 0;
      const engine = await openReopeningEngine({
        env: systemEnv(silentLog),
        open: () => {
          openings++;
          return openLevel();
        },
        freeBytes: () => files.freeBytes(),
        reopenFreeBytesMin: 16 * MIB,
      });
      // The remaining space is enough to start the compaction, and too little for its output.
      writeFileSync(join(directory, BALLAST), Buffer.alloc((await files.freeBytes()) - 17 * MIB, 1));
      await engine.write([{ kind: 'delete', key: rowKey(0) }], SYNCED);
      assert.equal(await engine.reclaimSpace!('deleted'), false);
      await engine.write([putRow(0, Buffer.from('again'))], SYNCED);
      assert.equal(openings, 2, 'the compaction failed, and the engine was reopened');
      assert.equal(String(await engine.get(rowKey(0))), 'again');
      assert.equal((await engine.get(rowKey(21)))?.length, MIB);
      assert.ok((await files.freeBytes()) >= 16 * MIB);
      await engine.close();
    }),
);
