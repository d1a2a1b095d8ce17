/** Tests the order in which voters campaign after their leader's node fails. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { campaignRank } from '../../src/slot/campaign-order.js';

const configuration = {
  voters: [1, 2, 3, 4, 5],
  votersOutgoing: [],
  learners: [9],
  learnersNext: [],
  autoLeave: false,
};

test('each voter computes a distinct campaign rank', () => {
  const ranks = [1, 2, 4, 5].map((memberId) => campaignRank(configuration, { memberId, groupId: 7 }, 3));
  assert.deepEqual(ranks.map(Math.floor).sort(), [0, 1, 2, 3]);
});

function firstCandidate(groupId: number, isAsync: boolean): number | undefined {
  const rankOf = (memberId: number): number => campaignRank(configuration, { memberId, groupId, isAsync }, 3);
  return [1, 2, 4, 5].find((memberId) => Math.floor(rankOf(memberId)) === 0);
}

test('the voter after the leader campaigns first, because it has the newest entries', () => {
  assert.deepEqual(
    [1, 2, 3, 4].map((groupId) => firstCandidate(groupId, false)),
    [4, 4, 4, 4],
  );
});

test('in async groups the first candidate rotates from group to group', () => {
  const firsts = [1, 2, 3, 4].map((groupId) => firstCandidate(groupId, true));
  assert.deepEqual([...new Set(firsts)].sort(), [1, 2, 4, 5]);
});
