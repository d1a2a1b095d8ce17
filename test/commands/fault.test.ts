/**
 * A handler may meet a page fault at any access and run again: reply and state must be those of a run without faults.
 *
 * Every row that touches a slot has scenarios (scenarios.ts); a new row without one fails the test.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { commandTable, isLocal } from '../../src/commands/core/command-table.js';
import { FakeSlot } from './fake-slot.js';
import { execute, run, show, words } from './harness.js';
import { NOW_MS, PREPARATION, PREPARED_MS_AGO, SCENARIOS } from './scenarios.js';

function prepared(): FakeSlot {
  const slot = new FakeSlot(NOW_MS - PREPARED_MS_AGO);
  for (const line of PREPARATION) assert.doesNotMatch(run(slot, line), /^-/, line);
  slot.nowMs = NOW_MS;
  return slot;
}

test('every command of a slot has scenarios', () => {
  const rows = commandTable.flatMap((row) => [row, ...(row.subcommands ?? [])]);
  const names = rows.filter((row) => !isLocal(row)).map((row) => row.name);
  assert.deepEqual(names.sort(), Object.keys(SCENARIOS).sort());
});

for (const [name, lines] of Object.entries(SCENARIOS)) {
  test(`${name}: a fault at any access changes nothing`, () => {
    for (const line of lines) {
      const smooth = prepared();
      const reply = show(execute(smooth, words(line)));
      assert.notEqual(reply, '-ERR internal error', line);
      for (let faultAt = 0, faults = 1; faults > 0; faultAt++) {
        const slot = prepared();
        assert.equal(show(execute(slot, words(line), faultAt)), reply, `${line}, fault at ${faultAt}`);
        assert.deepEqual(slot.contents(), smooth.contents(), `${line}, fault at ${faultAt}`);
        faults = slot.faults;
      }
    }
  });
}
