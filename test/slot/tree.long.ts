/** Runs each property of tree.test.ts 10,000 times. */
import { test } from 'node:test';
import * as fc from 'fast-check';
import {
  orderedProperty,
  positionalProperty,
  smallOrderedProperty,
  smallPositionalProperty,
} from './tree-properties.js';

const RUNS = 10_000;

for (const [name, property] of [
  ['ordered', orderedProperty],
  ['ordered, small entries', smallOrderedProperty],
  ['positional', positionalProperty],
  ['positional, small values', smallPositionalProperty],
] as const) {
  test(`tree properties hold for ${RUNS} random operation sequences: ${name}`, async () => {
    await fc.assert(property(), { numRuns: RUNS });
  });
}
