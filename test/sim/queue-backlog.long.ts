/** Replays a seed whose queues take more than 30 seconds to empty, although every pop succeeds. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { simulate } from './simulate.js';

test('a long backlog of queue values is delivered on a slow disk', async () => {
  const { counters } = await simulate(31_542_648, { by: 'range', faults: [] });
  assert.ok(counters.get('queue values delivered')! > 1000);
});
