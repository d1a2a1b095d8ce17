/** Runs the randomized test with every cross-slot transaction fetching its records in batches, as large ones do. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { RecordMemory } from '../../src/node/txn/record-memory.js';
import { simulateEverything } from '../sim/everything-scenario.js';
import { fullPlan } from './plan.js';

const SEEDS = 12;
const TWO_KEYS = new Map([[0, new Map(['a', 'b'].map((name) => [name, 'shared' as const]))]]);

for (let seed = 1; seed <= SEEDS; seed++)
  test(`seed ${seed}`, async ({ mock }) => {
    const { acquire } = RecordMemory.prototype;
    mock.method(RecordMemory.prototype, 'acquire', function (this: RecordMemory) {
      acquire.call(this, TWO_KEYS);
      return false;
    });
    const charge = mock.method(RecordMemory.prototype, 'charge');
    await simulateEverything(fullPlan(seed));
    assert.ok(charge.mock.callCount() > 0);
  });
