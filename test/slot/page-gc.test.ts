/**
 * Tests page garbage collection: all pages of deleted large keys are removed, and no slot starves the others.
 */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createGeneration } from '../../src/slot/model/value-body.js';
import { encodeRows } from '../../src/slot/state/buffer/layer.js';
import { WriteBuffer } from '../../src/slot/state/buffer/write-buffer.js';
import { PagePool } from '../../src/slot/state/pool/page-pool.js';
import { EMPTY_ENGINE_STATS } from '../../src/storage/engine/engine.js';
import { PAGES, PageGcHarness, range } from './page-gc-harness.js';

test('a slot with much garbage does not starve other slots', async () => {
  const harness = new PageGcHarness();
  await harness.add(1, 20);
  await harness.add(2, 1);
  await harness.add(3, 1);
  await harness.round(8);
  assert.equal(await harness.countRows(2), 0);
  assert.equal(await harness.countRows(3), 0);
  assert.ok((await harness.countRows(1)) > 10 * PAGES);
  for (let round = 0; round < 60; round++) await harness.round(1);
  assert.equal(await harness.countRows(1), 0);
  assert.deepEqual(
    harness.states.map(({ pages }) => pages.mayHaveReclaimRows),
    [false, false, false],
  );
});

test('collects a deleted set of 200,000 members (9,000 pages) in three rounds of five steps', async () => {
  const harness = new PageGcHarness();
  await harness.add(1, 6);
  const rounds = await harness.roundsToEmpty(1, 5);
  // The last step of each generation is only half full.
  assert.ok(rounds <= 3, `${rounds} rounds`);
});

/**
 * Regression test: each collection used one of a round's fifty steps, so garbage accumulated when more than
 * fifty were deleted per round.
 */
test('collects a thousand small collections in one round', async () => {
  const harness = new PageGcHarness();
  for (let stateId = 1; stateId <= 10; stateId++) await harness.add(stateId, 100, 5);
  let steps = 0;
  await harness.round(50, () => steps++);
  for (let stateId = 1; stateId <= 10; stateId++) assert.equal(await harness.countRows(stateId), 0);
  assert.ok(steps <= 20, `${steps} steps`);
});

/**
 * The collector assumes that page numbers are dense after a long run of used numbers. It must still find
 * pages after a gap.
 */
test('collects all pages despite gaps in the page numbers', async () => {
  const harness = new PageGcHarness();
  const numbers = [
    ...range(1, 700),
    900,
    2000,
    ...range(2002, 5100),
    2 ** 31,
    ...range(2 ** 32 - 40, 2 ** 32 - 2),
  ];
  await harness.add(1, 0);
  await harness.putPages(1, 1, numbers);
  await harness.putPages(1, 2, [7]);
  for (let round = 0; round < 5; round++) await harness.round(2);
  assert.equal(await harness.countRows(1), 0);
});

test('mayHaveGarbage is true from the deletion of a generation until its last row is collected', async () => {
  const harness = new PageGcHarness();
  await harness.add(1, 0);
  const { pages } = harness.states[0]!;
  const seen: boolean[] = [];
  const sample = (): number => seen.push(pages.mayHaveGarbage);
  await harness.round(1);
  sample();
  pages.retire(createGeneration(1, 0, 5));
  sample();
  pages.buffer.freeze();
  sample();
  pages.onWritten(pages.buffer.thaw());
  sample();
  await harness.putGeneration(1, 1);
  await harness.round(10, sample);
  sample();
  assert.deepEqual(seen.slice(0, 4), [false, true, true, true]);
  assert.ok(seen.length >= 7, 'the flag was sampled during the round');
  assert.ok(seen.slice(4, -1).every(Boolean));
  assert.equal(seen.at(-1), false);
});

test('one large deletion never slows writers down, but further garbage does while the engine grows', async () => {
  const harness = new PageGcHarness();
  const stats = { ...EMPTY_ENGINE_STATS };
  Object.assign(harness.engine, { stats: () => stats });
  await harness.add(1, 3);
  await harness.round(1);
  assert.equal(harness.gc.debt, 0);
  stats.valueLogBytes = 2 ** 30;
  assert.equal(harness.gc.debt, 1);
  harness.states[0]!.pages.mayHaveReclaimRows = true;
  assert.equal(harness.gc.debt, 2);
  await harness.round(10);
  assert.equal(harness.gc.debt, 0);
});

test('small generations are listed concurrently', async () => {
  const harness = new PageGcHarness();
  await harness.add(1, 100, 20);
  const iterate = harness.engine.iterate.bind(harness.engine);
  let [reading, roundTrips] = [0, 0];
  harness.engine.iterate = (keys) => {
    const rows = iterate(keys);
    if (reading++ === 0) roundTrips++;
    queueMicrotask(() => reading--);
    return rows;
  };
  await harness.round(10);
  assert.ok(roundTrips <= 10, `${roundTrips} round trips`);
  assert.equal(await harness.countRows(1), 0);
});

test('a sweep stops when its state is replaced', async () => {
  const harness = new PageGcHarness();
  await harness.add(1, 3);
  await harness.round(1);
  const rows = await harness.countRows(1);
  Object.assign(harness.states[0]!, { stateId: 2 });
  await harness.round(10);
  assert.equal(await harness.countRows(1), rows);
});

test('a checkpoint deletes the pages of a small generation, and writes a reclaim row for a large one', () => {
  const pages = new PagePool(new WriteBuffer(1));
  pages.retire(createGeneration(1, 0, 5), 3);
  pages.retire(createGeneration(2, 0, 5), 1000);
  const kinds = pages.buffer
    .freeze()
    .tables.flatMap((table) => [...encodeRows(1, table.kind, table)])
    .map(({ kind }) => kind);
  assert.deepEqual(kinds, ['delete', 'delete', 'delete', 'put']);
});
