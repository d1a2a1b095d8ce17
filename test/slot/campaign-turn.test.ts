/** Voters of a group whose leader's node is gone take turns. */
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

test('each voter has a turn of its own, whoever reckons', () => {
  const turns = [1, 2, 4, 5].map((memberId) => campaignRank(configuration, { memberId, groupId: 7 }, 3));
  assert.deepEqual(turns.map(Math.floor).sort(), [0, 1, 2, 3]);
});

function firstOf(groupId: number, isAsync: boolean): number | undefined {
  const turnOf = (memberId: number): number => campaignRank(configuration, { memberId, groupId, isAsync }, 3);
  return [1, 2, 4, 5].find((memberId) => Math.floor(turnOf(memberId)) === 0);
}

test('the one behind the leader comes first: it has the newest entries', () => {
  assert.deepEqual(
    [1, 2, 3, 4].map((groupId) => firstOf(groupId, false)),
    [4, 4, 4, 4],
  );
});

test('in async groups the first turn goes around from group to group', () => {
  const firsts = [1, 2, 3, 4].map((groupId) => firstOf(groupId, true));
  assert.deepEqual([...new Set(firsts)].sort(), [1, 2, 4, 5]);
});
