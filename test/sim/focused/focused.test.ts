/** Runs a sample of the focused scenarios. `focused.long.ts` runs all of them. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { readMutants } from '../mutation-testing.js';
import { MUTANTS_BY_SCENARIO } from './mutants.js';
import { FOCUSED_MINIMUMS, FOCUSED_SCENARIOS, simulateFocused } from './scenarios.js';

for (const name of ['txn-failover', 'late-part', 'late-resolution', 'quick-restart', 'remote-keys']) {
  test(`the focused scenario ${name} satisfies all invariants`, async () => {
    const { answered, faults } = await simulateFocused(1, name);
    assert.ok(answered >= FOCUSED_MINIMUMS.replies);
    assert.ok(faults.length > 0);
  });
}

test('a focused scenario is deterministic', async () => {
  const { traceHash } = await simulateFocused(1, 'stale-leader');
  assert.equal((await simulateFocused(1, 'stale-leader')).traceHash, traceHash);
});

test('every focused scenario is assigned mutants that exist', () => {
  assert.deepEqual(Object.keys(MUTANTS_BY_SCENARIO), [...FOCUSED_SCENARIOS.keys()]);
  const existing = new Set(readMutants().map(({ name }) => name));
  const assigned = Object.values(MUTANTS_BY_SCENARIO).flat();
  assert.deepEqual(
    assigned.filter((name) => !existing.has(name)),
    [],
  );
});
