/** Runs the randomized test with every transaction loading its records on demand, as it does for undeclared keys. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Execution } from '../../src/node/txn/execution.js';
import { GrantedSlots, NO_KEYS } from '../../src/node/txn/granted-slots.js';
import type { DeclaredKeys } from '../../src/node/txn/participant.js';
import { simulateEverything } from '../sim/everything-scenario.js';
import { fullPlan } from './plan.js';

const SEEDS = 12;

for (let seed = 1; seed <= SEEDS; seed++)
  test(`seed ${seed}`, async ({ mock }) => {
    const { join } = GrantedSlots.prototype;
    mock.method(
      GrantedSlots.prototype,
      'join',
      function (this: GrantedSlots, wanted: ReadonlyMap<number, DeclaredKeys>, countsKeys?: boolean) {
        return join.call(this, new Map(wanted.keys().map((groupId) => [groupId, NO_KEYS])), countsKeys);
      },
    );
    const loads = mock.method(Execution.prototype, 'loadFor');
    await simulateEverything(fullPlan(seed));
    assert.ok(loads.mock.callCount() > 0);
  });
