/**
 * Checks that every mutant still applies to the source. `mutation-testing.long.ts` checks that each one is
 * detected.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { findMismatches, parseMutant, readMutants, scenarioKindFor } from './mutation-testing.js';

/** Guards against mutants being deleted or not found. */
const MUTANTS_MIN = 25;

test('a mutant file is parsed into a description and edits', () => {
  const text = 'What it is.\n\n@@ src/a.ts\n stays\n-goes\n+comes\n\n@@ src/b.ts\n+new\n';
  assert.deepEqual(parseMutant('name', text), {
    name: 'name',
    what: 'What it is.',
    edits: [
      { path: 'src/a.ts', from: 'stays\ngoes\n', to: 'stays\ncomes\n' },
      { path: 'src/b.ts', from: '', to: 'new\n' },
    ],
  });
});

test('every mutant matches the source in exactly one place', () => {
  const mutants = readMutants();
  assert.ok(mutants.length >= MUTANTS_MIN, `only ${mutants.length} mutants`);
  assert.deepEqual(mutants.flatMap(findMismatches), []);
  for (const { name, what, edits } of mutants) assert.ok(what.endsWith('.') && edits.length > 0, name);
});

test('every kind of scenario is selected by at least one mutant', () => {
  assert.deepEqual(
    new Set(readMutants().map(scenarioKindFor)),
    new Set(['carried', 'disks', 'everything', 'failover', 'members', 'routing', 'long']),
  );
});
