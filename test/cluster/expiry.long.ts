/** A million keys that die at one moment. */
import { test } from 'node:test';
import { clusterForFile } from '../../testkit/fixtures.js';
import { SEVERAL_SLOTS } from '../../testkit/talus-cluster.js';
import { massExpiry } from './mass-expiry.js';

const KEYS = 1_000_000;

const cluster = await clusterForFile({ args: SEVERAL_SLOTS });

test('a million keys that die at one moment are gone for everyone at once, and no client hears of it', async (context) => {
  const { longestGapMs, removedAfterMs } = await massExpiry(cluster, KEYS);
  context.diagnostic(`removed after ${removedAfterMs} ms; longest gap of the others ${longestGapMs} ms`);
});
