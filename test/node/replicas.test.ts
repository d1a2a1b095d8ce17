/** How replicas come to be on a node and how they go: births and tombstones are durable before anyone can tell. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { TopologyView } from '../../src/node/topology/topology-view.js';
import { readStoredStates } from '../../src/slot/checkpoint/stored-states.js';
import { ALL_HASH_SLOTS } from '../../src/slot/model/position.js';
import { decodeDescriptor } from '../../src/slot/model/replica-descriptor.js';
import type { RecoveredReplica } from '../../src/storage/binlog/binlog.js';
import { recoveredReplica } from './recovered.js';
import { ReplicasHarness } from './replicas-harness.js';

const SELF = 1;

class Ground extends ReplicasHarness {
  protected override destination(to: number, groupId: number): string {
    return `${groupId} to ${to}`;
  }

  get groups(): number[] {
    return [...this.replicas.all].map(({ descriptor }) => descriptor.groupId);
  }
}

function topology(
  epoch: number,
  groups: Readonly<Record<number, readonly number[]>>,
  dropped: readonly number[] = [],
): TopologyView {
  const list = Object.entries(groups).map(([groupId, birthNodeIds]) => ({
    groupId: Number(groupId),
    birthNodeIds,
  }));
  const table = {
    tableId: 4,
    name: 't',
    slots: list.length,
    replicas: 1,
    mode: 'quorum' as const,
    groups: list,
  };
  return new TopologyView({
    clusterId: 'c',
    epoch,
    nodes: [],
    tables: list.length === 0 ? [] : [table],
    droppedTableIds: dropped,
  });
}

test('a replica is born where the birth set says so, once, and speaks only when its birth is durable', async () => {
  const ground = new Ground();
  ground.binlog.prompt = false;
  const following = ground.replicas.applyTopology(topology(1, { 10: [1, 2, 3], 11: [2, 3, 4] }), SELF);
  await ground.clock.pass(5000);
  assert.deepEqual([ground.groups, ground.events], [[], ['append birth']]);
  ground.binlog.prompt = true;
  ground.binlog.flush();
  await ground.clock.settle(following);
  await ground.clock.settle(
    ground.replicas.applyTopology(topology(2, { 10: [1, 2, 3], 11: [2, 3, 4] }), SELF),
  );
  await ground.clock.pass(5000);
  assert.deepEqual(ground.groups, [10]);
  assert.equal(ground.events.filter((event) => event === 'append birth').length, 1);
  assert.ok(ground.events.indexOf('10 to 2: preVote') > ground.events.indexOf('durable'));
  assert.deepEqual(ground.replicas.get(10)!.descriptor.voters, [1, 2, 3]);
});

test('a table that is merely missing loses nothing; one that is named as dropped goes, for good, tombstone first', async () => {
  const ground = new Ground();
  const descriptor = topology(1, { 10: [SELF] });
  await ground.clock.settle(ground.replicas.applyTopology(descriptor, SELF));
  await ground.clock.pass(3000);
  await ground.clock.settle(ground.checkpointer.runRound());
  await ground.clock.settle(ground.replicas.applyTopology(topology(2, {}), SELF));
  assert.deepEqual(ground.groups, [10]);
  ground.binlog.prompt = false;
  const burying = ground.replicas.applyTopology(topology(3, {}, [4]), SELF);
  await ground.clock.pass(100);
  assert.equal(ground.events.at(-1), 'append tombstone');
  assert.equal((await readStoredStates(ground.engine)).byReplica.size, 1);
  ground.binlog.prompt = true;
  ground.binlog.flush();
  await ground.clock.settle(burying);
  assert.equal((await readStoredStates(ground.engine)).byReplica.size, 0);
  await ground.clock.settle(ground.replicas.applyTopology(descriptor, SELF));
  assert.deepEqual(ground.groups, []);
});

test('what was buried or is damaged stays shut after a restart, and is not born again', async () => {
  const recovered = (replicaId: number, groupId: number, more: Partial<RecoveredReplica>): RecoveredReplica =>
    recoveredReplica(replicaId, { groupId, memberId: SELF, voters: [SELF] }, more);
  const ground = new Ground();
  await ground.replicas.reopen(recovered(1, 10, { tombstone: Buffer.from('x') }), undefined);
  await ground.replicas.reopen(recovered(2, 11, { corruptionReason: 'a frame is missing' }), undefined);
  await ground.replicas.reopen(recovered(3, 12, {}), undefined);
  await ground.clock.settle(
    ground.replicas.applyTopology(topology(1, { 10: [SELF], 11: [SELF], 12: [SELF], 13: [SELF] }), SELF),
  );
  assert.deepEqual(ground.groups, [12, 13]);
  const births = ground.binlog.batches.flat().filter((record) => record.kind === 'birth');
  assert.deepEqual(
    births.map(({ descriptor }) => decodeDescriptor(descriptor).groupId),
    [13],
  );
});

test('a message for another member, or another group, reaches nobody', async () => {
  const ground = new Ground();
  await ground.clock.settle(ground.replicas.applyTopology(topology(1, { 10: [1, 2, 3] }), SELF));
  const before = ground.replicas.get(10)!.status.term;
  const heartbeat = {
    kind: 'heartbeat',
    from: 2,
    term: 99,
    commit: 0,
    readRound: 0,
    sentAtMs: 0,
    quiesce: false,
  } as const;
  ground.replicas.receive(10, { ...heartbeat, to: 4294967296 + SELF });
  ground.replicas.receive(11, { ...heartbeat, to: SELF });
  assert.equal(ground.replicas.get(10)!.status.term, before);
  ground.replicas.receive(10, { ...heartbeat, to: SELF });
  assert.equal(ground.replicas.get(10)!.status.term, 99);
});

test('where a split is over and left no replica of the new slot here, one is created that votes when a candidate asks, and not before', async () => {
  const ground = new Ground();
  const cut = { groupId: 10, at: 8192, sisterId: 11 };
  const { topology: plain } = topology(1, { 10: [SELF] });
  const view = new TopologyView({
    ...plain,
    tables: plain.tables.map((table) => ({ ...table, cuts: [cut] })),
  });
  await ground.clock.settle(ground.replicas.applyTopology(view, SELF));
  await ground.clock.settle(ground.replicas.finishRecovery(view, SELF));
  await ground.clock.pass(1000);
  const ask = async (kind: 'preVote' | 'vote'): Promise<void> => {
    ground.replicas.receive(11, {
      kind,
      lastIndex: 5,
      lastTerm: 1,
      transfer: false,
      from: 2,
      to: SELF,
      term: 2,
    });
    await ground.clock.pass(100);
  };
  await ask('preVote');
  assert.deepEqual(ground.groups, [10]);
  const { splitMerge } = ground.replicas.get(10)!;
  const [from, at, to] = [ALL_HASH_SLOTS.from, cut.at, ALL_HASH_SLOTS.to];
  const newSlot = { groupId: 11, interval: { from: at, to }, keys: 0, members: [2, 3] };
  splitMerge.pauseWrites();
  splitMerge.propose({ kind: 'split', interval: { from, to: at }, newSlot });
  await ground.clock.pass(1000);
  assert.deepEqual(ground.groups, [10]);
  await ask('preVote');
  await ask('vote');
  await ground.clock.pass(10_000);
  assert.deepEqual(ground.groups, [10, 11]);
  const said = ground.events.filter((event) => event.startsWith('11 to'));
  assert.deepEqual(said, ['11 to 2: voteReply'], 'it never stands for election itself');
  const [vote] = ground.binlog.batches
    .flat()
    .filter((record) => record.kind === 'hardState')
    .slice(-1);
  assert.deepEqual([vote?.votedFor, vote?.term], [2, 2]);
});
