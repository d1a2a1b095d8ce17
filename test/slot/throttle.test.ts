/** Tests the rate limiter that concurrent senders share. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Throttle } from '../../src/slot/snapshot/throttle.js';

test('each reservation waits for the earlier ones, and idle time does not accumulate', () => {
  let nowMs = 0;
  const throttle = new Throttle({ monotonicMs: () => nowMs }, { bytesPerSecond: 1000 });
  assert.deepEqual([throttle.reserve(500), throttle.reserve(250), throttle.reserve(1)], [0, 500, 750]);
  nowMs = 600;
  assert.equal(throttle.reserve(100), 151);
  nowMs = 10_000;
  assert.deepEqual([throttle.reserve(100), throttle.reserve(100)], [0, 100]);
});
