/**
 * Kills the leaders of an async table twenty times under load. The lost writes must be a suffix of each
 * leader's acknowledged writes, a returning leader must count them, and all replicas must end up equal. A
 * kill alone rarely loses anything, so a second run first partitions each leader from its followers.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { faultRun } from './fault-run.js';

const TWENTY_FAULTS = ['--strikes', '20', '--seed', '1', '--workload', 'async'];

test('an async table survives twenty leader kills', (context) =>
  faultRun(context, 160, '--nemesis', 'kill', ...TWENTY_FAULTS).then(() => {}));

test('an async table loses only suffixes when twenty partitioned leaders are killed', async (context) => {
  const output = await faultRun(context, 160, '--nemesis', 'sever', ...TWENTY_FAULTS);
  assert.match(output, / [1-9]\d* of them lost, all suffixes/, output);
});
