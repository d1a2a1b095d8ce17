/**
 * Tests the check for LevelDB's lock. A node in another container may be using the same volume, and its
 * engine must not be inspected or quarantined.
 */
import assert from 'node:assert/strict';
import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { openLevelEngine } from '../../src/storage/engine/level-engine.js';
import { isLevelLocked } from '../../src/storage/engine/level-lock.js';
import { temporaryDirectory } from '../../testkit/directories.js';

test('an engine is locked only while it is open, and the check has no side effects', async (context) => {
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
