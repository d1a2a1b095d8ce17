/**
 * An engine whose process is killed while LevelDB writes a table: it opens again as whole, with all that was synced. A table that no manifest
 * names yet once passed for damage, and a node alone would have refused to start.
 */
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { isCorruption } from '../../src/storage/corruption.js';
import { openEngineDirectory } from '../../src/storage/engine/engine-directory.js';
import { checkTableFile, filterTableFiles, listFileNames } from '../../src/storage/engine/level-check.js';
import { temporaryDirectory } from '../../testkit/directories.js';
import { rowsOf } from './busy-engine.js';

/** Lives that end with a table half written, and how many are tried for them. */
const HALF_WRITTEN = 2;
const LIVES_MAX = 60;

test('an engine killed while a table is written opens with all that was synced', async (context) => {
  const directory = temporaryDirectory(context);
  let next = 0;
  let halfWritten = 0;
  for (let life = 0; halfWritten < HALF_WRITTEN; life++) {
    assert.ok(life < LIVES_MAX, `${life} kills, and ${halfWritten} met a table half written`);
    const last = await writeUntilKilled(directory, next, 3 + (life % 7));
    if (await hasHalfTable(directory)) halfWritten++;
    await holds(directory, next, last);
    next = last + 1;
  }
});

/** Kills it when it has named so many batches; answers the last that it named. */
async function writeUntilKilled(directory: string, first: number, batches: number): Promise<number> {
  const program = fileURLToPath(new URL('./busy-engine.js', import.meta.url));
  const child = spawn(process.execPath, [program, directory, `${first}`], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  const ended = once(child, 'exit');
  let last = -1;
  for await (const line of createInterface({ input: child.stdout })) {
    last = Number(line);
    if (last >= first + batches - 1) child.kill('SIGKILL');
  }
  const [code] = await ended;
  assert.equal(code, null, 'it ends by the signal and not by itself');
  return last;
}

async function hasHalfTable(directory: string): Promise<boolean> {
  for (const name of filterTableFiles(await listFileNames(directory))) {
    try {
      await checkTableFile(join(directory, name));
    } catch (error) {
      if (isCorruption(error)) return true;
      throw error;
    }
  }
  return false;
}

async function holds(directory: string, first: number, last: number): Promise<void> {
  const { engine } = await openEngineDirectory(directory);
  try {
    for (let batch = first; batch <= last; batch++) {
      const rows = rowsOf(batch);
      const found = await engine.getMany(rows.map(({ key }) => key));
      rows.forEach(({ value }, i) => void assert.ok(found[i]?.equals(value), `row ${i} of batch ${batch}`));
    }
  } finally {
    await engine.close();
  }
}
