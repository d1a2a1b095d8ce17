/** Many clients at once cost as much as they are, and no more. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CROWD_SCENARIOS } from './crowd-stories.js';
import { CLUSTER, tooSteep } from './growth.js';

const PARTS = Number(process.env.TALUS_GROWTH_PARTS ?? 50);

test('clients, channels, waiting clients, watched keys and copies', async () => {
  assert.deepEqual(await tooSteep(CLUSTER, PARTS, CROWD_SCENARIOS), []);
});
