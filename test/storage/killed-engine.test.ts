/**
 * Tests that an engine recovers all synced data after its process is killed while LevelDB writes a table.
 * Regression test: a partial table that no manifest listed yet was reported as corruption, which kept a
 * single node from starting.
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

/** The number of kills that must leave a partially written table, and the maximum number of attempts. */
const HALF_WRITTEN = 2;
const KILLS_MAX = 60;

test('an engine killed while writing a table recovers all synced batches', async (context) => {
  const directory = temporaryDirectory(context);
  let next = 0;
  let halfWritten = 0;
  for (let kills = 0; halfWritten < HALF_WRITTEN; kills++) {
    assert.ok(kills < KILLS_MAX, `only ${halfWritten} of ${kills} kills left a partially written table`);
    const last = await writeUntilKilled(directory, next, 3 + (kills % 7));
    if (await hasPartialTable(directory)) halfWritten++;
    await assertBatchesStored(directory, next, last);
    next = last + 1;
  }
});

/** Kills the writer after it has reported this many batches, and returns the last batch that it reported. */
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
  assert.equal(code, null, 'the writer exits because of the signal');
  return last;
}

async function hasPartialTable(directory: string): Promise<boolean> {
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

async function assertBatchesStored(directory: string, first: number, last: number): Promise<void> {
  const engine = await openEngineDirectory(directory);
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
