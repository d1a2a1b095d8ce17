/**
 * Tests which followers get heartbeats: half of them in rotation while all respond, and all of them
 * otherwise.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Network } from './network.js';

function heartbeatsIn(network: Network, ms: number): number {
  network.sent.delete('heartbeat');
  network.advance(ms);
  return network.sent.get('heartbeat') ?? 0;
}

test('heartbeats alternate between followers while all respond, and the lease never lapses', () => {
  const network = new Network(3, { settings: { reads: 'lease' } });
  network.elect(1);
  network.advance(250);
  assert.equal(heartbeatsIn(network, 1000), 10, 'one heartbeat per interval');
  for (let step = 0; step < 200; step++) {
    network.advance(5);
    assert(network.raft(1).hasValidLease(network.nowMs), `at ${network.nowMs}`);
  }
  assert.equal(network.leader?.id, 1);
});

test('in a group of five, two followers get each heartbeat, and the lease never lapses', () => {
  const network = new Network(5, { settings: { reads: 'lease' } });
  network.elect(1);
  network.advance(250);
  assert.equal(heartbeatsIn(network, 1000), 20);
  for (let step = 0; step < 200; step++) {
    network.advance(5);
    assert(network.raft(1).hasValidLease(network.nowMs), `at ${network.nowMs}`);
  }
});

test('while a follower does not respond, all followers get every heartbeat', () => {
  const network = new Network(3, { settings: { reads: 'lease' } });
  network.elect(1);
  network.advance(250);
  network.passes = ({ from }) => from !== 3;
  network.advance(300);
  assert.equal(heartbeatsIn(network, 1000), 20);
  for (let step = 0; step < 200; step++) {
    network.advance(5);
    assert(network.raft(1).hasValidLease(network.nowMs), `at ${network.nowMs}`);
  }
  network.passes = () => true;
  network.advance(300);
  assert.equal(heartbeatsIn(network, 1000), 10);
});

test('all followers get every heartbeat if the interval is long relative to the timeouts', () => {
  const network = new Network(3, { settings: { heartbeatMs: 300 } });
  network.elect(1);
  network.advance(700);
  assert.equal(heartbeatsIn(network, 3000), 20);
  assert.equal(network.leader?.id, 1);
});

test('every follower learns of a commit by the next heartbeat, regardless of the rotation', () => {
  const network = new Network(3, { settings: { commitNoticeMs: 100 } });
  network.elect(1);
  network.advance(250);
  network.propose(1, 'a');
  network.settle();
  network.sent.clear();
  network.advance(101);
  for (const id of [2, 3])
    assert.equal(network.raft(id).status.commitIndex, network.raft(1).status.commitIndex);
  assert.equal(network.sent.get('append') ?? 0, 0, 'no separate message is sent');
});

/** Otherwise its pre-vote would be rejected, and the next candidate would start 150 ms later. */
test('a follower that missed the last heartbeat waits for the promise of the other follower, and wins its first election', () => {
  const network = new Network(3);
  network.elect(1);
  // The heartbeat at 300 ms went to member 2.
  network.advance(350);
  network.passes = ({ from, to }) => from !== 1 && to !== 1;
  network.sent.clear();
  network.raft(3).suspectLeader(1, 0, network.nowMs);
  network.advance(300);
  assert.equal(network.raft(3).status.role, 'leader');
  assert.equal(network.sent.get('preVote'), 2, 'one round of pre-votes');
});
