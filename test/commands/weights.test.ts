/** The weight of a write limits how much work goes into one log entry, so no argument may distort it. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { commandTable, isWrite } from '../../src/commands/core/command-table.js';
import { toArgs } from '../../src/util/bytes.js';

test('a number that is out of range makes no command weigh less than nothing, or more than its work', () => {
  for (const { name, weight } of commandTable.filter(isWrite))
    for (const number of ['-1000000000', '1000000000000', '1e300', 'Infinity', '-Infinity', 'x']) {
      const found = weight?.(toArgs(name, 'key', number, number)) ?? 0;
      assert.ok(found >= 0 && found < 1000, `${name} with ${number} weighs ${found}`);
    }
});
