/**
 * Tests that a handler can hit a page fault at any access and be retried. The reply and the state must equal
 * those without a fault.
 *
 * Every command that runs on a slot needs an entry in scenarios.ts, or this test fails.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { commandTable, isLocal } from '../../src/commands/core/command-table.js';
import { FakeSlot } from './fake-slot.js';
import { execute, run, show, splitArgs } from './harness.js';
import { NOW_MS, PREPARATION, PREPARED_MS_AGO, SCENARIOS } from './scenarios.js';

function prepared(): FakeSlot {
  const slot = new FakeSlot(NOW_MS - PREPARED_MS_AGO);
  for (const line of PREPARATION) assert.doesNotMatch(run(slot, line), /^-/, line);
  slot.nowMs = NOW_MS;
  return slot;
}

test('every slot command has scenarios', () => {
  const specs = commandTable.flatMap((spec) => [spec, ...(spec.subcommands ?? [])]);
  const names = specs.filter((spec) => !isLocal(spec)).map((spec) => spec.name);
  assert.deepEqual(names.sort(), Object.keys(SCENARIOS).sort());
});

for (const [name, lines] of Object.entries(SCENARIOS)) {
  test(`${name}: a page fault at any access does not change the result`, () => {
    for (const line of lines) {
      const baseline = prepared();
      const reply = show(execute(baseline, splitArgs(line)));
      assert.notEqual(reply, '-ERR internal error', line);
      for (let faultAt = 0, faults = 1; faults > 0; faultAt++) {
        const slot = prepared();
        assert.equal(show(execute(slot, splitArgs(line), faultAt)), reply, `${line}, fault at ${faultAt}`);
        assert.deepEqual(slot.contents(), baseline.contents(), `${line}, fault at ${faultAt}`);
        faults = slot.faults;
      }
    }
  });
}
