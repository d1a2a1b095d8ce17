/** Thousands of keys expire at the same time. Every slot has more of them than one log entry can remove. */
import { test } from 'node:test';
import { clusterForFile } from '../../testkit/fixtures.js';
import { massExpiry } from './mass-expiry.js';

const KEYS = 15_000;
/** Few slots, so that each needs several log entries to remove its keys. */
const SLOTS = 4;

const cluster = await clusterForFile({ args: ['--slots', String(SLOTS)] });

test('keys with the same expiry time disappear at once for all clients, without client errors', async (context) => {
  const { longestGapMs, removedAfterMs } = await massExpiry(context, cluster, KEYS);
  context.diagnostic(`removed after ${removedAfterMs} ms; longest stall of other clients ${longestGapMs} ms`);
});
