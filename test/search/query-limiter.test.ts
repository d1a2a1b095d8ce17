/** Tests that queries take turns while they overload a node, and only then. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { pause } from '../../src/runtime/env.js';
import { QueryLimiter } from '../../src/search/query-limiter.js';
import { VirtualClock } from '../pm/virtual-env.js';

test('slow queries lower the limit, and fast ones raise it again', async () => {
  const clock = new VirtualClock();
  const { env } = clock.env(1);
  const limiter = new QueryLimiter(env);
  const runTwenty = async (durationMs: number): Promise<{ peak: number; served: number }> => {
    let [running, peak] = [0, 0];
    const query = async (): Promise<void> => {
      peak = Math.max(peak, ++running);
      await pause(env, durationMs);
      running--;
    };
    const results = Promise.allSettled(Array.from({ length: 20 }, () => limiter.run(query)));
    await clock.pass(15_000);
    return { peak, served: (await results).filter(({ status }) => status === 'fulfilled').length };
  };
  assert.deepEqual(await runTwenty(3000), { peak: 20, served: 20 });
  assert.deepEqual(await runTwenty(3000), { peak: 2, served: 8 });
  assert.equal((await runTwenty(100)).served, 20);
  assert.deepEqual(await runTwenty(100), { peak: 20, served: 20 });
});
