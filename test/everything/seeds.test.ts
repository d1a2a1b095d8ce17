/** Runs a few seeds of the randomized test of all features, and checks its model against Redis 8. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { startServer } from '../../testkit/redis-server.js';
import { simulateEverything } from '../sim/everything-scenario.js';
import { playOnModel } from './model-only.js';
import { fullPlan, planFor } from './plan.js';
import { replayOnRedis } from './redis-replay.js';

for (const seed of [2, 3, 4, 5])
  test(`replies and contents match the model (npm run sim -- --everything --seed ${seed})`, async () => {
    const { answered } = await simulateEverything(planFor(seed));
    assert.ok(answered > 50, `only ${answered} operations were checked`);
  });

test('a seed determines its run', async () => {
  const first = await simulateEverything(planFor(1));
  assert.equal((await simulateEverything(planFor(1))).traceHash, first.traceHash);
});

test('the model gives the replies of Redis 8', async (context) => {
  const redis = await startServer(context, 'redis-8');
  if (redis === undefined) return;
  assert.ok((await replayOnRedis(redis, playOnModel({ ...fullPlan(1), rounds: 400 }).model)) > 500);
});
