/**
 * Checks that the simulator detects every mutant (`mutation-testing.ts`). `npm run sim:bugs` prints the same
 * results as a table.
 */
import assert from 'node:assert/strict';
import { availableParallelism } from 'node:os';
import { test } from 'node:test';
import { formatRow, readMutants, SEEDS_MAX, testAllMutants } from './mutation-testing.js';

test(`every mutant is detected within ${SEEDS_MAX} seeds`, async () => {
  const results = await testAllMutants(readMutants(), availableParallelism(), (result) =>
    console.log(formatRow(result)),
  );
  assert.deepEqual(
    results
      .filter(({ seed }) => seed === undefined)
      .map(({ mutant, message }) => `${mutant.name}: ${message}`),
    [],
  );
});
