/** Tests how the leader counts replica acknowledgments for WAIT. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { PeerProgress } from '../../src/raft/progress.js';
import { type AckReply, type AckSource, AckWaiters } from '../../src/slot/requests/wait-acks.js';

/**
 * Returns a leader in term 7 with nine entries. Its entry 9 is from term 7 and replaced the entry that term 6
 * wrote there.
 */
function ackSource(...matches: number[]): AckSource {
  return {
    status: { term: 7, commitIndex: 8, configuration: { voters: [1, 2, 3], votersOutgoing: [] } },
    lastIndex: 9,
    peers: matches.map((match, at) => ({ id: at + 2, match }) as PeerProgress),
    containsEntry: (index, term) => index === 9 && term === 7,
  };
}

function addWaiter(acks: AckWaiters, term: number, needed: number): AckReply[] {
  const replies: AckReply[] = [];
  acks.add({ index: 9, term, needed, deadlineMs: 100, reply: (reply) => void replies.push(reply) });
  return replies;
}

test('replies as soon as enough replicas have the entry, or with a lower count at the deadline', () => {
  const acks = new AckWaiters(ackSource(9, 8), true, 10);
  const [one, two] = [addWaiter(acks, 7, 1), addWaiter(acks, 7, 2)];
  acks.replyToSatisfied();
  assert.deepEqual(one, [{ kind: 'acks', count: 1, lost: false }]);
  acks.expire(99);
  assert.deepEqual(two, []);
  acks.expire(100);
  assert.deepEqual(two, [{ kind: 'acks', count: 1, lost: false }]);
});

// Regression test: a query that timed out before the leader had checked its log was counted by index alone.
test('counts no replicas for a lost write, even if the query times out before the log is checked', () => {
  const acks = new AckWaiters(ackSource(9, 9), true, 10);
  const late = addWaiter(acks, 6, 1);
  acks.expire(100);
  assert.deepEqual(late, [{ kind: 'acks', count: 0, lost: true }]);
  const early = addWaiter(acks, 6, 1);
  acks.replyToSatisfied();
  assert.deepEqual(early, [{ kind: 'acks', count: 0, lost: true }]);
});

// Regression test: a deposed leader checked its own log and reported a write as lost that its successor had
// just acknowledged.
test('a deposed leader rejects a query about a newer term', () => {
  const acks = new AckWaiters(ackSource(9, 9), true, 10);
  assert.deepEqual(addWaiter(acks, 8, 1), [{ kind: 'rejected' }]);
});

test('rejects a query when the limit on waiters is reached', () => {
  const acks = new AckWaiters(ackSource(9), true, 0);
  assert.deepEqual(addWaiter(acks, 7, 1), [{ kind: 'rejected' }]);
});

test('during a move, only the copies that count toward a quorum are reported', () => {
  const count = (voters: number[], votersOutgoing: number[], ...matches: number[]) => {
    const source = ackSource(...matches);
    const status = { ...source.status, configuration: { voters, votersOutgoing } };
    const acks = new AckWaiters({ ...source, status }, true, 10);
    const replies = addWaiter(acks, 7, 0);
    acks.replyToSatisfied();
    return replies[0]?.kind === 'acks' && replies[0].count;
  };
  assert.equal(count([1, 2, 3], [], 8, 8, 9), 0, 'a learner');
  assert.equal(count([1, 2, 4], [1, 2, 3], 8, 9, 8), 0, 'a voter that is leaving');
  assert.equal(count([2, 3, 4], [1, 2, 3], 9, 8, 8), 0, 'a leader that is leaving');
  assert.equal(count([1, 2, 4], [1, 2, 3], 9, 9, 9), 2);
});
