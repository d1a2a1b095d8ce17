/** Followers without whom there is a majority get entries a little later; nobody who waits feels it, and nobody is counted on in vain. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Network } from './network.js';

function group(voters: number, learners: number[] = []): Network {
  const network = new Network(voters, { learners, settings: { spareSendMs: 20, commitNoticeMs: 100 } });
  network.elect(1);
  network.advance(250);
  network.sent.clear();
  return network;
}

const lastOf = (network: Network, id: number): number => network.raft(id).status.lastIndex;

function committed(network: Network, word: string): boolean {
  network.propose(1, word);
  network.settle();
  const { commitIndex, lastIndex } = network.raft(1).status;
  return commitIndex === lastIndex;
}

test('of two followers one is sent each entry at once, the other what has come meanwhile', () => {
  const network = group(3);
  for (const word of ['a', 'b', 'c']) assert(committed(network, word));
  assert.equal(network.sent.get('append'), 3);
  assert.equal(lastOf(network, 3), lastOf(network, 2) - 3);
  network.advance(20);
  assert.equal(network.sent.get('append'), 4);
  assert.equal(lastOf(network, 3), lastOf(network, 2));
});

test('of four followers two are counted on, and a learner is not', () => {
  const network = group(5, [6]);
  assert(committed(network, 'a'));
  const lasts = [2, 3, 4, 5, 6].map((id) => lastOf(network, 1) - lastOf(network, id));
  assert.deepEqual(lasts, [0, 0, 1, 1, 1]);
});

test('where the one that is counted on falls silent, the other has the entries a moment later, and the next ones at once', () => {
  const network = group(3);
  network.passes = ({ from, to }) => from !== 2 && to !== 2;
  assert(!committed(network, 'a'));
  network.advance(20);
  assert.equal(network.raft(1).status.commitIndex, lastOf(network, 1));
  network.advance(40);
  assert(committed(network, 'b'));
});

test('who is known to be gone is not counted on', () => {
  const network = group(3);
  network.member(2).crash();
  network.raft(1).unreachable(2, network.nowMs);
  assert(committed(network, 'a'));
});

test('the nearer one is counted on, whatever the order', () => {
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

test('who asks how many have an entry has it sent to all', () => {
  const network = group(3);
  network.propose(1, 'a');
  network.raft(1).flushAppends();
  network.settle();
  assert.equal(lastOf(network, 3), lastOf(network, 1));
});
