/**
 * Tests corrupt replicas. They are quarantined and reported to PM, and destroyed only after their group
 * proves that it has removed them. Only then may a replacement be created on the node.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { lostCommitsReason } from '../../src/cluster/lost-commits.js';
import type { GroupInfo, GroupMember } from '../../src/cluster/topology.js';
import { CORRUPTION_FILE, CorruptionLog } from '../../src/node/replicas/corrupt-replicas.js';
import { ReplicaGc } from '../../src/node/replicas/replica-gc.js';
import type { RemovalProof } from '../../src/node/routing/forwarder.js';
import type { MemberId, Message } from '../../src/raft/message.js';
import { decodeDescriptor, toMemberId } from '../../src/slot/model/replica-descriptor.js';
import type { RecoveredReplica } from '../../src/storage/binlog/binlog.js';
import { CorruptionError } from '../../src/storage/corruption.js';
import { SimFiles } from '../sim/sim-files.js';
import { recoveredReplica } from './recovered.js';
import { ReplicasHarness } from './replicas-harness.js';

const SELF = 1;
const GROUP = 10;
const FIRST = toMemberId(SELF, 0);
const SECOND = toMemberId(SELF, 1);

class Ground extends ReplicasHarness {
  constructor(
    readonly files = new SimFiles(),
    readonly corruptionLog = new CorruptionLog(files),
  ) {
    super(corruptionLog);
  }

  /** The reasons why the node's replicas are corrupt. */
  get corruptionReasons(): string[] {
    return [...this.replicas.corrupt.all].map(({ reason }) => reason);
  }

  get tombstones(): number[] {
    const records = this.binlog.batches.flat().filter((record) => record.kind === 'tombstone');
    return records.map(({ replicaId }) => replicaId);
  }

  applyGroups(...groups: readonly GroupInfo[]): Promise<void> {
    return this.clock.settle(this.replicas.applyTopology(this.view(...groups), SELF));
  }

  async sendHeartbeat(to: MemberId): Promise<void> {
    const heartbeat = { kind: 'heartbeat', from: 2, to, term: 5, commit: 0, readRound: 0, sentAtMs: 0 };
    this.replicas.receive(GROUP, heartbeat as Message);
    await this.clock.pass(20);
  }
}

function group(incarnation: number, groupId = GROUP, nodes: readonly number[] = [1, 2, 3]): GroupInfo {
  const members = nodes.map(
    (nodeId): GroupMember => ({ nodeId, incarnation: nodeId === SELF ? incarnation : 0 }),
  );
  return { groupId, birthNodeIds: nodes, members, nextIncarnation: incarnation + 1 };
}

function recovered(
  replicaId: number,
  overrides: Partial<RecoveredReplica>,
  groupId = GROUP,
): RecoveredReplica {
  const hardState = { term: 9, votedFor: 0, commit: 0 };
  return recoveredReplica(
    replicaId,
    { groupId, memberId: FIRST, voters: [1, 2, 3] },
    { hardState, ...overrides },
  );
}

test('a corrupt replica is silent, is reported as lost, is destroyed on any removal proof, and is then replaced', async () => {
  const harness = new Ground();
  await harness.replicas.reopen(recovered(1, { corruptionReason: 'segment 3 at 77' }), undefined);
  await harness.replicas.finishRecovery(harness.view(group(0)), SELF);
  await harness.applyGroups(group(0));
  assert.deepEqual(harness.corruptionReasons, ['segment 3 at 77']);
  assert.deepEqual(harness.replicas.lostMembers(), [
    { groupId: GROUP, incarnation: 0, why: 'segment 3 at 77' },
  ]);
  await harness.sendHeartbeat(FIRST);
  await harness.clock.pass(10_000);
  assert.deepEqual([harness.here, harness.events], [[], []]);
  await harness.applyGroups(group(1));
  assert.deepEqual(harness.replicas.lostMembers(), [], 'the topology now names a replacement');
  await harness.sendHeartbeat(SECOND);
  assert.deepEqual(harness.here, [], 'no replacement is created while the corrupt replica exists');
  let reply: RemovalProof = { verdict: 'member', term: 3 };
  const queried: number[] = [];
  const gc = new ReplicaGc({
    env: harness.env,
    node: { nodeId: SELF, members: () => [1, 2, 3] },
    replicas: harness.replicas,
    desired: () => [SECOND, 2, 3],
    leaders: { get: () => ({ nodeId: 2, term: 3 }) },
    forwarder: {
      requestRemovalProof: (nodeId, _groupId, memberId, _term, onProof) => {
        assert.equal(memberId, FIRST);
        queried.push(nodeId);
        onProof(reply);
      },
    },
  });
  gc.start();
  await harness.clock.pass(5000);
  assert.ok(queried.length > 0);
  assert.deepEqual(harness.tombstones, []);
  // The proof's term is older than the replica's own term, which no longer matters for a corrupt replica.
  reply = { verdict: 'removed', term: 3 };
  await harness.clock.pass(5000);
  assert.deepEqual(harness.tombstones, [1]);
  await harness.sendHeartbeat(SECOND);
  assert.deepEqual(harness.here, [SECOND]);
  gc.close();
});

test('later corruption does not hide that a replica has the last copy of acknowledged writes', async () => {
  const harness = new Ground();
  const reason = lostCommitsReason(6, 23, 4);
  await harness.corruptionLog.add(1, reason);
  await harness.replicas.reopen(recovered(1, { corruptionReason: 'segment 3 at 77' }), undefined);
  assert.deepEqual(harness.corruptionReasons, [reason]);
});

test('a corrupt row quarantines the replica without stopping the process, and the quarantine survives a restart', async () => {
  const harness = new Ground();
  await harness.applyGroups(group(0));
  const slot = harness.replicas.get(GROUP)!;
  slot.raft.campaign(harness.env.monotonicMs());
  harness.replicas.quarantine(slot, 'a row of state 1');
  await harness.clock.pass(10_000);
  const eventCount = harness.events.length;
  await harness.sendHeartbeat(FIRST);
  await harness.clock.pass(10_000);
  assert.equal(harness.events.length, eventCount, 'the replica sends no more messages');
  assert.deepEqual(harness.here, []);
  assert.deepEqual(harness.replicas.lostMembers(), [
    { groupId: GROUP, incarnation: 0, why: 'a row of state 1' },
  ]);
  const again = new Ground(harness.files.incarnation());
  await again.corruptionLog.load();
  await again.replicas.reopen(recovered(1, {}), undefined);
  assert.deepEqual([again.here, again.corruptionReasons], [[], ['a row of state 1']]);
  await again.applyGroups(group(1));
  const [corrupt] = again.replicas.corrupt.all;
  await again.clock.settle(again.replicas.destroyCorrupt(corrupt!));
  assert.equal(
    await again.files.readFile(CORRUPTION_FILE),
    undefined,
    'the corruption record is deleted with the replica',
  );
});

test('a replica whose state is unreadable at startup is quarantined', async () => {
  const harness = new Ground();
  const meta = {
    appliedIndex: 0,
    appliedTerm: 0,
    timeMs: 0,
    keys: 1,
    configuration: {
      voters: [1, 2, 3],
      votersOutgoing: [],
      learners: [],
      learnersNext: [],
      autoLeave: false,
    },
  };
  harness.engine.iterate = () => ({
    next: () => Promise.reject(new CorruptionError('the row 00')),
    close: () => Promise.resolve(),
  });
  await harness.replicas.reopen(recovered(1, {}), { stateId: 7, meta });
  assert.deepEqual([harness.here, harness.corruptionReasons], [[], ['the row 00']]);
});

test('if a descriptor is lost, every group that it could belong to is reported as lost and not recreated', async () => {
  const harness = new Ground();
  await harness.replicas.reopen(recovered(1, {}, 11), undefined);
  await harness.replicas.reopen(
    recovered(2, { descriptor: Buffer.alloc(0), corruptionReason: 'segment 1 is missing' }),
    undefined,
  );
  const groups = [group(0), group(0, 11), group(2, 12), group(0, 13, [2, 3, 4])];
  await harness.clock.settle(harness.replicas.finishRecovery(harness.view(...groups), SELF));
  await harness.applyGroups(...groups);
  assert.deepEqual(harness.here, [FIRST], 'group 11 is identified by its descriptor');
  const lost = harness.replicas.lostMembers().map(({ groupId, incarnation }) => `${groupId}.${incarnation}`);
  assert.deepEqual(lost, ['10.0', '12.2']);
  const records = harness.binlog.batches.flat();
  const descriptors = records.flatMap((record) =>
    record.kind === 'birth' ? [decodeDescriptor(record.descriptor)] : [],
  );
  assert.deepEqual(
    descriptors.map(({ groupId, memberId }) => [groupId, memberId]),
    [
      [10, FIRST],
      [12, toMemberId(SELF, 2)],
    ],
  );
  assert.ok(records.findIndex(({ replicaId, kind }) => kind === 'tombstone' && replicaId === 2) > 0);
  assert.deepEqual(records.at(-1)!.replicaId, 2, "the unidentified replica's tombstone is written last");
});

test('if frames of unknown replicas are lost, missing replicas are reported as lost', async () => {
  const harness = new Ground();
  harness.replicas.unidentified.suspectLoss('binlog/00000001.seg at 32');
  await harness.clock.settle(harness.replicas.finishRecovery(harness.view(group(0)), SELF));
  await harness.applyGroups(group(0));
  assert.deepEqual(harness.here, [], 'a voter that may have voted is not recreated');
  assert.equal(harness.replicas.lostMembers().length, 1);
});

test('startup fails if all slots are corrupt and have no other replica, and continues if another slot is intact', async () => {
  const singleReplica = group(0, GROUP, [SELF]);
  const harness = new Ground();
  await harness.replicas.reopen(recovered(1, { corruptionReason: 'segment 3 at 77' }), undefined);
  await assert.rejects(
    harness.replicas.finishRecovery(harness.view(singleReplica), SELF),
    /every slot on this node \(1 in total\) is corrupt and has no other replica.*slot 0 of table 4: segment 3 at 77/,
  );
  const other = new Ground();
  await other.replicas.reopen(recovered(1, { corruptionReason: 'segment 3 at 77' }), undefined);
  await other.replicas.reopen(recovered(2, {}, 11), undefined);
  await other.replicas.finishRecovery(other.view(singleReplica, group(0, 11)), SELF);
  assert.equal(other.here.length, 1);
  const unidentified = new Ground();
  await unidentified.replicas.reopen(
    recovered(2, { descriptor: Buffer.alloc(0), corruptionReason: 'lost' }),
    undefined,
  );
  await assert.rejects(
    unidentified.replicas.finishRecovery(unidentified.view(singleReplica), SELF),
    /has the only replica of slot 0 of table 4/,
  );
  assert.deepEqual(unidentified.tombstones, [], 'no replica is destroyed');
});
