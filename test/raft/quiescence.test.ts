/** Tests that idle groups quiesce and wake up. docs/internals/raft.md explains why this is safe. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { noChange } from './core.js';
import { Network } from './network.js';

const QUIESCE_AFTER_MS = 1000;

/** Returns a quiesced group that member 1 leads. */
function quiescedGroup(voters = 3, settings: { reads?: 'lease' | 'index' } = {}): Network {
  const network = new Network(voters, { settings: { quiesceAfterMs: QUIESCE_AFTER_MS, ...settings } });
  network.elect(1);
  network.propose(1, 'a');
  network.advance(QUIESCE_AFTER_MS + 500);
  for (const { raft, id } of network.members.values())
    assert(raft.status.quiesced, `member ${id} is not quiesced`);
  network.sent.clear();
  return network;
}

test('a quiesced group sends no messages and has no timers', () => {
  const network = quiescedGroup();
  network.advance(60_000, 100);
  assert.deepEqual([...network.sent], []);
  for (const { raft } of network.members.values()) assert.equal(raft.nextTickMs, Number.POSITIVE_INFINITY);
  assert.equal(network.raft(1).status.role, 'leader');
});

test('a proposal wakes all members and commits immediately', () => {
  const network = quiescedGroup();
  network.advance(30_000, 100);
  assert.equal(network.propose(1, 'b').kind, 'accepted');
  network.settle();
  for (const { raft } of network.members.values()) {
    assert.equal(raft.status.commitIndex, 3);
    assert(!raft.status.quiesced);
  }
  network.advance(QUIESCE_AFTER_MS - 200);
  assert(!network.raft(1).status.quiesced, 'used a moment ago');
  network.advance(700);
  assert(network.raft(1).status.quiesced);
});

test('a quiesced leader has no lease, and confirms its first read with a quorum', () => {
  const network = quiescedGroup(3, { reads: 'lease' });
  assert(!network.raft(1).hasValidLease(network.nowMs));
  network.raft(1).readIndex(1, network.nowMs);
  network.processReady([1]);
  assert.deepEqual(network.member(1).reads, []);
  network.settle();
  assert.deepEqual(network.member(1).reads, [{ kind: 'ready', context: 1, index: 2, leased: false }]);
});

test('a quiesced leader that was deposed without knowing it serves no read', () => {
  const network = quiescedGroup(3, { reads: 'lease' });
  network.passes = ({ from, to }) => from !== 1 && to !== 1;
  for (const id of [2, 3]) network.raft(id).suspectLeader(1, id * 100, network.nowMs);
  network.advance(500);
  assert.notEqual(network.leader!.id, 1);
  network.propose(network.leader!.id, 'newer');
  network.settle();
  network.raft(1).readIndex(1, network.nowMs);
  network.advance(2500);
  assert.deepEqual(network.member(1).reads, [{ kind: 'rejected', context: 1 }]);
});

test('a follower whose leader is down campaigns after its assigned delay, without a full election timeout', () => {
  const network = quiescedGroup();
  network.member(1).crash();
  network.raft(3).suspectLeader(1, 150, network.nowMs);
  network.raft(2).suspectLeader(1, 0, network.nowMs);
  network.advance(100);
  assert.equal(network.leader?.id, 2);
});

test('an active follower that suspects its leader first waits for its promise to expire', () => {
  const network = new Network(3);
  network.elect(1);
  // The last heartbeat goes to member 2.
  network.advance(300);
  const promisedAtMs = network.nowMs;
  network.passes = ({ from }) => from !== 1;
  network.raft(2).suspectLeader(1, 0, network.nowMs);
  network.advance(290);
  assert.equal(network.raft(2).status.role, 'follower', `promised at ${promisedAtMs}`);
  network.advance(50);
  assert.equal(network.leader?.id, 2);
});

test('a restarted follower wakes the leader instead of deposing it', () => {
  const network = quiescedGroup();
  const { term } = network.raft(1).status;
  network.restart(3);
  network.advance(2500);
  assert.equal(network.raft(1).status.role, 'leader');
  assert.equal(network.raft(1).status.term, term);
  assert((network.sent.get('wake') ?? 0) > 0);
  assert.equal(network.raft(3).status.leader, 1);
});

test('a quiesced follower votes for another member if its leader does not respond', () => {
  const network = quiescedGroup();
  network.member(1).crash();
  // Member 2 is not notified that member 1 is down.
  network.raft(3).suspectLeader(1, 0, network.nowMs);
  network.advance(5000);
  assert(network.leader !== undefined && network.leader.id !== 1);
});

test('a group quiesces without an unreachable member, and wakes when that member returns', () => {
  const network = new Network(3, { settings: { quiesceAfterMs: QUIESCE_AFTER_MS } });
  network.elect(1);
  network.member(3).crash();
  network.propose(1, 'a');
  network.advance(QUIESCE_AFTER_MS * 2);
  assert(!network.raft(1).status.quiesced, 'the member may only be slow');
  network.raft(1).unreachable(3, network.nowMs);
  network.advance(500);
  assert(network.raft(1).status.quiesced);
  network.restart(3);
  network.raft(1).reachable(3, network.nowMs);
  network.advance(500);
  assert.equal(network.raft(3).status.commitIndex, 2);
  network.advance(QUIESCE_AFTER_MS + 500);
  assert(network.raft(3).status.quiesced);
});

test('a group does not quiesce without a quorum', () => {
  const network = new Network(3, { settings: { quiesceAfterMs: 100 } });
  network.elect(1);
  network.advance(50);
  network.member(2).crash();
  network.member(3).crash();
  for (const id of [2, 3]) network.raft(1).unreachable(id, network.nowMs);
  network.advance(900);
  assert(!network.raft(1).status.quiesced);
  network.advance(1000);
  assert.notEqual(network.raft(1).status.role, 'leader');
});

test('a quiesced leader steps down when it loses its quorum', () => {
  const network = quiescedGroup();
  network.member(2).crash();
  network.raft(1).unreachable(2, network.nowMs);
  network.advance(5000);
  assert.equal(network.raft(1).status.role, 'leader', 'two of three are a quorum');
  network.member(3).crash();
  network.raft(1).unreachable(3, network.nowMs);
  network.advance(5000);
  assert.notEqual(network.raft(1).status.role, 'leader');
});

test('a follower with unapplied entries keeps itself and its leader active', () => {
  const network = new Network(3, { settings: { quiesceAfterMs: 100 } });
  network.elect(1);
  network.member(2).applies = false;
  network.propose(1, 'a');
  network.advance(1000);
  assert(!network.raft(2).status.quiesced);
  assert(!network.raft(1).status.quiesced);
  network.member(2).applies = true;
  network.apply(network.member(2));
  network.advance(500);
  assert(network.raft(1).status.quiesced);
});

test('a late heartbeat reply does not wake a quiesced leader', () => {
  const network = quiescedGroup();
  network.raft(1).step(
    {
      kind: 'heartbeatReply',
      from: 2,
      to: 1,
      term: network.raft(1).status.term,
      readRound: 0,
      sentAtMs: 1,
      quiesced: true,
    },
    network.nowMs,
  );
  assert(network.raft(1).status.quiesced);
});

test('a single voter quiesces and still serves reads', () => {
  const network = quiescedGroup(1);
  network.raft(1).readIndex(1, network.nowMs);
  network.settle();
  assert.equal(network.member(1).reads.length, 1);
});

test('a leadership transfer, a membership change and a follower read each wake the group', () => {
  const byTransfer = quiescedGroup();
  assert(byTransfer.raft(1).transferLeadership(2, byTransfer.nowMs));
  byTransfer.advance(100);
  assert.equal(byTransfer.leader?.id, 2);
  const byChange = quiescedGroup();
  byChange.join(4);
  assert.equal(
    byChange.raft(1).proposeConfiguration({ ...noChange, addLearners: [4] }, byChange.nowMs).kind,
    'accepted',
  );
  byChange.advance(500);
  assert.equal(byChange.raft(4).status.commitIndex, 3);
  const byRead = quiescedGroup();
  byRead.raft(2).readIndex(1, byRead.nowMs);
  byRead.settle();
  assert.equal(byRead.member(2).reads[0]?.kind, 'ready');
});

test('wakeGroup resumes heartbeats and wakes the followers', () => {
  const network = quiescedGroup();
  network.raft(1).wakeGroup(network.nowMs);
  network.advance(300);
  assert(network.raft(1).peers.every(({ ackedSentAtMs }) => ackedSentAtMs + 300 > network.nowMs));
  assert(!network.raft(2).status.quiesced);
});

test('heartbeats of all groups on a node are aligned in time', () => {
  const moments = [7, 31, 93].map((createdAtMs) => {
    const network = new Network(3);
    network.advance(createdAtMs, 1);
    network.elect(1);
    network.advance(205, 1);
    return Math.floor(network.raft(1).nextTickMs) % 100;
  });
  assert.deepEqual(moments, [0, 0, 0]);
});
