/** Documents, filters and sketches answer as the tests of Redis' modules expect, and the docs have the count. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { commandTable } from '../../src/commands/core/command-table.js';
import { allVerdicts, PAGE, tableOf } from './modules-table.js';

/** A write is applied without knowing its client's protocol, so it can't be refused for RESP2. The second call finds the element gone. */
const KNOWN = ['json.arrpop k format strings $.a', 'json.get k $.a'];

const verdicts = allVerdicts();

test('all answers are those of Redis 8, but for the known ones', () => {
  const faults = verdicts.flatMap(({ fault }) => fault ?? []);
  assert.deepEqual(
    faults.map((fault) => fault.split('\n')[0]),
    KNOWN,
    faults.join('\n'),
  );
});

test('each command is tried', () => {
  const tried = new Set(verdicts.map(({ command }) => command));
  const names = commandTable
    .map(({ name }) => name)
    .filter((name) => /^(json|bf|cf|cms|topk|tdigest)\./.test(name));
  assert.ok(names.length > 0);
  assert.deepEqual(
    names.filter((name) => !tried.has(name)),
    [],
  );
});

test('the docs have the table as it is', () => {
  assert.ok(
    readFileSync(PAGE, 'utf8').includes(tableOf(verdicts)),
    'node dist/test/conformance/modules-table.js --write',
  );
});
