/** A million keys expire at the same time. */
import { test } from 'node:test';
import { clusterForFile } from '../../testkit/fixtures.js';
import { SEVERAL_SLOTS } from '../../testkit/talus-cluster.js';
import { massExpiry } from './mass-expiry.js';

const KEYS = 1_000_000;

const cluster = await clusterForFile({ args: SEVERAL_SLOTS });

test('a million keys with the same expiry time disappear at once for all clients, without client errors', async (context) => {
  const { longestGapMs, removedAfterMs } = await massExpiry(context, cluster, KEYS);
  context.diagnostic(`removed after ${removedAfterMs} ms; longest stall of other clients ${longestGapMs} ms`);
});
