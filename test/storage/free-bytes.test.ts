/** Free space is counted in fragments, which may be much smaller than the blocks that a file system likes to be read by. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { statfs } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { test } from 'node:test';
import { createFreeSpaceProbe } from '../../src/storage/free-bytes.js';

/** Other programs write meanwhile. */
const OTHERS_BYTES = 2 ** 30;

test('free blocks count as fragments; as blocks where nobody tells the size of those', async () => {
  const { bavail, bsize } = await statfs(tmpdir());
  const near = (bytes: number, blockBytes: number): void =>
    assert.ok(Math.abs(bytes / blockBytes - bavail) * bsize < OTHERS_BYTES, `${bytes}`);
  near(await createFreeSpaceProbe(tmpdir(), async () => 512)(), 512);
  near(await createFreeSpaceProbe(tmpdir(), async () => undefined)(), bsize);
});

test('the system tells the same as df', async () => {
  const told = execFileSync('df', ['--output=avail', '--block-size=1', tmpdir()], { encoding: 'utf8' });
  const bytes = await createFreeSpaceProbe(tmpdir())();
  assert.ok(Math.abs(Number(told.split('\n')[1]) - bytes) < OTHERS_BYTES, `${told} ${bytes}`);
});
