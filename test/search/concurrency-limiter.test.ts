/** Tests that queries take turns, and that fewer run at once while they run out of memory. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { pause } from '../../src/runtime/env.js';
import { OUT_OF_MEMORY_PREFIX } from '../../src/runtime/memory/account.js';
import { ConcurrencyLimiter } from '../../src/search/concurrency-limiter.js';
import { VirtualClock } from '../pm/virtual-env.js';

test('queries wait for their turn, and a lack of memory lowers the limit for a while', async () => {
  const clock = new VirtualClock();
  const { env } = clock.env(1);
  const limiter = new ConcurrencyLimiter(env, 8);
  const runTwenty = async (error?: Error, waitMsMax?: number): Promise<{ peak: number; served: number }> => {
    let [running, peak] = [0, 0];
    const query = async (): Promise<void> => {
      peak = Math.max(peak, ++running);
      await pause(env, 6000);
      running--;
      if (error) throw error;
    };
    const results = Promise.allSettled(Array.from({ length: 20 }, () => limiter.run(query, waitMsMax)));
    await clock.pass(70_000);
    return { peak, served: (await results).filter(({ status }) => status === 'fulfilled').length };
  };
  assert.deepEqual(await runTwenty(), { peak: 8, served: 20 });
  assert.deepEqual(await runTwenty(undefined, 7000), { peak: 8, served: 16 });
  assert.deepEqual(await runTwenty(new Error(OUT_OF_MEMORY_PREFIX)), { peak: 8, served: 0 });
  assert.deepEqual(await runTwenty(new Error(OUT_OF_MEMORY_PREFIX)), { peak: 2, served: 0 });
  assert.deepEqual(await runTwenty(), { peak: 8, served: 20 });
});
