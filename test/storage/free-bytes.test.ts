/**
 * Tests the free space probe. Free space is counted in fragments, which may be much smaller than the file
 * system's preferred I/O block size.
 */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { statfs } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { test } from 'node:test';
import { createFreeSpaceProbe } from '../../src/storage/free-bytes.js';

/** Other processes may write during the test. */
const TOLERANCE_BYTES = 2 ** 30;

test('free space uses the fragment size, and falls back to the block size', async () => {
  const { bavail, bsize } = await statfs(tmpdir());
  const near = (bytes: number, blockBytes: number): void =>
    assert.ok(Math.abs(bytes / blockBytes - bavail) * bsize < TOLERANCE_BYTES, `${bytes}`);
  near(await createFreeSpaceProbe(tmpdir(), async () => 512)(), 512);
  near(await createFreeSpaceProbe(tmpdir(), async () => undefined)(), bsize);
});

test('free space matches df', async () => {
  const output = execFileSync('df', ['--output=avail', '--block-size=1', tmpdir()], { encoding: 'utf8' });
  const bytes = await createFreeSpaceProbe(tmpdir())();
  assert.ok(Math.abs(Number(output.split('\n')[1]) - bytes) < TOLERANCE_BYTES, `${output} ${bytes}`);
});
