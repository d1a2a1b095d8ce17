/**
 * Half a year in virtual time: expiry keeps working, and no file and no collection in memory keeps growing.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { runMonths } from './months.js';

test('in half a year of daily work, splits, merges, restarts and clock corrections nothing keeps growing', async () => {
  assert.deepEqual(await runMonths(180), []);
});

test('a collection that gains one element per day is reported', async () => {
  const leak: number[] = [];
  const grown = await runMonths(18, ({ sim }) => {
    leak.push(0);
    Object.assign(sim.machines[0]!.node!, { leak });
  });
  assert.deepEqual(
    grown.find(({ name }) => name === 'Node.leak'),
    { name: 'Node.leak', sizes: [6, 12, 18] },
  );
});
