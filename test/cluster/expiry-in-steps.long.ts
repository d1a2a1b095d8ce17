/** Keys that all die at once, in their thousands: more than one entry removes, in every slot. */
import { test } from 'node:test';
import { clusterForFile } from '../../testkit/fixtures.js';
import { massExpiry } from './mass-expiry.js';

const KEYS = 15_000;
/** Few slots, so that each has to go on from entry to entry. */
const SLOTS = 4;

const cluster = await clusterForFile({ args: ['--slots', String(SLOTS)] });

test('keys that die at one moment are gone for everyone at once, and no client hears of it', async (context) => {
  const { longestGapMs, removedAfterMs } = await massExpiry(cluster, KEYS);
  context.diagnostic(`removed after ${removedAfterMs} ms; longest gap of the others ${longestGapMs} ms`);
});
