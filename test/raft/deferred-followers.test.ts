/**
 * Tests thrifty replication: followers that the quorum does not need get entries slightly later, without
 * delaying commits.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { NodeLatency } from '../../src/raft/ack-latency.js';
import { Network } from './network.js';

function group(voters: number, learners: number[] = []): Network {
  const network = new Network(voters, { learners, settings: { spareSendMs: 20, commitNoticeMs: 100 } });
  network.elect(1);
  network.advance(250);
  network.sent.clear();
  return network;
}

const lastOf = (network: Network, id: number): number => network.raft(id).status.lastIndex;

function committed(network: Network, value: string): boolean {
  network.propose(1, value);
  network.settle();
  const { commitIndex, lastIndex } = network.raft(1).status;
  return commitIndex === lastIndex;
}

test('one of two followers gets each entry immediately, and the other gets them in a batch', () => {
  const network = group(3);
  for (const value of ['a', 'b', 'c']) assert(committed(network, value));
  assert.equal(network.sent.get('append'), 3);
  assert.equal(lastOf(network, 3), lastOf(network, 2) - 3);
  network.advance(20);
  assert.equal(network.sent.get('append'), 4);
  assert.equal(lastOf(network, 3), lastOf(network, 2));
});

test('two of four followers get entries immediately, and a learner does not', () => {
  const network = group(5, [6]);
  assert(committed(network, 'a'));
  const lasts = [2, 3, 4, 5, 6].map((id) => lastOf(network, 1) - lastOf(network, id));
  assert.deepEqual(lasts, [0, 0, 1, 1, 1]);
});

test('if the preferred follower goes silent, the other one catches up shortly and becomes preferred', () => {
  const network = group(3);
  network.passes = ({ from, to }) => from !== 2 && to !== 2;
  assert(!committed(network, 'a'));
  network.advance(20);
  assert.equal(network.raft(1).status.commitIndex, lastOf(network, 1));
  network.advance(40);
  assert(committed(network, 'b'));
});

test('an unreachable follower is not preferred', () => {
  const network = group(3);
  network.member(2).crash();
  network.raft(1).unreachable(2, network.nowMs);
  assert(committed(network, 'a'));
});

test('the follower with lower latency is preferred, regardless of rank', () => {
  const network = new Network(3, { settings: { spareSendMs: 20, commitNoticeMs: 100 } });
  network.elect(1);
  const late: (() => void)[] = [];
  network.passes = (message) => {
    if (message.from !== 2 || message.kind !== 'appendReply') return true;
    const dueMs = network.nowMs + 50;
    late.push(() => dueMs <= network.nowMs && network.raft(1).step(message, network.nowMs));
    return false;
  };
  for (let round = 0; round < 200; round++) {
    network.propose(1, 'a');
    network.advance(10);
    for (const arrive of late) arrive();
  }
  assert(committed(network, 'b'));
  assert.equal(lastOf(network, 3), lastOf(network, 1));
});

test('flushAppends sends entries to all followers', () => {
  const network = group(3);
  network.propose(1, 'a');
  network.raft(1).flushAppends();
  network.settle();
  assert.equal(lastOf(network, 3), lastOf(network, 1));
});

test("a group prefers the follower that the node's other groups have found to be nearer", () => {
  const latencies = new Map([2, 3].map((id) => [id, new NodeLatency()]));
  const settings = { spareSendMs: 20, commitNoticeMs: 100, latencyOf: (id: number) => latencies.get(id) };
  const network = new Network(3, { settings });
  network.elect(1);
  for (let round = 0; round < 20; round++) {
    network.advance(100);
    latencies.get(2)!.add(50, network.nowMs);
    latencies.get(3)!.add(1, network.nowMs);
  }
  assert(committed(network, 'a'));
  assert.deepEqual([lastOf(network, 2), lastOf(network, 3)], [lastOf(network, 1) - 1, lastOf(network, 1)]);
});

test('a burst of slow acknowledgments does not change the latency estimate', () => {
  const latency = new NodeLatency();
  latency.add(1, 0);
  for (let nowMs = 1; nowMs < 400; nowMs++) latency.add(30, nowMs);
  assert.equal(latency.minMs, 1);
});
