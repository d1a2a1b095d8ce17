/** Tests that queued reads of the value log are merged, and that each still gets its own result. */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { test } from 'node:test';
import { FileReader } from '../../src/storage/file-reader.js';
import { nodeFiles } from '../../src/storage/node-files.js';
import { valueFilePath } from '../../src/storage/values/block.js';
import { temporaryDirectory } from '../../testkit/directories.js';

test('neighboring reads are merged, and a bad sector fails only the read that covers it', async (context) => {
  const directory = temporaryDirectory(context);
  const [path, content] = [join(directory, valueFilePath(1)), randomBytes(998_000)];
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, content);
  const files = nodeFiles(directory);
  const file = await files.openForReading(valueFilePath(1));
  const read = file.read.bind(file);
  let [reads, badOffset] = [0, -1];
  file.read = (offset, length) => {
    reads++;
    return offset <= badOffset && badOffset < offset + length
      ? Promise.reject(new Error('EIO'))
      : read(offset, length);
  };
  const reader = new FileReader({ ...files, openForReading: async () => file }, valueFilePath);
  const offsets = Array.from({ length: 200 }, (_, at) => 5000 * at);
  const check = async (offset: number): Promise<void> =>
    assert.deepEqual(await reader.read(1, offset, 4000), content.subarray(offset, offset + 4000));
  await Promise.all([...offsets, ...offsets.toReversed()].map(check));
  assert.ok(reads < 20, `${reads} reads`);
  badOffset = 300_000;
  const results = await Promise.allSettled(offsets.map(check));
  assert.deepEqual(
    offsets.filter((_, at) => results[at]!.status === 'rejected'),
    [badOffset],
  );
  await reader.close();
});
