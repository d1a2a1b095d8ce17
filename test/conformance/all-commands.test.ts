/**
 * Runs a mix of all commands on three replicas with evictions and restarts, and compares the replies with a
 * real Redis or with an in-memory model.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { commandTable, isLocal } from '../../src/commands/core/command-table.js';
import { reasonMissing } from '../../testkit/debian.js';
import { compareEverything, MODEL_SEED_INTERVAL } from './everything.js';
import { randomNewer } from './random-newer.js';
import { stepsOf } from './steps.js';

const COMMANDS_PER_SEED = 700;

for (const seed of [1, 2, MODEL_SEED_INTERVAL]) {
  const skip = seed !== MODEL_SEED_INTERVAL && reasonMissing('redis-server');
  test(`replicas return the same replies as the reference and stay equal (seed ${seed})`, { skip }, () =>
    compareEverything(seed, COMMANDS_PER_SEED),
  );
}

/** Slot commands that no generated sequence contains. */
const NOT_GENERATED = new Set([
  // Payloads differ between the servers. everything.ts exchanges them separately.
  ...['dump', 'restore', 'restore-asking'],
  // These need scripts, functions or other tables from the connection or the node, and have their own tests.
  ...['evalsha', 'evalsha_ro', 'fcall', 'fcall_ro', 'watch', 'move', 'swapdb'],
  // Shows and changes the encoding of a value (see test/commands).
  'pfdebug',
  // RANDOMKEY is nondeterministic, and XSETID rejects more input since Redis 7.2.
  ...['randomkey', 'xsetid'],
  // They need the search module, which the reference servers lack (see test/search/suggestions.test.ts).
  ...['ft.sugadd', 'ft.sugdel', 'ft.sugget', 'ft.suglen'],
  // Only for range-partitioned tables, which Redis does not have.
  'talus.range',
  // From Kvrocks and Pika (see test/commands/compat.test.ts).
  ...[
    'cas',
    'cad',
    'pksetexat',
    'scanx',
    'pkscanrange',
    'pkrscanrange',
    'hscanx',
    'pkhscanrange',
    'pkhrscanrange',
  ],
]);

test('every slot command is generated or has a listed reason not to be', () => {
  const generated = new Set<string>();
  for (const { commands } of stepsOf(1, randomNewer(1, 20_000))) {
    for (const [name] of commands) generated.add(name!.toString());
  }
  const missing = commandTable
    .filter((spec) => !isLocal(spec) && !generated.has(spec.name) && !NOT_GENERATED.has(spec.name))
    .map(({ name }) => name);
  assert.deepEqual(missing, []);
});
