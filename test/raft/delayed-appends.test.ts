/**
 * Tests append batching in async groups. Entries are delayed briefly, unless a client is waiting for the
 * followers.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Network } from './network.js';

function delayedNetwork(): Network {
  const network = new Network(3, { settings: { sendEveryMs: 20, commitNoticeMs: 100 } });
  network.elect(1);
  network.advance(250);
  network.sent.clear();
  return network;
}

test('entries proposed within one interval are sent in one message per follower', () => {
  const network = delayedNetwork();
  for (const value of ['a', 'b', 'c']) {
    network.propose(1, value);
    network.settle();
  }
  assert.equal(network.sent.get('append') ?? 0, 0);
  network.advance(25);
  assert.equal(network.sent.get('append'), 2);
  const { commitIndex, lastIndex } = network.raft(1).status;
  assert.equal(commitIndex, lastIndex);
});

test('a flush or a follower read sends delayed entries immediately', () => {
  const network = delayedNetwork();
  network.propose(1, 'a');
  network.settle();
  network.raft(1).flushAppends();
  network.settle();
  assert.equal(network.raft(1).status.commitIndex, network.raft(1).status.lastIndex);
  network.propose(1, 'b');
  network.raft(2).readIndex(7, network.nowMs);
  network.settle();
  assert.equal(network.raft(2).status.commitIndex, network.raft(1).status.lastIndex);
});

test('a follower in the probe state gets entries immediately', () => {
  const network = new Network(3, { settings: { sendEveryMs: 10_000 } });
  network.elect(1);
  network.advance(10_250);
  network.raft(1).unreachable(3, network.nowMs);
  network.propose(1, 'a');
  network.settle();
  const { lastIndex } = network.raft(1).status;
  assert.equal(network.raft(3).status.lastIndex, lastIndex);
  assert.equal(network.raft(2).status.lastIndex, lastIndex - 1, 'still delayed');
});
