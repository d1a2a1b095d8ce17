/**
 * Tests the bounds file, which records the oldest and newest binlog segment. Segment rolls and purges both
 * update it.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { BOUNDS_FILE, BoundsWriter, readBounds } from '../../src/storage/binlog/bounds.js';
import type { Files } from '../../src/storage/files.js';
import { nodeFiles } from '../../src/storage/node-files.js';
import { withDirectory } from '../../testkit/directories.js';

const withTempFiles = (run: (files: Files) => Promise<void>) => withDirectory((root) => run(nodeFiles(root)));

test('concurrent updates by a roll and a purge do not overwrite each other', async () => {
  await withTempFiles(async (files) => {
    const bounds = new BoundsWriter(files, { oldest: 8, newest: 17 });
    await Promise.all([bounds.update({ newest: 18 }), bounds.update({ oldest: 9 })]);
    assert.deepEqual(await readBounds(files), { oldest: 9, newest: 18 });
    await Promise.all([bounds.update({ oldest: 10 }), bounds.update({ newest: 19 })]);
    assert.deepEqual(await readBounds(files), { oldest: 10, newest: 19 });
  });
});

test('a failed update is not included in later writes', async () => {
  await withTempFiles(async (files) => {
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
