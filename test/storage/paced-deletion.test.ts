import assert from 'node:assert/strict';
import {
  closeSync,
  existsSync,
  fstatSync,
  linkSync,
  mkdtempSync,
  openSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { silentLog } from '../../src/runtime/env.js';
import { systemEnv } from '../../src/runtime/system-env.js';
import { PACED_BYTES_MIN, PacedDeletion } from '../../src/storage/paced-deletion.js';

const { jobs } = systemEnv(silentLog);
const PLENTY_OF_SPACE = async () => 2 ** 40;

/** Creates a file, and keeps it open so that its size can be read after it has been deleted. */
function createFile(t: TestContext, bytes: number) {
  const directory = mkdtempSync(join(tmpdir(), 'talus-deletion-'));
  const path = join(directory, 'file');
  writeFileSync(path, Buffer.alloc(bytes, 1));
  const fd = openSync(path, 'r');
  t.after(() => {
    closeSync(fd);
    rmSync(directory, { recursive: true });
  });
  return { path, size: () => fstatSync(fd).size };
}

test('a large file loses its name first, and is then truncated', async (t) => {
  const { path, size } = createFile(t, PACED_BYTES_MIN);
  const deletion = new PacedDeletion(jobs, PLENTY_OF_SPACE);
  await deletion.remove(path);
  assert.equal(existsSync(path), false);
  assert.equal(size(), PACED_BYTES_MIN);
  await deletion.idle;
  assert.equal(size(), PACED_BYTES_MIN / 8);
});

test('a file that has another hard link is not truncated', async (t) => {
  const { path } = createFile(t, PACED_BYTES_MIN);
  linkSync(path, `${path}.copy`);
  const deletion = new PacedDeletion(jobs, PLENTY_OF_SPACE);
  await deletion.remove(path);
  await deletion.idle;
  assert.equal(statSync(`${path}.copy`).size, PACED_BYTES_MIN);
});

test('deletion is not paced while disk space is low', async (t) => {
  const { path, size } = createFile(t, PACED_BYTES_MIN);
  const deletion = new PacedDeletion(jobs, async () => 1000);
  await deletion.remove(path);
  await deletion.idle;
  assert.deepEqual([existsSync(path), size()], [false, PACED_BYTES_MIN]);
});

test('deleting a missing file fails with ENOENT', async (t) => {
  const { path } = createFile(t, 1);
  await assert.rejects(new PacedDeletion(jobs, PLENTY_OF_SPACE).remove(`${path}.missing`), {
    code: 'ENOENT',
  });
});
