/** A process's log takes a bounded amount of disk space, and keeps its newest lines. */
import assert from 'node:assert/strict';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';
import { destination } from 'pino';
import { limitLog } from '../src/runtime/log-rotation.js';
import { temporaryDirectory } from '../testkit/directories.js';

const BYTES_MAX = 1000;

test('a full log replaces the previous one, and no line is lost in between', async (t) => {
  const directory = temporaryDirectory(t);
  const path = join(directory, 'log');
  const lines = destination({ dest: path, sync: true, append: true });
  limitLog(lines, path, BYTES_MAX);
  let written = '';
  for (let count = 0; count < 500; count++) {
    lines.write(`line ${count}\n`);
    written += `line ${count}\n`;
    await turn();
  }
  lines.destroy();
  assert.deepEqual(readdirSync(directory), ['log', 'log.1']);
  const kept = readFileSync(`${path}.1`, 'utf8') + readFileSync(path, 'utf8');
  assert.ok(written.endsWith(kept));
  assert.ok(kept.length >= BYTES_MAX && kept.length <= 2.1 * BYTES_MAX, `${kept.length} bytes`);
});
