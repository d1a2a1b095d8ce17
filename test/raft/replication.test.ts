/**
 * Tests of log replication: flow control, message loss, stale replies, loading old entries, and limits.
 * README.md maps the scenarios to tests.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Network } from './network.js';

test('the commit index in a heartbeat is capped at the match index of the follower', () => {
  const network = new Network(3);
  network.elect(1);
  network.passes = ({ to, kind }) => to !== 3 || kind !== 'append';
  network.propose(1, 'a');
  network.settle();
  const commitsSent: number[] = [];
  network.passes = (message) => {
    if (message.kind === 'heartbeat' && message.to === 3) commitsSent.push(message.commit);
    return message.to !== 3 || message.kind !== 'append';
  };
  network.advance(300);
  assert.equal(network.raft(1).status.commitIndex, 2);
  assert.deepEqual([...new Set(commitsSent)], [1]);
});

/** A separate message and reply for each commit would make up half of all messages under load. */
test('followers learn of a commit with the next append, after a short delay, or immediately for a follower read', () => {
  const network = new Network(3, { settings: { commitNoticeMs: 20 } });
  network.elect(1);
  network.advance(50);
  network.sent.clear();
  for (const value of ['a', 'b', 'c']) {
    network.propose(1, value);
    network.settle();
  }
  assert.equal(network.raft(1).status.commitIndex, 4);
  assert.equal(network.raft(2).status.commitIndex, 3, 'the commit index came with the next entry');
  assert.equal(network.sent.get('append'), 6, 'one for each entry and follower');
  network.advance(40);
  assert.equal(network.raft(2).status.commitIndex, 4);
  assert.equal(network.sent.get('append'), 8);
  network.propose(1, 'd');
  network.settle();
  network.raft(2).readIndex(7, network.nowMs);
  network.settle();
  assert.equal(network.raft(2).status.commitIndex, 5, 'a follower read needs the current commit index');
});

test('a follower that is far behind catches up without probing entry by entry', () => {
  const network = new Network(3);
  network.elect(1);
  network.passes = ({ to }) => to !== 3;
  for (let count = 0; count < 200; count++) {
    network.propose(1, `${count}`);
    network.settle();
  }
  network.passes = () => true;
  network.sent.clear();
  network.advance(400);
  assert.equal(network.raft(3).status.commitIndex, 201);
  assert(network.sent.get('append')! < 20);
});

test('appends are pipelined within a byte window, which replies free up', () => {
  const network = new Network(2, { settings: { inflightBytesMax: 1000, appendBytesMax: 200 } });
  network.elect(1);
  for (let count = 0; count < 50; count++) network.propose(1, 'x'.repeat(100));
  network.processReady([1]);
  const inFlight = network.wire.filter(({ message }) => message.kind === 'append').length;
  assert(inFlight > 1 && inFlight < 15, `${inFlight} in flight`);
  network.settle();
  assert.equal(network.raft(1).status.commitIndex, 51);
});

test('a heartbeat detects that a window of appends was lost', () => {
  const network = new Network(3, { settings: { inflightBytesMax: 1000, appendBytesMax: 200 } });
  network.elect(1);
  network.passes = ({ to, kind }) => to !== 3 || kind !== 'append';
  for (let count = 0; count < 50; count++) network.propose(1, 'x'.repeat(100));
  network.settle();
  network.passes = () => true;
  network.advance(300);
  assert.equal(network.member(3).machine.appliedIndex, 51);
});

test('stale replies do not move progress backward', () => {
  const network = new Network(3);
  network.elect(1);
  network.propose(1, 'a');
  network.settle();
  const before = network.raft(1).peers;
  const rejected = {
    kind: 'appendReply',
    from: 2,
    to: 1,
    rejected: true,
    hintIndex: 0,
    hintTerm: 0,
  } as const;
  network.raft(1).step({ ...rejected, term: 1, index: 1 }, network.nowMs);
  network.raft(1).step({ ...rejected, term: 0, index: 9 }, network.nowMs);
  assert.deepEqual(network.raft(1).peers, before);
  assert.equal(network.raft(1).ready(), undefined);
});

test('a reply to an append from an earlier term of the same leader does not trigger a snapshot', () => {
  const network = new Network(3);
  network.elect(1);
  network.propose(1, 'a');
  network.settle();
  // An append of term 1 is still in flight to member 2 when member 1 loses and regains leadership.
  const late = {
    kind: 'append',
    from: 1,
    to: 2,
    term: 1,
    previousIndex: 2,
    previousTerm: 1,
    commit: 2,
  } as const;
  for (const [from, to] of [
    [1, 3],
    [3, 1],
  ] as const) {
    assert(network.raft(from).transferLeadership(to, network.nowMs));
    network.settle();
  }
  assert.equal(network.raft(1).status.role, 'leader');
  network.raft(2).step({ ...late, entries: [] }, network.nowMs);
  const reply = network.raft(2).ready()!.messages[0]!;
  network.raft(1).step(reply, network.nowMs);
  assert.equal(reply.term, network.raft(1).status.term);
  assert.equal(network.raft(1).peers.find(({ id }) => id === 2)!.state, 'replicate');
});

test('a broken stream puts the follower into the probe state, and replication resumes', () => {
  const network = new Network(3);
  network.elect(1);
  network.raft(1).unreachable(2, network.nowMs);
  assert.equal(network.raft(1).peers[0]!.state, 'probe');
  network.propose(1, 'a');
  network.settle();
  assert.equal(network.raft(1).peers[0]!.state, 'replicate');
  assert.equal(network.member(2).machine.appliedIndex, 2);
});

test('entries that were evicted from memory are loaded from disk', () => {
  const network = new Network(3, { settings: { memoryBytesMax: 1000, appendBytesMax: 300 } });
  network.elect(1);
  network.passes = ({ to }) => to !== 3;
  for (let count = 0; count < 100; count++) {
    network.propose(1, `${count}`);
    network.settle();
  }
  network.passes = () => true;
  network.advance(1000);
  assert.equal(network.member(3).machine.appliedIndex, 101);
  assert.equal(network.sent.get('snapshot'), undefined);
});

test('only the leader caches many entries, and only while a follower lacks them', () => {
  const network = new Network(3);
  network.elect(1);
  const cachedKib = (id: number): number => network.raft(id).cachedBytes / 1024;
  const write = (count: number): void => {
    for (let at = 0; at < count; at++) {
      network.propose(1, 'x'.repeat(1024));
      network.settle();
    }
  };
  network.passes = ({ to }) => to !== 3;
  write(100);
  assert(cachedKib(1) >= 100 && cachedKib(2) < 20);
  network.passes = () => true;
  network.advance(1000);
  write(1);
  assert([1, 2, 3].every((id) => cachedKib(id) < 20));
});

test('proposals are rejected if too large or if too much is uncommitted, but one always fits', () => {
  const settings = { proposalBytesMax: 100, uncommittedBytesMax: 50 };
  const network = new Network(3, { settings });
  network.elect(1);
  network.passes = () => false;
  const big = 'x'.repeat(80);
  assert.deepEqual(network.propose(1, `${big}${big}`), { kind: 'rejected', reason: 'tooLarge' });
  assert.equal(network.propose(1, big).kind, 'accepted');
  assert.deepEqual(network.propose(1, 'x'), { kind: 'rejected', reason: 'uncommittedFull' });
  network.settle();
  network.passes = () => true;
  network.advance(300);
  assert.equal(network.propose(1, 'x').kind, 'accepted', 'committed entries no longer count');
  assert.deepEqual(network.propose(2, 'x'), { kind: 'rejected', reason: 'notLeader' });
});

test('a follower whose state machine lags limits the entries that it accepts, and catches up later', () => {
  const network = new Network(3, { settings: { memoryBytesMax: 2000, inflightBytesMax: 1000 } });
  network.elect(1);
  network.member(3).applies = false;
  for (let count = 0; count < 100; count++) {
    network.propose(1, 'x'.repeat(100));
    network.settle();
  }
  assert(network.raft(3).status.lastIndex < 40);
  network.member(3).applies = true;
  network.apply(network.member(3));
  network.advance(3000);
  assert.equal(network.member(3).machine.appliedIndex, 101);
});
