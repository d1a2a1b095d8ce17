/**
 * Tests of elections: votes and their persistence, pre-votes, timers, stepping down, leadership transfer and
 * leader stickiness. README.md maps the scenarios to tests.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Raft } from '../../src/raft/raft.js';
import { append, createRaft, entry, vote } from './core.js';
import { Network, testSettings } from './network.js';

test('a vote is sent only after the term and vote are saved in one record', () => {
  const raft = createRaft();
  raft.step(vote(2, 5, [0, 0]), 0);
  const ready = raft.ready()!;
  assert.deepEqual(ready.hardState, { term: 5, votedFor: 2, commit: 0 });
  assert(ready.mustSync);
  assert.equal(ready.messages.length, 0);
  assert.deepEqual(
    ready.messagesAfterSave.map(({ kind }) => kind),
    ['voteReply'],
  );
});

test('a repeated vote waits for its own save, because the first may not be durable yet', () => {
  const raft = createRaft();
  raft.step(vote(2, 5, [0, 0]), 0);
  raft.ready();
  raft.step(vote(2, 5, [0, 0]), 0);
  const ready = raft.ready()!;
  assert.deepEqual(ready.hardState, { term: 5, votedFor: 2, commit: 0 });
  assert(ready.mustSync);
  assert.equal(ready.messagesAfterSave.length, 1);
});

test('a candidate saves its term and vote before it requests votes', () => {
  const raft = createRaft();
  raft.step({ kind: 'timeoutNow', from: 2, to: 1, term: 0 }, 0);
  const ready = raft.ready()!;
  assert.deepEqual(ready.hardState, { term: 1, votedFor: 1, commit: 0 });
  assert.equal(ready.messages.length, 0);
  assert.deepEqual(
    ready.messagesAfterSave.map(({ kind }) => kind),
    ['vote', 'vote'],
  );
});

test('a member votes for one candidate per term, even after a restart', () => {
  const network = new Network(3);
  network.raft(1).step(vote(2, 5, [0, 0]), 0);
  network.settle([1]);
  network.restart(1);
  network.nowMs = 5000;
  network.raft(1).step(vote(3, 5, [9, 4]), network.nowMs);
  const reply = network.raft(1).ready()!.messagesAfterSave[0]!;
  assert(reply.kind === 'voteReply' && !reply.granted);
});

test('logs are compared by last term first, then by length', () => {
  const cases = [
    { last: [1, 3], granted: true },
    { last: [2, 2], granted: true },
    { last: [1, 2], granted: false },
    { last: [9, 1], granted: false },
  ] as const;
  for (const { last, granted } of cases) {
    const raft = createRaft({}, [entry(1, 1), entry(2, 2)]);
    raft.step(vote(2, 7, last), 0);
    const reply = raft.ready()!.messagesAfterSave[0]!;
    assert(reply.kind === 'voteReply');
    assert.equal(reply.granted, granted, String(last));
  }
});

test('candidates and leaders step down for a newer leader or term, and stale senders learn the current term', () => {
  const candidate = createRaft();
  candidate.step({ kind: 'timeoutNow', from: 2, to: 1, term: 0 }, 0);
  candidate.step(append([], [0, 0], 0, 1), 0);
  assert.equal(candidate.status.role, 'follower');
  assert.equal(candidate.status.leader, 2);

  const network = new Network(3);
  network.elect(1);
  const reply = {
    kind: 'heartbeatReply',
    from: 2,
    to: 1,
    term: 9,
    readRound: 0,
    sentAtMs: 0,
    quiesced: false,
  } as const;
  network.raft(1).step(reply, network.nowMs);
  assert.equal(network.raft(1).status.role, 'follower');
  assert.equal(network.raft(1).ready()!.hardState!.term, 9);

  const follower = createRaft({ hardState: { term: 5, votedFor: 0, commit: 0 } });
  follower.step(append([], [0, 0], 0, 3), 0);
  follower.step({ kind: 'preVote', from: 3, to: 1, term: 4, lastIndex: 0, lastTerm: 0, transfer: false }, 0);
  const { messages } = follower.ready()!;
  assert.deepEqual(
    messages.map(({ kind, term }) => [kind, term]),
    [
      ['appendReply', 5],
      ['preVoteReply', 5],
    ],
  );
});

test('granting a vote resets the election timer, but a higher term alone does not', () => {
  const raft = createRaft({}, [entry(1, 1), entry(2, 2)]);
  const dueMs = raft.nextTickMs;
  raft.step(vote(2, 9, [0, 0]), 500);
  assert.equal(raft.status.term, 9);
  assert.equal(raft.nextTickMs, dueMs);
  raft.step(vote(3, 9, [2, 2]), 500);
  assert(raft.nextTickMs >= 1500);
});

test('each election round waits for a new random time of one to two timeouts', () => {
  const raft = createRaft();
  const spans = new Set<number>();
  let nowMs = 0;
  for (let round = 0; round < 20; round++) {
    const span = raft.nextTickMs - nowMs;
    assert(span >= 1000 && span < 2000);
    spans.add(span);
    nowMs = raft.nextTickMs;
    raft.tick(nowMs);
  }
  assert(spans.size > 15);
});

test('a pre-vote changes no state, and is never counted as a vote', () => {
  const raft = createRaft();
  raft.campaign(0);
  assert.deepEqual([raft.status.role, raft.status.term, raft.status.votedFor], ['preCandidate', 0, 0]);
  const requests = raft.ready()!.messages;
  assert.deepEqual(
    requests.map(({ kind, term }) => [kind, term]),
    [
      ['preVote', 1],
      ['preVote', 1],
    ],
  );
  raft.step({ kind: 'preVoteReply', from: 2, to: 1, term: 1, granted: true }, 0);
  assert.equal(raft.status.role, 'candidate');
  raft.step({ kind: 'preVoteReply', from: 3, to: 1, term: 1, granted: true }, 0);
  raft.step({ kind: 'voteReply', from: 3, to: 1, term: 0, granted: true }, 0);
  assert.equal(raft.status.role, 'candidate', 'neither a pre-vote nor a vote of an earlier term counts');
  raft.step({ kind: 'voteReply', from: 9, to: 1, term: 1, granted: true }, 0);
  assert.equal(raft.status.role, 'candidate', 'a vote from a non-voter does not count');
  raft.step({ kind: 'voteReply', from: 3, to: 1, term: 1, granted: true }, 0);
  assert.equal(raft.status.role, 'leader');
});

test('a partitioned member neither raises its term nor deposes the leader when it returns', () => {
  const network = new Network(3);
  network.elect(1);
  network.passes = ({ from, to }) => from !== 3 && to !== 3;
  network.advance(10_000, 50);
  assert.equal(network.raft(3).status.term, 1);
  network.passes = () => true;
  network.advance(2000);
  assert.equal(network.leader!.id, 1);
  assert.equal(network.raft(3).status.leader, 1);
});

test('a group of three keeps committing when one link is broken', () => {
  const network = new Network(3);
  network.elect(1);
  network.passes = ({ from, to }) => from + to !== 3;
  network.advance(10_000, 50);
  const { leader } = network;
  assert(leader !== undefined);
  assert.equal(network.propose(leader.id, 'x').kind, 'accepted');
  network.advance(500);
  assert.equal(leader.raft.status.commitIndex, leader.raft.status.lastIndex);
});

test('a leader without a quorum steps down after an election timeout', () => {
  const network = new Network(3);
  network.elect(1);
  network.passes = ({ from, to }) => from !== 1 && to !== 1;
  network.advance(1200);
  assert.notEqual(network.raft(1).status.role, 'leader');
  network.advance(3000);
  assert(network.leader !== undefined && network.leader.id !== 1);
  assert(network.leader.raft.status.isFailover);
});

test('the first election of a group that a split created is not a failover, unlike one after a snapshot from a leader', () => {
  const isFailoverAfterSnapshot = (isFromLeader: boolean): boolean => {
    const raft = createRaft();
    if (isFromLeader) raft.step(append([], [0, 0], 0, 3), 0);
    raft.restored({ index: 40, term: 3, configuration: raft.status.configuration });
    raft.ready();
    raft.tick(100_000);
    raft.step({ kind: 'preVoteReply', from: 3, to: 1, term: 4, granted: true }, 100_000);
    raft.step({ kind: 'voteReply', from: 3, to: 1, term: 4, granted: true }, 100_000);
    assert.equal(raft.status.role, 'leader');
    return raft.status.isFailover;
  };
  assert.deepEqual([isFailoverAfterSnapshot(false), isFailoverAfterSnapshot(true)], [false, true]);
});

test('a leader that was blocked for longer than the timeout ignores replies to earlier heartbeats', () => {
  const network = new Network(3);
  network.elect(1);
  network.advance(200);
  network.raft(1).tick(network.nowMs + 100);
  network.processReady([1]);
  network.deliverAll([2, 3]);
  network.processReady([2, 3]);
  network.nowMs += 5000;
  network.deliverAll([1]);
  network.raft(1).tick(network.nowMs);
  assert.equal(network.raft(1).status.role, 'follower');
});

test('a leadership transfer needs an up-to-date target, overrides vote promises, and aborts on timeout', () => {
  const network = new Network(3);
  network.elect(1);
  network.advance(200);
  assert(!network.raft(1).transferLeadership(1, network.nowMs), 'not to itself');
  assert(!network.raft(1).transferLeadership(7, network.nowMs), 'not to a non-member');
  assert(!network.raft(2).transferLeadership(3, network.nowMs), 'not by a follower');
  network.propose(1, 'a');
  assert(network.raft(1).transferLeadership(2, network.nowMs));
  assert.deepEqual(network.propose(1, 'b'), { kind: 'rejected', reason: 'transferring' });
  network.settle();
  assert.equal(network.leader!.id, 2);
  assert.equal(network.raft(2).status.lastIndex, 3);
  assert(!network.raft(2).status.isFailover, 'a transfer is not a failover');

  network.passes = ({ to }) => to !== 3;
  network.advance(200);
  assert(network.raft(2).transferLeadership(3, network.nowMs));
  assert(!network.raft(2).transferLeadership(1, network.nowMs), 'one at a time');
  network.advance(1100);
  assert.equal(network.raft(2).status.transferringTo, 0);
  assert.equal(network.propose(2, 'c').kind, 'accepted');
  assert(!network.raft(2).transferLeadership(3, network.nowMs + 2000), 'not to an unresponsive member');
});

test('after acknowledging a heartbeat, a follower neither votes nor campaigns until its promise expires', () => {
  const network = new Network(3);
  network.elect(1);
  network.advance(100);
  const { lastIndex } = network.raft(2).status;
  network.raft(2).step(vote(3, 2, [lastIndex, 1], { to: 2 }), network.nowMs + 200);
  assert.equal(network.raft(2).status.term, 1, 'the term is not adopted either');
  network.raft(2).campaign(network.nowMs + 200);
  assert.equal(network.raft(2).status.role, 'follower');
  assert.equal(network.raft(2).nextTickMs, network.nowMs + 300, 'it campaigns when the promise expires');
  network.raft(2).step(vote(3, 2, [lastIndex, 1], { to: 2, transfer: true }), network.nowMs + 200);
  assert.equal(network.raft(2).status.votedFor, 3, 'a leadership transfer overrides the promise');
});

test('a restarted voter abstains until any promise that it may have given has expired', () => {
  const raft = createRaft({ restarted: true });
  raft.step(vote(2, 1, [0, 0]), 299);
  raft.campaign(299);
  assert.deepEqual([raft.status.term, raft.status.role], [0, 'follower']);
  raft.step(vote(2, 1, [0, 0]), 300);
  assert.equal(raft.status.votedFor, 2);
});

/**
 * Returns the times at which a member that gets no replies sends pre-votes, within four election timeouts.
 */
function preVoteTimes(raft: Raft): number[] {
  const timesMs: number[] = [];
  for (let nowMs = 0; nowMs <= 4 * electionTimeoutMs; nowMs++) {
    raft.tick(nowMs);
    if (raft.ready()?.messages.some(({ kind }) => kind === 'preVote')) timesMs.push(nowMs);
  }
  return timesMs;
}

const { electionTimeoutMs, leaseMs } = testSettings;

test('the first member of a new group campaigns immediately and retries quickly, then falls back to normal timeouts', () => {
  const timesMs = preVoteTimes(createRaft({ first: true }));
  assert.ok(timesMs[0]! <= electionTimeoutMs / 10, `${timesMs}`);
  assert.ok(timesMs.filter((atMs) => atMs < 2 * electionTimeoutMs).length >= 20, `${timesMs}`);
  assert.ok(timesMs.filter((atMs) => atMs >= 2 * electionTimeoutMs).length <= 3, `${timesMs}`);
});

test('a restarted member campaigns as soon as its promise expires, without a full election timeout', () => {
  const timesMs = preVoteTimes(createRaft({ restarted: true }));
  assert.ok(timesMs[0]! >= leaseMs && timesMs[0]! <= Math.max(leaseMs, electionTimeoutMs / 2), `${timesMs}`);
  assert.ok(timesMs.filter((atMs) => atMs >= 2 * electionTimeoutMs).length <= 3, `${timesMs}`);
});

test('a member that has heard from a leader uses the normal election timeout', () => {
  for (const beginning of [{ first: true }, { restarted: true }]) {
    const raft = createRaft(beginning);
    raft.step(append([entry(1, 1)], [0, 0], 0), 0);
    assert.ok(raft.nextTickMs >= electionTimeoutMs);
  }
});
