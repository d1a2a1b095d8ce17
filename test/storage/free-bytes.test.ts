/**
 * Tests the measurement of free space. Free space is counted in fragments, which may be much smaller than the file
 * system's preferred I/O block size.
 */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import fs from 'node:fs/promises';
import { syncBuiltinESMExports } from 'node:module';
import { tmpdir } from 'node:os';
import { test } from 'node:test';
import { freeBytesIn } from '../../src/storage/node-files.js';

/** Other processes may write during the test. */
const TOLERANCE_BYTES = 2 ** 30;

test('free space uses the fragment size', async (context) => {
  context.mock.method(fs, 'statfs', async () => ({ bavail: 10, bsize: 2 ** 20, frsize: 512 }));
  syncBuiltinESMExports();
  context.after(() => {
    context.mock.restoreAll();
    syncBuiltinESMExports();
  });
  assert.equal(await freeBytesIn(tmpdir()), 5120);
});

test('free space matches df', async () => {
  const output = execFileSync('df', ['--output=avail', '--block-size=1', tmpdir()], { encoding: 'utf8' });
  const bytes = await freeBytesIn(tmpdir());
  assert.ok(Math.abs(Number(output.split('\n')[1]) - bytes) < TOLERANCE_BYTES, `${output} ${bytes}`);
});
