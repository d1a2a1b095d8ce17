/** The file that says which segments there must be, written by the log that rolls and by the purge beside it. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { BOUNDS_FILE, BoundsWriter, readBounds } from '../../src/storage/binlog/bounds.js';
import type { Files } from '../../src/storage/files.js';
import { nodeFiles } from '../../src/storage/node-files.js';
import { withDirectory } from '../../testkit/directories.js';

const onDisk = (run: (files: Files) => Promise<void>) => withDirectory((root) => run(nodeFiles(root)));

test('a log that rolls and a purge at the same time take back nothing of what the other says', async () => {
  await onDisk(async (files) => {
    const bounds = new BoundsWriter(files, { oldest: 8, newest: 17 });
    await Promise.all([bounds.update({ newest: 18 }), bounds.update({ oldest: 9 })]);
    assert.deepEqual(await readBounds(files), { oldest: 9, newest: 18 });
    await Promise.all([bounds.update({ oldest: 10 }), bounds.update({ newest: 19 })]);
    assert.deepEqual(await readBounds(files), { oldest: 10, newest: 19 });
  });
});

test('what could not be written is not said later either: the segment was given up', async () => {
  await onDisk(async (files) => {
    let isFull = false;
    const writeFileAtomic: Files['writeFileAtomic'] = (path, bytes) =>
      isFull ? Promise.reject(new Error('no room')) : files.writeFileAtomic(path, bytes);
    const bounds = new BoundsWriter({ ...files, writeFileAtomic }, { oldest: 1, newest: 1 });
    isFull = true;
    await assert.rejects(bounds.update({ newest: 2 }), /no room/);
    isFull = false;
    await bounds.update({ oldest: 1 });
    assert.deepEqual(await readBounds(files), { oldest: 1, newest: 1 });
    assert.equal(String(await files.readFile(BOUNDS_FILE)), '{"oldest":1,"newest":1}\n');
  });
});
