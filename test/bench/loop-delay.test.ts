/** Tests that event loop lag is sampled uniformly over time, whether the loop is idle or stalled. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { recordLoopDelay, STEP_MS } from '../../bench/probes/loop-delay.js';

test('every interval is sampled, both while the loop is idle and while it is stalled', async () => {
  const delays = recordLoopDelay();
  const startMs = performance.now();
  await sleep(300);
  for (const stallStartMs = performance.now(); performance.now() - stallStartMs < 100;);
  await sleep(50);
  const samplesMax = (performance.now() - startMs) / STEP_MS;
  const counts = delays.take();
  const samples = Object.values(counts).reduce((sum, count) => sum + count, 0);
  assert.ok(samples > samplesMax / 2, `${samples} of ${samplesMax.toFixed(0)}`);
  assert.ok(samples <= samplesMax + 1, `${samples} of ${samplesMax.toFixed(0)}`);
  const late = Object.entries(counts).filter(([ms]) => Number(ms) >= 50);
  assert.ok(late.length >= 5, 'a stall counts once for each interval that it covers');
});
