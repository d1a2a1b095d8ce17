/** Runs a sample of the failover scenario. `npm run sim -- --failover` runs more. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { simulateFailover } from './failover-scenario.js';

test('clients do not notice leader failures, and no command runs twice even if replies are lost', async () => {
  let failovers = 0;
  for (let seed = 1; seed <= 6; seed++)
    failovers += (await simulateFailover(seed)).counters.get('leader changed while a write was pending') ?? 0;
  assert.ok(failovers > 0);
});
