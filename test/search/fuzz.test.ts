/** Malformed and oversized search commands get errors. `fuzz.long.ts` runs many seeds. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CommandError } from '../../src/commands/core/command-spec.js';
import { fuzzCommands, fuzzParsers, parse } from './fuzzer.js';
import { range } from './model.js';
import { withSearchCluster } from './scenario.js';
import { createCommand } from './workload.js';

test('the query and schema parsers throw only command errors', () => fuzzParsers(1, 1000));

test('mutated commands do not stop the node', () => fuzzCommands(1, 2));

test('a query that is too deep or too large is rejected', () => {
  const cases = [
    ...['(', '-', '~', '@words:', '-(a|'].map(
      (open) => [open.repeat(50_000), /nested more than 100 levels/] as const,
    ),
    ['stone '.repeat(10_001), /more than 10000 terms/],
    ['@n:[1 2] '.repeat(10_001), /more than 10000 terms/],
    ['x|'.repeat(10_001), /more than 10000 terms/],
    [`"${'x '.repeat(10_001)}"`, /more than 10000 terms/],
    ['x'.repeat(2 ** 20 + 1), /longer than 1 MiB/],
  ] as const;
  for (const [text, message] of cases)
    for (const dialect of [1, 2])
      assert.throws(
        () => parse(text, dialect),
        (error) => error instanceof CommandError && message.test(error.message),
        text.slice(0, 20),
      );
});

test('a query may have 10,000 terms, however they are grouped', () => {
  for (const term of ['stone', '(stone)', '-stone', '@words:stone', '"stone"', '@n:[1 2]'])
    for (const separator of [' ', '|'])
      assert.doesNotThrow(() => parse(Array(10_000).fill(term).join(separator), 2), term + separator);
});

test('a search with too many filters or fields is rejected', () =>
  withSearchCluster(1, 0, { machines: 1, replicas: 1 }, async (workload) => {
    const [, filters, fields] = await workload.run(
      createCommand('h'),
      ['FT.SEARCH', 'h', '*', ...range(101).flatMap(() => ['FILTER', 'n', '0', '1'])],
      ['FT.SEARCH', 'h', '*', 'INFIELDS', '1025', ...range(1025).map(() => 'words')],
    );
    assert.match(String(filters), /more than 100 filters/);
    assert.match(String(fields), /more than 1024 fields/);
  }));
