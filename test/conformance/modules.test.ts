/**
 * Checks that JSON, filter and sketch commands reply as the tests of Redis's modules expect, and that the
 * docs show the current counts.
 */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { commandTable } from '../../src/commands/core/command-table.js';
import { allVerdicts, PAGE, tableOf } from './modules-table.js';

/**
 * A write is applied without knowing the client's protocol, so it cannot be rejected for RESP2 only. The
 * second call then finds the element removed.
 */
const KNOWN_DIFFERENCES = ['json.arrpop k format strings $.a', 'json.get k $.a'];

const verdicts = allVerdicts();

test('all replies match Redis 8, except for the known differences', () => {
  const faults = verdicts.flatMap(({ fault }) => fault ?? []);
  assert.deepEqual(
    faults.map((fault) => fault.split('\n')[0]),
    KNOWN_DIFFERENCES,
    faults.join('\n'),
  );
});

test('every module command has a case', () => {
  const covered = new Set(verdicts.map(({ command }) => command));
  const names = commandTable
    .map(({ name }) => name)
    .filter((name) => /^(json|bf|cf|cms|topk|tdigest)\./.test(name));
  assert.ok(names.length > 0);
  assert.deepEqual(
    names.filter((name) => !covered.has(name)),
    [],
  );
});

test('the table in the docs is up to date', () => {
  assert.ok(
    readFileSync(PAGE, 'utf8').includes(tableOf(verdicts)),
    'node dist/test/conformance/modules-table.js --write',
  );
});
