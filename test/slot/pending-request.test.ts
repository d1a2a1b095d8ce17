/** Tests which sessions a slot keeps ordering state for (`SessionOrders`). */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SessionOrders } from '../../src/slot/requests/pending-request.js';

test('a session has pending work only while it has open reads or unsettled writes', () => {
  const orders = new SessionOrders<string>();
  assert.equal(orders.hasPending('one'), false);
  const order = orders.getOrCreate('one');
  assert.equal(orders.hasPending('one'), false);
  order.pendingReadCount = 1;
  assert.equal(orders.hasPending('one'), true);
  order.pendingReadCount = 0;
  order.writesQueued = 1;
  assert.equal(orders.hasPending('one'), true);
  order.writesSettled = 1;
  assert.equal(orders.hasPending('one'), false);
});

test('idle sessions are dropped, and sessions with pending requests are kept', () => {
  const orders = new SessionOrders<string>();
  const busy = Array.from({ length: 100 }, (_, at) => {
    const order = orders.getOrCreate(`busy-${at}`);
    order.writesQueued = 1;
    return order;
  });
  for (let at = 0; at < 10_000; at++) orders.getOrCreate(`passing-${at}`);
  for (const [at, order] of busy.entries()) assert.equal(orders.getOrCreate(`busy-${at}`), order);
  assert.ok(orders.size <= 300, `${orders.size} are kept`);
});
