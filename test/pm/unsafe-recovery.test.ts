/**
 * Tests unsafe recovery of a slot that has lost quorum. The most up-to-date surviving replica becomes the
 * only voter, and the lost replicas are abandoned permanently. Recovery is rejected while the slot can still
 * recover by itself.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FEATURE_LEVEL } from '../../src/cluster/features.js';
import { isAbandoned } from '../../src/cluster/group-members.js';
import type { GroupMember, ReplicaReport } from '../../src/cluster/topology.js';
import { PmError } from '../../src/pm/errors.js';
import { initialClusterRecord, type State } from '../../src/pm/model.js';
import type { ReplicasView } from '../../src/pm/replicas/quorum.js';
import { planUnsafeRecovery } from '../../src/pm/replicas/unsafe-recovery.js';

const GROUP = 7;

function stateOf(nodes: number): State {
  const ids = Array.from({ length: nodes }, (_, at) => at + 1);
  const endpoint = { host: 'h', peerPort: 1, respPort: 2, clusterPort: 3, httpPort: 4, zone: '' };
  const groups = [{ groupId: GROUP, birthNodeIds: ids }];
  const table = { tableId: 0, name: 'default', slots: 1, replicas: nodes, mode: 'quorum', groups } as const;
  return {
    cluster: initialClusterRecord('c'),
    nodes: ids.map((nodeId) => ({
      ...{ nodeId, name: `node-${nodeId}`, registrationKey: `${nodeId}`, featureLevel: FEATURE_LEVEL },
      ...endpoint,
    })),
    removedNodes: [],
    tables: [table],
    users: [],
    operations: [],
  };
}

interface FakeReplica {
  readonly alive: boolean;
  readonly last: readonly [term: number, index: number];
  readonly commitIndex?: number;
  readonly voters?: readonly GroupMember[];
}

/** Builds a view in which `replicas[0]` is on node 1, and so on. */
function viewOf(replicas: readonly FakeReplica[]): ReplicasView {
  const replicaOn = (nodeId: number): FakeReplica | undefined => replicas[nodeId - 1];
  return {
    isAlive: (nodeId) => replicaOn(nodeId)?.alive === true,
    leaderOf: () => undefined,
    getCorruption: () => undefined,
    nodesWithReplica: () => replicas.map((_, at) => at + 1),
    replicaOf: (nodeId): ReplicaReport | undefined => {
      const replica = replicaOn(nodeId);
      if (replica === undefined) return undefined;
      const [lastTerm, lastIndex] = replica.last;
      const { commitIndex = 0, voters } = replica;
      const base = { groupId: GROUP, leaderNodeId: 0, term: 9, appliedIndex: 0, keys: 0 };
      const configuration = voters && { configuration: { voters, learners: [], joint: false } };
      return { ...base, role: 'follower', lastTerm, lastIndex, commitIndex, ...configuration };
    },
  };
}

function assertRejected(state: State, view: ReplicasView, message: RegExp): void {
  assert.throws(
    () => planUnsafeRecovery(state, 'default', 0, view),
    (error) =>
      error instanceof PmError && error.code === 'FAILED_PRECONDITION' && message.test(error.message),
  );
}

const member = (nodeId: number, incarnation = 0): GroupMember => ({ nodeId, incarnation });

test('the most up-to-date survivor is chosen by last term, then by last index', () => {
  const view = viewOf([
    { alive: true, last: [3, 900] },
    { alive: true, last: [4, 800] },
    { alive: false, last: [4, 900], commitIndex: 812 },
    { alive: false, last: [4, 850] },
    { alive: false, last: [4, 850] },
  ]);
  const { change, survivorNodeId, text } = planUnsafeRecovery(stateOf(5), 'default', 0, view);
  assert.equal(survivorNodeId, 2);
  assert.match(
    text,
    /slot 0 of table default: node 2 \(node-2\) becomes the only voter; acknowledged writes in at least 12 log entries/,
  );
  const [group] = change.putTable!.groups;
  assert.deepEqual(group!.recovery, {
    survivor: member(2),
    givenUp: [member(3), member(4), member(5)],
    fence: { incarnation: 1, groupId: 1, spared: [member(1), member(2)] },
  });
  assert.deepEqual(group!.members, [member(2), member(1, 1)], 'the others come back as new members');
});

test('if the chosen survivor is lost before it leads, a remaining voter without a quorum is chosen instead', () => {
  const voters = [member(1), member(2), member(3)];
  const configuration = { voters, learners: [member(4, 1)], joint: false };
  const viewWithLive = (...alive: readonly number[]): ReplicasView => {
    const view = viewOf([1, 2, 3, 4].map((id) => ({ alive: alive.includes(id), last: [4, id], voters })));
    return { ...view, replicaOf: (id) => ({ ...view.replicaOf(id, GROUP)!, configuration }) };
  };
  const before = stateOf(4);
  const { change, survivorNodeId } = planUnsafeRecovery(before, 'default', 0, viewWithLive(3, 4));
  assert.equal(survivorNodeId, 4);
  const state = { ...before, tables: [change.putTable!] };
  assert.equal(planUnsafeRecovery(state, 'default', 0, viewWithLive(3)).survivorNodeId, 3);
});

test('the voters are taken from the last reported configuration, even if the desired members have changed', () => {
  const voters = [member(1, 4), member(2, 5), member(3, 6)];
  const view = viewOf([
    { alive: true, last: [2, 10] },
    { alive: false, last: [2, 10], voters },
    { alive: false, last: [2, 10] },
  ]);
  const [group] = planUnsafeRecovery(stateOf(3), 'default', 0, view).change.putTable!.groups;
  assert.deepEqual(group!.recovery?.survivor, member(1, 4));
  // The failed desired members follow the failed voters.
  assert.deepEqual(group!.recovery?.givenUp, [member(2, 5), member(3, 6), member(2), member(3)]);
});

test('desired members that never joined do not count toward the quorum', () => {
  const before = stateOf(3);
  const [table] = before.tables;
  const members = [member(1), member(4, 1), member(5, 2)];
  const node = before.nodes[0]!;
  const state = {
    ...before,
    nodes: [...before.nodes, { ...node, nodeId: 4 }, { ...node, nodeId: 5 }],
    tables: [{ ...table!, groups: [{ ...table!.groups[0]!, members, nextIncarnation: 3 }] }],
  };
  const voters = [member(1), member(2), member(3)];
  const view = viewOf([{ alive: true, last: [2, 10], voters }]);
  const isAlive = (nodeId: number): boolean => [1, 4, 5].includes(nodeId);
  const [group] = planUnsafeRecovery(state, 'default', 0, { ...view, isAlive }).change.putTable!.groups;
  assert.deepEqual(group!.recovery, {
    survivor: member(1),
    givenUp: [member(2), member(3)],
    fence: { incarnation: 3, groupId: 1, spared: [member(1)] },
  });
});

test('the fence abandons every older member but the surviving ones', () => {
  const voters = [1, 2, 3, 4].map((nodeId) => member(nodeId));
  const view = viewOf([1, 2, 3, 4].map((id) => ({ alive: id <= 2, last: [2, 10], voters })));
  const before = stateOf(4);
  const [table] = before.tables;
  const groups = [{ ...table!.groups[0]!, members: voters, nextIncarnation: 101 }];
  const { change } = planUnsafeRecovery({ ...before, tables: [{ ...table!, groups }] }, 'default', 0, view);
  const { recovery, members } = change.putTable!.groups[0]!;
  const candidates = [...voters, member(3, 1), member(9, 100), member(3, 102), ...members!];
  const abandoned = candidates.filter((candidate) => isAbandoned(recovery, candidate));
  assert.deepEqual(abandoned, [member(3), member(4), member(3, 1), member(9, 100)]);
});

test('a learner is chosen if it is the only survivor', () => {
  const voters = [member(1), member(2), member(3)];
  const configuration = { voters, learners: [member(4, 1)], joint: false };
  const view = viewOf([
    { alive: false, last: [2, 10], voters },
    { alive: false, last: [2, 10], voters },
    { alive: false, last: [2, 10], voters },
    { alive: true, last: [2, 9], voters },
  ]);
  const replicaOf = (nodeId: number): ReplicaReport | undefined => {
    const report = view.replicaOf(nodeId, GROUP);
    return report && { ...report, configuration, ...(nodeId === 4 && { role: 'learner' }) };
  };
  const { survivorNodeId } = planUnsafeRecovery(stateOf(4), 'default', 0, { ...view, replicaOf });
  assert.equal(survivorNodeId, 4);
});

test('a joint configuration also needs a majority of the outgoing voters', () => {
  const configuration = {
    voters: [member(1), member(4, 1), member(5, 2)],
    votersOutgoing: [member(1), member(2), member(3)],
    learners: [],
    joint: true,
  };
  const alive: FakeReplica = { alive: true, last: [2, 10] };
  const lost: FakeReplica = { alive: false, last: [2, 10] };
  const view = viewOf([alive, lost, lost, alive, alive]);
  const replicaOf = (nodeId: number): ReplicaReport => ({ ...view.replicaOf(nodeId, GROUP)!, configuration });
  const { recovery } = planUnsafeRecovery(stateOf(5), 'default', 0, { ...view, replicaOf }).change.putTable!
    .groups[0]!;
  assert.deepEqual(recovery?.givenUp, [member(2), member(3)]);
});

test('recovery is rejected if the slot has a quorum or no survivor', () => {
  const alive: FakeReplica = { alive: true, last: [1, 1] };
  const lost: FakeReplica = { alive: false, last: [1, 1] };
  assertRejected(stateOf(3), viewOf([alive, alive, lost]), /has a quorum \(2 of 3 replicas available\)/);
  assertRejected(stateOf(3), viewOf([lost, lost, lost]), /no live node has a usable replica/);
});
