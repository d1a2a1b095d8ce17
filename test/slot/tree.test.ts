/** Compares trees with plain arrays under random operations (see tree-properties.ts). */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { PositionalTree } from '../../src/slot/tree/positional-tree.js';
import { EMPTY_ROOT } from '../../src/slot/tree/tree.js';
import { checkTree } from './tree-check.js';
import {
  orderedProperty,
  positionalProperty,
  smallOrderedProperty,
  smallPositionalProperty,
} from './tree-properties.js';
import { PageStore } from './tree-store.js';

const RUNS = 200;

test('an ordered tree matches a sorted array, cold or warm, for keys and values of any size', async () => {
  await fc.assert(orderedProperty(), { numRuns: RUNS });
});

test('an ordered tree of small entries keeps its pages well filled', async () => {
  await fc.assert(smallOrderedProperty(), { numRuns: RUNS });
});

test('a positional tree matches an array, cold or warm, for values of any size', async () => {
  await fc.assert(positionalProperty(), { numRuns: RUNS });
});

test('a positional tree of small values keeps its pages well filled', async () => {
  await fc.assert(smallPositionalProperty(), { numRuns: RUNS });
});

/** Regression test: an only child stayed underfull after its parent was merged with a sibling. */
test('deleting any range leaves no underfull page', () => {
  const target = 96;
  const full = new PageStore();
  const values = Array.from({ length: 200 }, (_, i) => Buffer.alloc(20, i));
  const { result: root } = full.warm((pages) => {
    const tree = new PositionalTree(pages, EMPTY_ROOT, target);
    tree.pushLast(values);
    return tree.root;
  });
  assert.ok(root.height >= 3);
  for (let from = 0; from < values.length; from++) {
    // Delete about as many entries as one page of the middle level covers.
    for (let to = from + 40; to <= Math.min(from + 75, values.length); to += 3) {
      const store = new PageStore();
      for (const [number, page] of full.pages) store.pages.set(number, page);
      store.nextPage = full.nextPage;
      const { result } = store.warm((pages) => {
        const tree = new PositionalTree(pages, root, target);
        tree.deleteRange(from, to);
        return tree.root;
      });
      const { rows } = checkTree(store, result, { pageBytesTarget: target, width: 1 }, true);
      assert.equal(rows.length, values.length - (to - from), `${from} to ${to}`);
    }
  }
});
