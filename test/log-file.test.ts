/** The log of a process does not grow without limit. */
import assert from 'node:assert/strict';
import { readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { openLog } from '../src/log-file.js';
import { scratchDirectory } from './storage/level-folders.js';

test('a full log is rotated, and the two files hold the newest lines without a gap', async (t) => {
  const directory = await scratchDirectory(t);
  const path = join(directory, 'log');
  await writeFile(path, 'from an earlier run\n'.repeat(1000));
  const log = openLog(path, 1000);
  const lines = Array.from({ length: 1000 }, (_, i) => `line ${i}\n`);
  for (const line of lines) {
    log.write(line);
    await nextTurn();
  }
  assert.deepEqual((await readdir(directory)).sort(), ['log', 'log.1']);
  const [older, newer] = await Promise.all([readFile(`${path}.1`, 'utf8'), readFile(path, 'utf8')]);
  assert.ok(older.length >= 1000 && older.length < 1100 && newer.length < 1100);
  assert.ok(lines.join('').endsWith(older + newer));
});
