/** What large keys that are gone left behind: all of it goes, and no slot's leftovers keep another's waiting. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createGeneration } from '../../src/slot/model/value-body.js';
import { Leftovers, PAGES, range } from './reclaim-stage.js';

test('a slot with much to reclaim does not keep the others waiting', async () => {
  const leftovers = new Leftovers();
  await leftovers.add(1, 20);
  await leftovers.add(2, 1);
  await leftovers.add(3, 1);
  for (let round = 0; round < 8; round++) await leftovers.round(1);
  assert.equal(await leftovers.rowsOf(2), 0);
  assert.equal(await leftovers.rowsOf(3), 0);
  assert.ok((await leftovers.rowsOf(1)) > 10 * PAGES);
  for (let round = 0; round < 60; round++) await leftovers.round(1);
  assert.equal(await leftovers.rowsOf(1), 0);
  assert.deepEqual(
    leftovers.states.map(({ pages }) => pages.mayHaveReclaimRows),
    [false, false, false],
  );
});

test('what is left of a set of 200,000 members, 9,000 pages, takes three rounds of five steps', async () => {
  const leftovers = new Leftovers();
  await leftovers.add(1, 6);
  const rounds = await leftovers.roundsToEmpty(1, 5);
  // Each generation ends with half a step.
  assert.ok(rounds <= 3, `${rounds} rounds`);
});

/** They took a step each, of which a round has fifty: where more were deleted than that, garbage piled up for as long. */
test('a thousand small collections go in one round', async () => {
  const leftovers = new Leftovers();
  for (let stateId = 1; stateId <= 10; stateId++) await leftovers.add(stateId, 100, 5);
  let steps = 0;
  await leftovers.round(50, () => steps++);
  for (let stateId = 1; stateId <= 10; stateId++) assert.equal(await leftovers.rowsOf(stateId), 0);
  assert.ok(steps <= 20, `${steps} steps`);
});

/** Numbers are taken for used where many before them were: what comes behind a gap must be found all the same. */
test('pages go whatever numbers lie between them', async () => {
  const leftovers = new Leftovers();
  const numbers = [
    ...range(1, 700),
    900,
    2000,
    ...range(2002, 5100),
    2 ** 31,
    ...range(2 ** 32 - 40, 2 ** 32 - 2),
  ];
  await leftovers.add(1, 0);
  await leftovers.putPages(1, 1, numbers);
  await leftovers.putPages(1, 2, [7]);
  for (let round = 0; round < 5; round++) await leftovers.round(2);
  assert.equal(await leftovers.rowsOf(1), 0);
});

test('what is left to remove shows from the end of a generation to the last of its rows', async () => {
  const leftovers = new Leftovers();
  await leftovers.add(1, 0);
  const { pages } = leftovers.states[0]!;
  const seen: boolean[] = [];
  const look = (): number => seen.push(pages.mayHaveGarbage);
  await leftovers.round(1);
  look();
  pages.retire(createGeneration(1, 0, 5));
  look();
  pages.freeze();
  look();
  pages.thaw();
  look();
  await leftovers.putGeneration(1, 1);
  await leftovers.round(10, look);
  look();
  assert.deepEqual(seen.slice(0, 4), [false, true, true, true]);
  assert.ok(seen.length >= 7, 'it was looked at during the round');
  assert.ok(seen.slice(4, -1).every(Boolean));
  assert.equal(seen.at(-1), false);
});
