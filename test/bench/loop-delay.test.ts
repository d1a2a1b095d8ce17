/**
 * The counts of a loop's lateness are a share of time: as many moments as there were, in time or late.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { recordLoopDelay, STEP_MS } from '../../bench/probes/loop-delay.js';

test('every moment is counted, of a loop that has nothing to do and of one that stands still', async () => {
  const delays = recordLoopDelay();
  const startMs = performance.now();
  await sleep(300);
  for (const standMs = performance.now(); performance.now() - standMs < 100; );
  await sleep(50);
  const momentsMax = (performance.now() - startMs) / STEP_MS;
  const counts = delays.take();
  const moments = Object.values(counts).reduce((sum, count) => sum + count, 0);
  assert.ok(moments > momentsMax / 2, `${moments} of ${momentsMax.toFixed(0)}`);
  assert.ok(moments <= momentsMax + 1, `${moments} of ${momentsMax.toFixed(0)}`);
  const late = Object.entries(counts).filter(([ms]) => Number(ms) >= 50);
  assert.ok(late.length >= 5, 'a stand-still counts for each of its moments');
});
