/**
 * Members whose disks were rolled back: their votes can't lose committed entries, and a loss that happened
 * anyway is reported.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { seededRandom } from '../../src/runtime/random.js';
import { append, createRaft, entry } from './core.js';
import { Network, simpleConfiguration } from './network.js';

/** Takes a snapshot of a member's disk. The returned function restarts the member from it. */
function snapshotOf(network: Network, id: number): () => void {
  const member = network.member(id);
  const disk = { ...member.disk, entries: [...member.disk.entries] };
  const machine = { ...member.machine, applied: [...member.machine.applied] };
  return () => {
    Object.assign(member.disk, disk);
    member.machine = machine;
    network.restart(id);
  };
}

/** An entry is committed on members 1 and 3 only. Then 1 is down, 2 is back, and 3 is rolled back. */
function afterRollback(): Network {
  const network = new Network(3);
  network.elect(1);
  const rollBack = snapshotOf(network, 3);
  network.member(2).crash();
  network.propose(1, 'precious');
  network.settle();
  network.member(1).crash();
  network.restart(2);
  rollBack();
  return network;
}

test('without the guard, a rolled-back member elects a leader that lacks a committed entry', () => {
  assert.throws(() => afterRollback().advance(10_000), /leader completeness/);
});

test('a guarded member waits for the member that has the entry, and then votes normally', () => {
  const network = afterRollback();
  network.raft(3).guardVote();
  network.advance(10_000);
  assert.equal(network.leader?.id, undefined);
  network.restart(1);
  network.advance(10_000);
  assert.ok(network.member(3).machine.applied.some(({ data }) => String(data) === 'precious'));
  assert.equal(network.raft(3).isVoteGuarded, false);
  network.member(1).crash();
  network.advance(10_000);
  assert.notEqual(network.leader, undefined);
});

test('the only voter of a group is not held up by the guard', () => {
  const network = new Network(1);
  network.raft(1).guardVote();
  network.elect(1);
  assert.equal(network.raft(1).isVoteGuarded, false);
});

test('random rollbacks and outages lose no entry that some disk still has', () => {
  for (let seed = 1; seed <= 40; seed++) {
    const random = seededRandom(seed);
    const network = new Network(seed % 2 === 0 ? 3 : 5, { seed });
    const ids = [...network.members.keys()];
    const some = (): number[] => ids.filter(() => random.float() < 0.4);
    network.elect(1);
    for (let round = 0; round < 3; round++) {
      const rollBacks = new Map(ids.map((id) => [id, snapshotOf(network, id)]));
      const leader = network.leader!.id;
      for (const id of some()) if (id !== leader) network.member(id).crash();
      network.propose(leader, `round ${round}`);
      network.settle();
      for (const id of ids) network.restart(id);
      // The leader keeps its disk, so the entry survives. The guard may also be set on a disk that is intact.
      for (const id of some()) {
        if (id !== leader) rollBacks.get(id)!();
        network.raft(id).guardVote();
      }
      if (random.float() < 0.3) for (const id of ids) network.raft(id).guardVote();
      const down = some();
      for (const id of down) network.member(id).crash();
      // The oracle checks every new leader for all committed entries.
      network.advance(4000, 50);
      for (const id of down) {
        const wasGuarded = network.raft(id).isVoteGuarded;
        network.restart(id);
        if (wasGuarded) network.raft(id).guardVote();
      }
      network.advance(8000, 50);
      assert.notEqual(network.leader, undefined, `seed ${seed}: no leader`);
      for (const id of ids) {
        assert.equal(network.raft(id).isVoteGuarded, false, `seed ${seed}: member ${id} is still guarded`);
        assert.equal(network.member(id).machine.appliedIndex, network.oracle.highestCommitted);
      }
    }
  }
});

test('a leader that contradicts committed entries is reported, and gets no acknowledgement', () => {
  const log = [entry(1, 1), entry(2, 2), entry(3, 2, 'committed'), entry(4, 2, 'not yet')];
  const follower = () => createRaft({ hardState: { term: 2, votedFor: 0, commit: 3 } }, log);
  const metadata = { index: 3, term: 3, configuration: simpleConfiguration([1, 2, 3]) };
  for (const [message, index] of [
    [append([entry(3, 3)], [2, 2], 3, 3), 3],
    [append([entry(3, 2, 'of a second leader')], [2, 2], 3, 2), 3],
    [append([], [2, 3], 2, 3), 2],
    [append([], [3, 3], 3, 3), 3],
    [append([], [9, 1], 9, 3), 9],
    [{ kind: 'snapshot', from: 2, to: 1, term: 3, metadata }, 3],
  ] as const) {
    const raft = follower();
    raft.step(message, 0);
    const ready = raft.ready()!;
    assert.deepEqual([ready.conflictIndex, ready.messagesAfterSave, raft.status.lastIndex], [index, [], 4]);
  }
  for (const message of [append([entry(4, 3)], [3, 2], 3, 3), append(log.slice(1, 3), [1, 1], 3, 3)]) {
    const raft = follower();
    raft.step(message, 0);
    assert.equal(
      raft.ready()!.conflictIndex,
      0,
      'uncommitted entries may be replaced, and old ones repeated',
    );
  }
});

test('a later term below the compacted part of the log is a conflict, too', () => {
  const log = { compactedIndex: 10, compactedTerm: 2, terms: [], lastIndex: 10, entries: [] };
  const raft = createRaft({ log, appliedIndex: 10, hardState: { term: 2, votedFor: 0, commit: 10 } });
  raft.step(append([entry(6, 2), entry(7, 3)], [5, 1], 7, 3), 0);
  assert.equal(raft.ready()!.conflictIndex, 7);
});
