/** Checks that the cost of serving many clients is not quadratic in their number. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CLUSTER, findQuadraticGrowth } from './complexity.js';
import { MANY_CLIENTS_SCENARIOS } from './many-clients-scenarios.js';

const SIZE = Number(process.env.TALUS_GROWTH_PARTS ?? 50);

test('connections, subscriptions, blocked clients, WATCH and client tracking are not quadratic', async () => {
  assert.deepEqual(await findQuadraticGrowth(CLUSTER, SIZE, MANY_CLIENTS_SCENARIOS), []);
});
