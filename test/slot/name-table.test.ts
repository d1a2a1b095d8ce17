/** Model-based test of the buffer pool's hash table against a Map, while it grows and shrinks. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { seededRandom } from '../../src/runtime/random.js';
import { NameTable } from '../../src/slot/state/pool/name-table.js';
import { runs } from '../property-runs.js';

test('the table agrees with a Map, and its hand passes each item once in a revolution', () => {
  for (let seed = 1; seed <= runs(10); seed++) {
    const random = seededRandom(seed);
    const table = new NameTable<{ readonly name: string }>();
    const model = new Map<string, object>();
    const names = 2 ** (seed % 12);
    for (const percentAdded of [90, 50, 2, 70, 0]) {
      for (let step = 0; step < 10 * names; step++) {
        const item = { name: `key:${random.below(names)}` };
        assert.equal(table.get(item.name), model.get(item.name));
        if (random.below(100) < percentAdded) {
          table.set(item);
          model.set(item.name, item);
        } else {
          table.delete(item.name);
          model.delete(item.name);
        }
        assert.equal(table.size, model.size);
      }
      assert.deepEqual(new Set(table.values()), new Set(model.values()));
      assert.deepEqual(new Set(Array.from(model, () => table.advanceHand())), new Set(model.values()));
    }
  }
});
