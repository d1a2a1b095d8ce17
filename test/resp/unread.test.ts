/** How much clients may leave unread: one alone, and all together. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { UnreadAllowance, UnreadBudget } from '../../src/resp/unread-allowance.js';

const limits = { replyBytesSoft: 1_000, replyBytesMax: 10_000 };

test('what is left for all is shared: who finds nothing waits once more, and gets what another gives back', () => {
  const grants = new UnreadBudget(10_000);
  const [first, second] = [new UnreadAllowance(limits, grants), new UnreadAllowance(limits, grants)];
  while (first.allowedBytes < limits.replyBytesMax) assert.ok(first.grow());
  const { stallTimeoutMs } = second;
  assert.ok(second.grow(), 'nothing is left, but it may wait');
  assert.equal(second.allowedBytes, 1_000);
  assert.ok(second.stallTimeoutMs > stallTimeoutMs);
  first.reset();
  assert.ok(second.grow());
  assert.equal(second.allowedBytes, 4_000);
});

test('who can get no more and has waited in vain is told so', () => {
  const allowance = new UnreadAllowance(limits, new UnreadBudget(0));
  assert.deepEqual([allowance.grow(), allowance.grow()], [true, false]);
  const alone = new UnreadAllowance(limits, new UnreadBudget());
  while (alone.allowedBytes < limits.replyBytesMax) assert.ok(alone.grow());
  assert.equal(alone.grow(), false);
});
