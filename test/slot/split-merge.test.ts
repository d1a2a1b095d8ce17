/** Tests when a slot asks its node to hand over rows for a split or merge. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type SplitMergeSlot, SplitMergeState } from '../../src/slot/split-merge.js';

test('each handover is requested once, even if a snapshot has skipped the previous one', () => {
  const state = { stateId: 1, ownership: { needsHandover: true } };
  const requested: number[] = [];
  const slot = { state, applier: { hasUncommitted: false }, report: () => requested.push(state.stateId) };
  const splitMerge = new SplitMergeState(slot as unknown as SplitMergeSlot<string>);
  for (const stateId of [1, 1, 2, 2]) {
    state.stateId = stateId;
    splitMerge.afterApply();
  }
  assert.deepEqual(requested, [1, 2]);
});
