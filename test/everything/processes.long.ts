/** Runs the randomized test of all features on real processes, and replays it on Redis 8. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { findServer } from '../../testkit/redis-server.js';
import { faultRun } from '../cluster/fault-run.js';

const SECONDS = 1800;
const redis = findServer('redis-8');

test('replies and contents match the model and Redis 8 for half an hour', {
  skip: 'program' in redis ? false : redis.reasonMissing,
}, async (context) => {
  const output = await faultRun(context, SECONDS, '--workload', 'everything');
  context.diagnostic(output);
  assert.match(output, /^PASS +redis +[1-9]/m);
});
