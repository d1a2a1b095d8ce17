/**
 * Tests of configuration changes, learners, removed members and snapshots. README.md maps the scenarios to
 * tests.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { encodeMembershipChange } from '../../src/raft/membership.js';
import type { Entry, Message } from '../../src/raft/message.js';
import { append, createRaft, entry, noChange } from './core.js';
import { Network, parseOperations, simpleConfiguration } from './network.js';

test('only one configuration change runs at a time, and none before an entry of the term is committed', () => {
  const network = new Network(3);
  network.passes = ({ kind }) => kind !== 'append';
  network.raft(1).campaign(0);
  network.settle();
  assert.equal(network.raft(1).proposeConfiguration({ ...noChange, addLearners: [4] }, 0).kind, 'rejected');
  network.passes = () => true;
  network.advance(200);
  network.member(1).applies = false;
  network.join(4);
  assert.equal(network.raft(1).proposeConfiguration({ ...noChange, addLearners: [4] }, 0).kind, 'accepted');
  network.settle();
  assert.equal(
    network.raft(1).proposeConfiguration({ ...noChange, add: [4] }, 0).kind,
    'rejected',
    'not applied yet',
  );
  network.apply(network.member(1));
  network.settle();
  assert.equal(network.raft(1).proposeConfiguration({ ...noChange, add: [4] }, 0).kind, 'accepted');
});

test('a new leader leaves a joint configuration that it inherits', () => {
  const network = new Network(3);
  network.elect(1);
  network.advance(100);
  network.join(4);
  network.join(5);
  const change = { ...noChange, add: [4, 5], remove: [2, 3] };
  assert.equal(network.raft(1).proposeConfiguration(change, network.nowMs).kind, 'accepted');
  for (let count = 0; network.raft(2).status.configuration.votersOutgoing.length === 0; count++) {
    assert(count < 50);
    network.processReady();
    network.deliverAll();
  }
  network.member(1).crash();
  network.advance(6000);
  network.restart(1);
  network.advance(6000);
  const { leader } = network;
  assert(leader !== undefined);
  assert.deepEqual(leader.raft.status.configuration.voters, [1, 4, 5]);
  assert.deepEqual(leader.raft.status.configuration.votersOutgoing, []);
});

test('the remaining members elect a leader even if only the removed members know of the removal', () => {
  const network = new Network(3);
  network.elect(1);
  network.advance(100);
  for (const id of [4, 5, 6]) network.join(id);
  const change = { ...noChange, add: [4, 5, 6], remove: [1, 2, 3] };
  assert.equal(network.raft(1).proposeConfiguration(change, network.nowMs).kind, 'accepted');
  // The new members have the entry that leaves the joint configuration, but the leader does not know that
  // yet.
  const lastChange = (): number =>
    network.member(1).log.filter(({ kind }) => kind === 'configuration')[1]?.index ?? Infinity;
  const held: Message[] = [];
  network.passes = (message) => {
    const isHeld = message.kind === 'appendReply' && message.from > 3 && message.index >= lastChange();
    if (isHeld) held.push(message);
    return !isHeld;
  };
  network.settle();
  assert.deepEqual([...new Set(held.map(({ from }) => from))], [4, 5, 6]);
  // From here on they learn neither of a later entry, nor that the change is committed.
  network.passes = (message) =>
    message.to <= 3 ||
    (message.kind === 'append' && message.previousIndex < lastChange()) ||
    (message.kind === 'heartbeat' && message.commit < lastChange());
  for (const message of held) network.post(message);
  network.propose(1, 'more');
  network.settle();
  assert.deepEqual(network.raft(2).status.configuration.voters, [4, 5, 6]);
  assert.deepEqual(network.raft(2).status.configuration.votersOutgoing, [], 'the removed members know');
  assert.deepEqual(
    network.raft(4).status.configuration.votersOutgoing,
    [1, 2, 3],
    'the remaining members do not',
  );
  assert(network.raft(2).status.lastIndex > network.raft(4).status.lastIndex, 'and cannot win a vote');
  network.passes = () => true;
  network.wire = [];
  network.restart(1);
  network.advance(8000, 50);
  assert(network.leader !== undefined && network.leader.id >= 4);
  assert.deepEqual(network.leader.raft.status.configuration.votersOutgoing, []);
});

test('once a later configuration entry is on disk, a restarted member no longer needs removed members', () => {
  const network = new Network(2);
  network.elect(1);
  network.advance(100);
  network.raft(1).proposeConfiguration({ ...noChange, remove: [2] }, network.nowMs);
  network.settle();
  assert.deepEqual(network.raft(1).status.configuration.voters, [1]);
  const confirm = { ...noChange, transition: 'confirm' } as const;
  assert.equal(network.raft(1).proposeConfiguration(confirm, network.nowMs).kind, 'accepted');
  network.settle();
  assert.deepEqual(network.raft(1).status.configuration, simpleConfiguration([1]), 'it changes nothing');
  const { log } = network.member(1);
  const [removal, confirmation] = log.filter(({ kind }) => kind === 'configuration');
  // A restarted member has not persisted its commit index or applied index.
  const forgets = (entries: readonly Entry[]) => createRaft({ appliedIndex: 1 }, entries, [1, 2]);
  const without = forgets(log.slice(0, removal!.index));
  without.campaign(0);
  assert.equal(without.status.role, 'preCandidate', 'it needs the vote of the removed member');
  const proven = forgets(log.slice(0, confirmation!.index));
  for (let ready = proven.ready(); ready !== undefined; ready = proven.ready())
    for (const { index } of ready.committed) proven.applied(index);
  assert.deepEqual(proven.status.configuration.voters, [1]);
  proven.campaign(0);
  assert.equal(proven.status.role, 'leader');
});

test('a follower syncs its commit index when a configuration change commits', () => {
  const data = encodeMembershipChange({ kind: 'simple', operations: parseOperations('r3') });
  const follower = createRaft({}, [entry(1, 1, 'a'), { ...entry(2, 1), kind: 'configuration', data }]);
  const onCommit = (commit: number) => {
    follower.step(append([], [2, 1], commit), 0);
    const { mustSync, hardState } = follower.ready()!;
    return [mustSync, hardState?.commit];
  };
  assert.deepEqual(onCommit(1), [false, 1]);
  assert.deepEqual(onCommit(2), [true, 2]);
});

test('any other commit index is synced with the next entries, once', () => {
  const follower = createRaft({}, [entry(1, 1, 'a')]);
  const onAppend = (entries: Parameters<typeof append>[0], previousIndex: number) => {
    follower.step(append(entries, [previousIndex, 1], 1), 0);
    const { mustSync, hardState } = follower.ready()!;
    return [mustSync, hardState?.commit];
  };
  assert.deepEqual(onAppend([], 1), [false, 1]);
  assert.deepEqual(onAppend([entry(2, 1, 'b')], 1), [true, 1]);
  assert.deepEqual(onAppend([entry(3, 1, 'c')], 2), [true, undefined]);
});

test('a removed leader transfers leadership only after all of its proposals are committed', () => {
  const network = new Network(3);
  network.elect(1);
  network.advance(100);
  const removal = network.raft(1).proposeConfiguration({ ...noChange, remove: [1] }, network.nowMs);
  const late = network.propose(1, 'late');
  assert(removal.kind === 'accepted' && late.kind === 'accepted');
  const held: Message[] = [];
  network.passes = (message) => {
    const isHeld = message.from === 3 && message.kind === 'appendReply' && message.index >= late.index;
    if (isHeld) held.push(message);
    return !isHeld;
  };
  network.post({
    ...{ kind: 'appendReply', from: 3, to: 1, term: removal.term, index: removal.index },
    ...{ rejected: false, hintIndex: 0, hintTerm: 0 },
  });
  network.advance(2500);
  assert.deepEqual(network.raft(1).status.configuration.voters, [2, 3], 'removed');
  assert(network.raft(1).status.commitIndex < late.index, 'the last proposal is not committed yet');
  assert.equal(network.sent.get('timeoutNow'), undefined);
  network.passes = () => true;
  for (const message of held) network.post(message);
  network.advance(2000);
  assert(network.raft(1).status.commitIndex >= late.index);
  assert(network.member(1).machine.applied.some(({ data }) => data.toString() === 'late'));
  assert(network.leader !== undefined && network.leader.id !== 1);
});

test('a learner replicates the log but does not count toward the quorum', () => {
  const network = new Network(1, { learners: [8, 9] });
  network.elect(1);
  network.passes = ({ to }) => to !== 8;
  network.propose(1, 'a');
  network.settle();
  assert.equal(network.raft(1).status.commitIndex, 2);
  assert.equal(network.member(9).machine.appliedIndex, 2);
  network.advance(5000, 50);
  assert.equal(network.raft(8).status.role, 'follower', 'and never campaigns');
  assert.equal(network.raft(8).nextTickMs, Number.POSITIVE_INFINITY);
});

test('a non-voter forgets a leader that has gone silent', () => {
  const learner = createRaft({}, [], [2, 3]);
  const heartbeat: Message = {
    ...{ kind: 'heartbeat', from: 2, to: 1, term: 1 },
    ...{ commit: 0, readRound: 0, sentAtMs: 0, quiesce: false },
  };
  learner.step(heartbeat, 0);
  assert.equal(learner.status.leader, 2);
  const givesUpMs = learner.nextTickMs;
  learner.tick(givesUpMs);
  assert.deepEqual([learner.kind, learner.status.leader], ['follower', 0]);
  assert.equal(learner.nextTickMs, Number.POSITIVE_INFINITY, 'it has no timer running');
  learner.step(heartbeat, givesUpMs);
  assert.equal(learner.status.leader, 2);
});

test('a new empty member starts from a snapshot, which includes the configuration', () => {
  const network = new Network(3);
  network.elect(1);
  network.propose(1, 'a');
  network.settle();
  network.join(4);
  network.raft(1).proposeConfiguration({ ...noChange, addLearners: [4] }, network.nowMs);
  network.advance(300);
  assert.equal(network.sent.get('snapshot'), 1);
  assert.deepEqual(network.raft(4).status.configuration, simpleConfiguration([1, 2, 3], [4]));
  assert.equal(network.member(4).machine.appliedIndex, network.raft(1).status.commitIndex);
});

test('a snapshot replaces a conflicting log, keeps a matching suffix, and is skipped if the log covers it', () => {
  const metadata = { index: 2, term: 2, configuration: simpleConfiguration([1, 2, 3, 4]) };
  const contradicts = createRaft({}, [entry(1, 1), entry(2, 1), entry(3, 1)]);
  contradicts.restored(metadata);
  assert.deepEqual(
    [contradicts.status.lastIndex, contradicts.status.commitIndex, contradicts.status.appliedIndex],
    [2, 2, 2],
  );
  assert.deepEqual(contradicts.status.configuration.voters, [1, 2, 3, 4]);

  const continues = createRaft({}, [entry(1, 1), entry(2, 2), entry(3, 2)]);
  continues.restored(metadata);
  assert.deepEqual([continues.status.lastIndex, continues.status.commitIndex], [3, 2]);

  const raft = createRaft({}, [entry(1, 1), entry(2, 2), entry(3, 2)]);
  raft.step({ kind: 'snapshot', from: 2, to: 1, term: 2, metadata }, 0);
  assert.equal(raft.status.commitIndex, 2, 'entries that are already in the log are committed instead');
  const reply = raft.ready()!.messagesAfterSave[0]!;
  assert(reply.kind === 'appendReply' && !reply.rejected && reply.index === 2);
});

test('a failed snapshot is retried after the next response from the follower', () => {
  const network = new Network(3);
  network.elect(1);
  network.passes = ({ to }) => to !== 3;
  for (let count = 0; count < 10; count++) network.propose(1, `${count}`);
  network.settle();
  network.compact(1, 8);
  network.passes = ({ kind }) => kind !== 'snapshot';
  network.advance(500);
  assert(network.sent.get('snapshot')! > 1);
  assert(network.sent.get('snapshot')! < 8, 'and not before');
  network.passes = () => true;
  network.advance(500);
  assert.equal(network.member(3).machine.appliedIndex, 11);
});

test('a second configuration entry in the log implies that the first is committed', () => {
  const change = Buffer.from([1, 0, 0, 1, 1, 4]);
  const configuration = (index: number): Entry => ({ index, term: 1, kind: 'configuration', data: change });
  const raft = createRaft({}, [entry(1, 1), configuration(2), configuration(3)]);
  assert.equal(raft.status.commitIndex, 2);
  raft.campaign(0);
  assert.equal(raft.status.role, 'follower', 'and it campaigns only when that is applied');
});

test('a forced single voter keeps its log, leads after a restart, and can add members', () => {
  const network = new Network(3);
  network.elect(1);
  network.advance(100);
  network.passes = ({ kind, to }) => kind !== 'appendReply' || to !== 1;
  const last = network.propose(1, 'held by 3, and committed for all that 3 can know');
  assert(last.kind === 'accepted');
  network.settle();
  network.passes = () => true;
  for (const id of [1, 2]) network.member(id).crash();
  network.wire = [];
  network.advance(5000);
  assert.equal(network.leader, undefined, 'one of three members cannot elect a leader');
  for (let attempts = 0; network.leader === undefined; attempts++) {
    assert(attempts < 5);
    network.raft(3).forceSingleVoter(network.nowMs);
    network.settle();
  }
  assert.deepEqual(network.raft(3).status.configuration, simpleConfiguration([3]));
  assert(network.member(3).machine.applied.some(({ index }) => index === last.index));
  network.member(3).crash();
  network.restart(3);
  network.advance(5000);
  assert.equal(network.raft(3).status.role, 'leader');
  network.join(4);
  assert.equal(
    network.raft(3).proposeConfiguration({ ...noChange, add: [4] }, network.nowMs).kind,
    'accepted',
  );
  network.advance(1000);
  assert.deepEqual(network.raft(4).status.configuration.voters, [3, 4]);
});

test('forcing a single voter again does not commit more entries if the log already has the forced configuration', () => {
  const network = new Network(3);
  network.elect(1);
  network.advance(100);
  for (const id of [1, 2]) network.member(id).crash();
  network.wire = [];
  for (let attempts = 0; attempts < 3; attempts++) {
    network.raft(3).forceSingleVoter(network.nowMs);
    network.settle();
  }
  network.join(4);
  network.raft(3).proposeConfiguration({ ...noChange, addLearners: [4] }, network.nowMs);
  network.settle();
  const { log } = network.member(3);
  // The restarted member has not persisted what it applied, so it starts with the initial configuration.
  const again = createRaft({ id: 3, appliedIndex: 1 }, log, [1, 2, 3]);
  const { commitIndex } = again.status;
  assert(commitIndex < log.length, 'the last entry is not known to be committed');
  again.forceSingleVoter(0);
  assert.equal(again.status.commitIndex, commitIndex);
  for (let ready = again.ready(); ready !== undefined; ready = again.ready())
    for (const { index } of ready.committed) again.applied(index);
  assert.deepEqual(again.status.configuration.voters, [3], 'the lost members are no longer voters');
});

test('a commit counts as shared unless it happened after the last other member was removed', () => {
  const network = new Network(2);
  network.elect(1);
  network.advance(100);
  const leader = network.raft(1);
  network.propose(1, 'shared');
  network.settle();
  assert.equal(leader.sharedCommitIndex, leader.commitIndex);
  leader.proposeConfiguration({ ...noChange, remove: [2] }, network.nowMs);
  network.propose(1, 'committed together with the removal');
  network.settle();
  const { commitIndex } = leader;
  network.propose(1, 'private');
  network.settle();
  assert.deepEqual([leader.sharedCommitIndex, leader.commitIndex], [commitIndex, commitIndex + 1]);
});
