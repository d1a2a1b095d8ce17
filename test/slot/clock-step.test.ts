/** Tests what a leader may propose while it is setting slot time back. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { PoolHarness } from './pool-harness.js';

test('no internal command is proposed until a backward step of slot time has been applied', async () => {
  const harness = await PoolHarness.create();
  await harness.group.clock.pass(5000);
  await harness.insert(['key']);
  const { slot } = harness.member;
  const { proposals } = slot.serving;
  const digest = { kind: 'digest', from: { row: Buffer.alloc(0), page: 0 }, bytes: 1 } as const;
  const stepIndex = proposals.proposeClockEntry(slot.clock.lastStampMs - 3000);
  assert.equal(proposals.proposeInternal(digest), false);
  assert.equal(slot.status.lastIndex, stepIndex);
  slot.wake();
  await harness.group.settle();
  assert.equal(slot.applier.index, stepIndex);
  assert.equal(proposals.proposeInternal(digest), true);
});
