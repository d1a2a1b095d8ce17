/**
 * Tests the measurement of a follower's lag, which is the age of the oldest entry that the follower lacks.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LogHistory } from '../../src/node/peers/log-history.js';

test('a follower that stays 30 seconds behind a busy log is never reported as caught up', () => {
  const history = new LogHistory();
  for (let second = 1; second <= 1000; second++) {
    const match = Math.max(0, second - 30) * 100;
    history.record(second * 100, match, second * 1000);
    if (second > 30) assert.equal(history.lagMs(match, second * 1000), 29_000);
  }
});

test('a follower that is down for a day neither fills memory nor hides the lag of another', () => {
  const history = new LogHistory();
  const day = 86_400;
  for (let second = 1; second <= day; second++) history.record(second, 0, second * 1000);
  assert.ok(JSON.stringify(history).length < 4096);
  assert.equal(history.lagMs(0, day * 1000), (day - 1) * 1000);
  assert.ok(history.lagMs(day - 20, day * 1000) >= 15_000);
  assert.equal(history.lagMs(day, day * 1000), 0);
  history.record(day, day, day * 1000);
  assert.ok(history.isEmpty);
});
