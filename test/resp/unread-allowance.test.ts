/** Tests the limits on unread reply bytes, per client and for all clients together. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { UnreadAllowance } from '../../src/resp/unread-allowance.js';
import { MemoryAccount } from '../../src/runtime/memory/account.js';

const limits = { replyBytesSoft: 1_000, replyBytesMax: 10_000 };

test('a client that finds the shared budget exhausted waits once more, and gets what another releases', () => {
  const budget = new MemoryAccount('replies', undefined, 10_000);
  const [first, second] = [new UnreadAllowance(limits, budget), new UnreadAllowance(limits, budget)];
  while (first.allowedBytes < limits.replyBytesMax) assert.ok(first.grow());
  const { stallTimeoutMs } = second;
  assert.ok(second.grow(), 'the budget is exhausted, but the client may wait');
  assert.equal(second.allowedBytes, 1_000);
  assert.ok(second.stallTimeoutMs > stallTimeoutMs);
  first.reset();
  assert.ok(second.grow());
  assert.equal(second.allowedBytes, 4_000);
});

test('grow fails after a fruitless wait, or at the per-client limit', () => {
  const allowance = new UnreadAllowance(limits, new MemoryAccount('replies', undefined, 0));
  assert.deepEqual([allowance.grow(), allowance.grow()], [true, false]);
  const unlimited = new UnreadAllowance(limits, new MemoryAccount('replies'));
  while (unlimited.allowedBytes < limits.replyBytesMax) assert.ok(unlimited.grow());
  assert.equal(unlimited.grow(), false);
});
