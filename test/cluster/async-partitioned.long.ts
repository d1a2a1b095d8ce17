/**
 * The short form of async.long.ts. Leaders of an async table lose their unreplicated writes, and count them
 * when they return.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { faultRun } from './fault-run.js';

test('writes lost by partitioned and killed async leaders form a suffix and are counted', async (context) => {
  const args = ['--nemesis', 'sever', '--strikes', '3', '--seed', '1', '--workload', 'async'];
  const output = await faultRun(context, 30, ...args);
  assert.match(output, / [1-9]\d* of them lost, all suffixes/, output);
});
