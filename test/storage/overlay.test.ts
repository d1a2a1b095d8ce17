/** Compares `overlay` with a map. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { overlay } from '../../src/storage/engine/rows.js';
import { runs } from '../property-runs.js';

const keys = (maxLength: number) => fc.uniqueArray(fc.nat(255), { maxLength, size: 'max' });

test('few or many changes replace, add and delete rows, in both directions', async () => {
  const property = fc.property(
    keys(200),
    fc.oneof(keys(5), keys(200)),
    fc.boolean(),
    (stored, changed, isBackwards) => {
      const inOrder = (entries: Iterable<readonly [number, string | undefined]>) =>
        [...entries]
          .sort(([a], [b]) => (isBackwards ? b - a : a - b))
          .map(([key, item]) => [Buffer.of(key), item] as const);
      const rows = stored.map((key) => [key, 'old'] as const);
      const changes = changed.map((key, at) => [key, at % 2 === 0 ? 'new' : undefined] as const);
      const expected = inOrder(new Map<number, string | undefined>([...rows, ...changes])).filter(
        ([, item]) => item !== undefined,
      );
      assert.deepEqual(overlay(inOrder(rows), inOrder(changes), isBackwards), expected);
    },
  );
  await fc.assert(property, { numRuns: runs(200) });
});
