/** Checks that `ChurnMap` behaves like a `Map`, no matter how often it replaces its backing map. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { seededRandom } from '../src/runtime/random.js';
import { ChurnMap } from '../src/util/churn-map.js';

test('after random insertions and deletions, a ChurnMap has the same entries in the same order as a Map', () => {
  for (let seed = 1; seed <= 50; seed++) {
    const random = seededRandom(seed);
    const typicalSize = 1 << random.below(9);
    const model = new Map<number, number>();
    const churning = new ChurnMap<number, number>();
    for (let step = 0; step < 3000; step++) {
      const key = random.below(2 * typicalSize);
      if (random.below(2) === 0) {
        model.set(key, step);
        churning.set(key, step);
      } else {
        assert.equal(churning.delete(key), model.delete(key));
      }
      assert.equal(churning.size, model.size);
      assert.equal(churning.get(key), model.get(key));
      assert.equal(churning.has(key), model.has(key));
    }
    assert.deepEqual([...churning], [...model]);
  }
});
