/** All commands together, on three replicas whose pages come and go and whose nodes restart, beside a real Redis and beside plain values. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { commandTable, isLocal } from '../../src/commands/core/command-table.js';
import { compareEverything, NEWER } from './everything.js';
import { randomNewer } from './random-newer.js';
import { stepsOf } from './steps.js';

const COMMANDS_PER_SEED = 700;

for (const seed of [1, 2, NEWER]) {
  test(`replicas answer as the others do, and stay alike, seed ${seed}`, () =>
    compareEverything(seed, COMMANDS_PER_SEED));
}

/** Commands of slots that no sequence has. */
const LEFT_OUT = new Set([
  // Each side's own payloads: everything.ts exchanges them.
  ...['dump', 'restore', 'restore-asking'],
  // They ask a connection or a node for scripts, functions and other tables, which have tests of their own.
  ...['evalsha', 'evalsha_ro', 'fcall', 'fcall_ro', 'watch', 'move', 'swapdb'],
  // It shows and changes how a value is packed (test/commands).
  'pfdebug',
  // Picks one at random, and refuses more since Redis 7.2.
  ...['randomkey', 'xsetid'],
  // Of tables by range, which Redis has not.
  'talus.range',
]);

test('a new command of slots has a place in the sequences, or a reason to have none', () => {
  const generated = new Set<string>();
  for (const { commands } of stepsOf(1, randomNewer(1, 20_000))) {
    for (const [name] of commands) generated.add(name!.toString());
  }
  const missing = commandTable
    .filter((row) => !isLocal(row) && !generated.has(row.name) && !LEFT_OUT.has(row.name))
    .map(({ name }) => name);
  assert.deepEqual(missing, []);
});
