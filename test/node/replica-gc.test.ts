/**
 * Tests how a node creates a replica for a member that is not an initial voter, and destroys one that its
 * group has removed. Both need proof from the leader, and a durable binlog record first.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { GroupInfo, GroupMember } from '../../src/cluster/topology.js';
import { ReplicaGc } from '../../src/node/replicas/replica-gc.js';
import type { RemovalProof } from '../../src/node/routing/forwarder.js';
import type { MemberId, Message } from '../../src/raft/message.js';
import { decodeDescriptor, toMemberId } from '../../src/slot/model/replica-descriptor.js';
import type { RecoveredReplica } from '../../src/storage/binlog/binlog.js';
import { recoveredReplica } from './recovered.js';
import { ReplicasHarness } from './replicas-harness.js';

const SELF = 4;
const GROUP = 10;
const FIRST = toMemberId(SELF, 1);
const SECOND = toMemberId(SELF, 2);

class Ground extends ReplicasHarness {
  setDesired(
    members: readonly GroupMember[] | undefined,
    birthNodeIds: readonly number[] = [1, 2, 3],
  ): Promise<void> {
    const group: GroupInfo = {
      groupId: GROUP,
      birthNodeIds,
      ...(members && { members, nextIncarnation: 9 }),
    };
    return this.clock.settle(this.replicas.applyTopology(this.view(group), SELF));
  }

  /** Delivers a message from the leader, by default a heartbeat. */
  async sendHeartbeat(to: MemberId, overrides: Partial<Message> = {}): Promise<void> {
    const heartbeat = { kind: 'heartbeat', from: 1, term: 5, commit: 0, readRound: 0, sentAtMs: 0 } as const;
    this.replicas.receive(GROUP, { ...heartbeat, to, ...overrides } as Message);
    await this.clock.pass(20);
  }
}

function members(...incarnations: readonly number[]): readonly GroupMember[] {
  return [1, 2, 3]
    .map((nodeId) => ({ nodeId, incarnation: 0 }))
    .concat(incarnations.map((incarnation) => ({ nodeId: SELF, incarnation })));
}

/** Returns a recovered replica that received no entries. */
function recoveredEmpty(overrides: Partial<RecoveredReplica>): RecoveredReplica {
  return recoveredReplica(1, { groupId: GROUP, memberId: FIRST, voters: [] }, overrides);
}

test('a desired member is created empty when the leader contacts it, and replies only after its descriptor is durable', async () => {
  const harness = new Ground();
  await harness.setDesired(members(1));
  assert.deepEqual(harness.here, [], 'the topology alone does not create the replica');
  harness.binlog.autoFlush = false;
  await harness.sendHeartbeat(FIRST);
  await harness.sendHeartbeat(FIRST);
  assert.deepEqual([harness.here, harness.events], [[], ['append birth']]);
  harness.binlog.autoFlush = true;
  harness.binlog.flush();
  await harness.clock.pass(5);
  await harness.sendHeartbeat(FIRST);
  assert.deepEqual(harness.here, [FIRST]);
  const slot = harness.replicas.get(GROUP)!;
  assert.deepEqual(slot.descriptor, { groupId: GROUP, tableId: 4, slot: 0, memberId: FIRST, voters: [] });
  assert.deepEqual(slot.status.configuration.voters, []);
  assert.ok(harness.events.indexOf('to 1: heartbeatReply') > harness.events.indexOf('durable'));
  await harness.clock.pass(60_000);
  assert.ok(!harness.events.some((event) => /ote/.test(event)), 'an empty replica never campaigns');
});

test('an empty replica replies to an append, so that the leader sends a snapshot', async () => {
  const harness = new Ground();
  await harness.setDesired(members(1));
  await harness.sendHeartbeat(FIRST);
  const append = { kind: 'append', previousIndex: 3, previousTerm: 5, commit: 3, entries: [] } as const;
  await harness.sendHeartbeat(FIRST, append);
  assert.equal(harness.events.at(-1), 'to 1: appendReply');
});

test('no replica is created for election messages, unknown groups, or members that are not desired on this node', async () => {
  const harness = new Ground();
  await harness.sendHeartbeat(FIRST);
  await harness.setDesired(members(2));
  await harness.sendHeartbeat(FIRST);
  await harness.sendHeartbeat(toMemberId(5, 1));
  await harness.sendHeartbeat(toMemberId(SELF, 0));
  await harness.sendHeartbeat(SECOND, { kind: 'preVote', lastIndex: 9, lastTerm: 9, transfer: false });
  await harness.sendHeartbeat(SECOND, { kind: 'vote', lastIndex: 9, lastTerm: 9, transfer: true });
  await harness.sendHeartbeat(SECOND, { kind: 'timeoutNow' });
  assert.deepEqual([harness.here, harness.events], [[], []]);
  await harness.sendHeartbeat(SECOND);
  assert.deepEqual(harness.here, [SECOND]);
});

test('a queued creation is skipped if the member is no longer wanted', async () => {
  const harness = new Ground();
  await harness.setDesired(members(1));
  harness.binlog.autoFlush = false;
  // Replicas are created and destroyed one at a time, so this creation delays the next.
  const held = harness.setDesired(members(1), [SELF]);
  await harness.clock.pass(5);
  await harness.sendHeartbeat(FIRST);
  assert.deepEqual(harness.events, ['append birth']);
  harness.binlog.autoFlush = true;
  harness.binlog.flush();
  await held;
  await harness.clock.pass(50);
  assert.deepEqual(harness.here, [toMemberId(SELF, 0)], 'a node has only one replica of a group');
});

test('a new member is created only after the older one is destroyed, and the older one is never recreated', async () => {
  const harness = new Ground();
  await harness.setDesired(members(1));
  await harness.sendHeartbeat(FIRST);
  await harness.setDesired(members(2));
  await harness.sendHeartbeat(SECOND, { term: 7 });
  assert.deepEqual(harness.here, [FIRST]);
  assert.equal(
    harness.heard.at(-1),
    '1 leads in 7',
    'the node learns which leader to ask for a removal proof',
  );
  await harness.clock.settle(harness.replicas.destroy(harness.replicas.get(GROUP)!, 7));
  assert.deepEqual(harness.here, []);
  const tombstones = harness.binlog.batches.flat().filter((record) => record.kind === 'tombstone');
  assert.deepEqual(
    tombstones.map(({ tombstone }) => decodeDescriptor(tombstone).memberId),
    [FIRST],
  );
  await harness.sendHeartbeat(FIRST, { term: 7 });
  assert.deepEqual(harness.here, []);
  await harness.sendHeartbeat(SECOND, { term: 7 });
  assert.deepEqual(harness.here, [SECOND]);
  await harness.setDesired(members(1));
  await harness.sendHeartbeat(FIRST, { term: 8 });
  assert.deepEqual(harness.here, [SECOND], 'the older member is not recreated, even if it is desired');
});

test('after a restart, a destroyed member is not recreated, but newer members are', async () => {
  const harness = new Ground();
  const recovered = recoveredEmpty({ tombstone: Buffer.from('x') });
  await harness.replicas.reopen(recovered, undefined);
  await harness.setDesired(members(1), [1, 2, SELF]);
  assert.deepEqual(harness.here, [], 'an initial voter is not created for a group that had a replica here');
  await harness.sendHeartbeat(FIRST);
  assert.deepEqual(harness.here, []);
  await harness.setDesired(members(2));
  await harness.sendHeartbeat(SECOND);
  assert.deepEqual(harness.here, [SECOND]);
});

test('an empty replica restarts without a configuration and does not campaign', async () => {
  const harness = new Ground();
  const recovered = recoveredEmpty({ hardState: { term: 5, votedFor: 0, commit: 0 } });
  await harness.replicas.reopen(recovered, undefined);
  const { status } = harness.replicas.get(GROUP)!;
  assert.deepEqual([status.role, status.term, status.configuration.voters], ['follower', 5, []]);
  await harness.clock.pass(60_000);
  assert.deepEqual(harness.events, []);
});

test("a removal proof older than the replica's term does not destroy it", async () => {
  const harness = new Ground();
  await harness.setDesired(members(1));
  await harness.sendHeartbeat(FIRST);
  await harness.sendHeartbeat(FIRST, { term: 6 });
  await harness.setDesired(members());
  const slot = harness.replicas.get(GROUP)!;
  await harness.clock.settle(harness.replicas.destroy(slot, 5));
  assert.deepEqual(harness.here, [FIRST]);
  await harness.clock.settle(harness.replicas.destroy(slot, 6));
  assert.deepEqual(harness.here, []);
});

test('only a leader that has applied an entry of its term, outside a joint configuration, gives a removal proof', async () => {
  const harness = new Ground();
  await harness.setDesired(undefined, [SELF]);
  const nonMember = toMemberId(9, 3);
  const proof = (): RemovalProof => harness.replicas.removalProof(GROUP, nonMember, 0);
  assert.equal(harness.replicas.removalProof(GROUP + 1, nonMember, 0).verdict, 'unknown', 'no replica here');
  assert.equal(proof().verdict, 'unknown', 'no leader yet');
  harness.binlog.autoFlush = false;
  await harness.clock.pass(5000);
  const slot = harness.replicas.get(GROUP)!;
  assert.equal(slot.isLeader, true);
  assert.equal(proof().verdict, 'unknown', "the leader's first entry is not durable yet");
  harness.binlog.autoFlush = true;
  harness.binlog.flush();
  await harness.clock.pass(20);
  const { lastIndex } = slot.status;
  assert.equal(proof().verdict, 'unknown', 'a proof needs a newer configuration entry');
  assert.equal(proof().verdict, 'unknown');
  await harness.clock.pass(20);
  assert.equal(slot.status.lastIndex, lastIndex + 1, 'the leader appends one configuration entry');
  assert.deepEqual(proof(), { verdict: 'removed', term: slot.status.term });
  assert.equal(harness.replicas.removalProof(GROUP, toMemberId(SELF, 0), 0).verdict, 'member');
  const learner = toMemberId(2, 1);
  slot.proposeConfiguration({ add: [], addLearners: [learner], remove: [], transition: 'auto' });
  await harness.clock.pass(20);
  assert.equal(harness.replicas.removalProof(GROUP, learner, 0).verdict, 'member', 'a learner is a member');
  slot.proposeConfiguration({ add: [], addLearners: [], remove: [learner], transition: 'auto' });
  await harness.clock.pass(20);
  assert.equal(
    harness.replicas.removalProof(GROUP, learner, 0).verdict,
    'unknown',
    'the proven configuration still includes the learner',
  );
  await harness.clock.pass(20);
  assert.equal(harness.replicas.removalProof(GROUP, learner, 0).verdict, 'removed');
  slot.proposeConfiguration({ add: [learner], addLearners: [], remove: [], transition: 'joint' });
  await harness.clock.pass(20);
  assert.ok(slot.status.configuration.votersOutgoing.length > 0);
  assert.equal(proof().verdict, 'unknown', 'joint');
});

test('if a removed member has a higher term than its group, the leader advances its term to give a proof', async () => {
  const harness = new Ground();
  await harness.setDesired(undefined, [SELF]);
  await harness.clock.pass(5000);
  const slot = harness.replicas.get(GROUP)!;
  const { term } = slot.status;
  const nonMember = toMemberId(9, 3);
  const requestProof = (): RemovalProof => harness.replicas.removalProof(GROUP, nonMember, term + 3);
  assert.equal(requestProof().verdict, 'unknown');
  await harness.clock.pass(20);
  assert.deepEqual(requestProof(), { verdict: 'removed', term });
  await harness.clock.pass(5000);
  assert.equal(requestProof().verdict, 'unknown', 'the proof must be confirmed again in the new term');
  await harness.clock.pass(20);
  assert.deepEqual(requestProof(), { verdict: 'removed', term: term + 4 });
  assert.equal(harness.replicas.removalProof(GROUP, toMemberId(SELF, 0), term + 99).verdict, 'member');
  assert.equal(slot.status.term, term + 4, "a query for a current member does not change the leader's term");
});

test('an undesired replica reports no leader, unless it is the leader itself', async () => {
  const harness = new Ground();
  await harness.setDesired(members(1));
  await harness.sendHeartbeat(FIRST);
  await harness.sendHeartbeat(FIRST);
  assert.deepEqual(harness.replicas.leadership(GROUP), { nodeId: 1, term: 5 });
  await harness.setDesired(members());
  assert.deepEqual(harness.replicas.leadership(GROUP), { nodeId: 0, term: 0 });
  const soleVoter = new Ground();
  await soleVoter.setDesired(undefined, [SELF]);
  await soleVoter.clock.pass(5000);
  await soleVoter.setDesired(members());
  assert.equal(soleVoter.replicas.leadership(GROUP).nodeId, SELF);
});

test('an undesired replica queries the known leader and other members in turn, and is destroyed only on a removal proof', async () => {
  const harness = new Ground();
  await harness.setDesired(members(1));
  await harness.sendHeartbeat(FIRST);
  await harness.sendHeartbeat(FIRST);
  const queried: number[] = [];
  let reply: RemovalProof = { verdict: 'member', term: 99 };
  let onlyLeader: number | undefined;
  const gc = new ReplicaGc({
    env: harness.env,
    node: { nodeId: SELF, members: () => [1, 2, 3, SELF] },
    replicas: harness.replicas,
    desired: () => desired,
    leaders: { get: () => ({ nodeId: 3, term: 5 }) },
    forwarder: {
      requestRemovalProof: (nodeId, groupId, memberId, term, onProof) => {
        assert.deepEqual([groupId, memberId, term], [GROUP, FIRST, 5]);
        queried.push(nodeId);
        onProof(onlyLeader === undefined || onlyLeader === nodeId ? reply : { verdict: 'unknown', term: 0 });
      },
    },
  });
  let desired: readonly MemberId[] | undefined = [1, 2, 3, FIRST];
  gc.start();
  await harness.clock.pass(10_000);
  desired = undefined;
  await harness.clock.pass(10_000);
  assert.deepEqual(
    [queried, harness.here],
    [[], [FIRST]],
    'no queries are sent while the replica is desired or its table is only missing',
  );
  desired = [1, 2, 3];
  await harness.setDesired(members());
  await harness.clock.pass(10_000);
  assert.deepEqual(new Set(queried), new Set([1, 2, 3]));
  assert.ok(queried.filter((nodeId) => nodeId === 3).length > queried.length / 3);
  reply = { verdict: 'unknown', term: 99 };
  await harness.clock.pass(5000);
  assert.deepEqual(harness.here, [FIRST]);
  onlyLeader = 2;
  await harness.clock.pass(10_000);
  queried.length = 0;
  await harness.clock.pass(10_000);
  assert.ok(
    queried.filter((nodeId) => nodeId === 2).length >= queried.length / 2,
    'the node that replied as leader is preferred',
  );
  onlyLeader = undefined;
  reply = { verdict: 'removed', term: 5 };
  await harness.clock.pass(5000);
  assert.deepEqual(harness.here, []);
  const { length } = queried;
  await harness.clock.pass(5000);
  assert.equal(queried.length, length);
  gc.close();
});
