/** Sessions at one slot: which are remembered, and what is forgotten (slot/requests/pending-request.ts). */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SessionOrders } from '../../src/slot/requests/pending-request.js';

test('a session with nothing under way is as good as unknown', () => {
  const lanes = new SessionOrders<string>();
  assert.equal(lanes.hasPending('one'), false);
  const lane = lanes.getOrCreate('one');
  assert.equal(lanes.hasPending('one'), false);
  lane.pendingReadCount = 1;
  assert.equal(lanes.hasPending('one'), true);
  lane.pendingReadCount = 0;
  lane.writesQueued = 1;
  assert.equal(lanes.hasPending('one'), true);
  lane.writesSettled = 1;
  assert.equal(lanes.hasPending('one'), false);
});

test('sessions that come and go do not pile up, and none that is at work is forgotten', () => {
  const lanes = new SessionOrders<string>();
  const busy = Array.from({ length: 100 }, (_, at) => {
    const lane = lanes.getOrCreate(`busy-${at}`);
    lane.writesQueued = 1;
    return lane;
  });
  for (let at = 0; at < 10_000; at++) lanes.getOrCreate(`passing-${at}`);
  for (const [at, lane] of busy.entries()) assert.equal(lanes.getOrCreate(`busy-${at}`), lane);
  assert.ok(lanes.size <= 300, `${lanes.size} are kept`);
});
