/** A node in another container has the same volume: its engine is not to be looked at, let alone put aside. */
import assert from 'node:assert/strict';
import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { openLevelEngine } from '../../src/storage/engine/level-engine.js';
import { isLevelLocked } from '../../src/storage/engine/level-lock.js';
import { temporaryDirectory } from '../../testkit/directories.js';

test('an engine that is open is held, one that was closed is not, and asking makes none', async (context) => {
  const path = join(temporaryDirectory(context), 'engine');
  assert.equal(await isLevelLocked(path), false);
  const engine = await openLevelEngine(path);
  assert.equal(await isLevelLocked(path), true);
  await engine.close();
  const files = async (): Promise<readonly string[]> =>
    (await readdir(path)).filter((name) => !name.startsWith('LOG'));
  const before = await files();
  assert.equal(await isLevelLocked(path), false);
  assert.deepEqual(await files(), before);
  await (await openLevelEngine(path)).close();
});
