/**
 * A slot has lost its majority: the freshest copy that is left goes on, the others are given up for good, and nothing of it is offered while
 * the slot may come back by itself.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FEATURE_LEVEL } from '../../src/cluster/features.js';
import type { GroupMember, ReplicaReport } from '../../src/cluster/topology.js';
import { PmError } from '../../src/pm/errors.js';
import { initialClusterRecord, type State } from '../../src/pm/model.js';
import type { ReplicasView } from '../../src/pm/replicas/quorum.js';
import { planUnsafeRecovery } from '../../src/pm/replicas/unsafe-recovery.js';

const GROUP = 7;

function stateOf(nodes: number, featureLevel = FEATURE_LEVEL): State {
  const ids = Array.from({ length: nodes }, (_, at) => at + 1);
  const places = { host: 'h', peerPort: 1, respPort: 2, clusterPort: 3, httpPort: 4, zone: '' };
  const groups = [{ groupId: GROUP, birthNodeIds: ids }];
  const table = { tableId: 0, name: 'default', slots: 1, replicas: nodes, mode: 'quorum', groups } as const;
  return {
    cluster: initialClusterRecord('c'),
    nodes: ids.map((nodeId) => ({
      ...{ nodeId, name: `node-${nodeId}`, registrationKey: `${nodeId}`, featureLevel },
      ...places,
    })),
    removedNodes: [],
    tables: [table],
    users: [],
    operations: [],
  };
}

interface Copy {
  readonly alive: boolean;
  readonly last: readonly [term: number, index: number];
  readonly commitIndex?: number;
  readonly voters?: readonly GroupMember[];
}

/** By node, from 1 on. */
function viewOf(copies: readonly Copy[]): ReplicasView {
  const of = (nodeId: number): Copy | undefined => copies[nodeId - 1];
  return {
    isAlive: (nodeId) => of(nodeId)?.alive === true,
    leaderOf: () => undefined,
    getCorruption: () => undefined,
    nodesWithReplica: () => copies.map((_, at) => at + 1),
    replicaOf: (nodeId): ReplicaReport | undefined => {
      const copy = of(nodeId);
      if (copy === undefined) return undefined;
      const [lastTerm, lastIndex] = copy.last;
      const { commitIndex = 0, voters } = copy;
      const told = { groupId: GROUP, leaderNodeId: 0, term: 9, appliedIndex: 0, keys: 0 };
      const configuration = voters && { configuration: { voters, learners: [], joint: false } };
      return { ...told, role: 'follower', lastTerm, lastIndex, commitIndex, ...configuration };
    },
  };
}

function rejected(state: State, view: ReplicasView, message: RegExp): void {
  assert.throws(
    () => planUnsafeRecovery(state, 'default', 0, view),
    (error) =>
      error instanceof PmError && error.code === 'FAILED_PRECONDITION' && message.test(error.message),
  );
}

const member = (nodeId: number, incarnation = 0): GroupMember => ({ nodeId, incarnation });

test('the freshest of those left goes on: by the term of its last entry, then by the length of its log', () => {
  const view = viewOf([
    { alive: true, last: [3, 900] },
    { alive: true, last: [4, 800] },
    { alive: false, last: [4, 900], commitIndex: 812 },
    { alive: false, last: [4, 850] },
    { alive: false, last: [4, 850] },
  ]);
  const { change, survivorNodeId, text } = planUnsafeRecovery(stateOf(5), 'default', 0, view);
  assert.equal(survivorNodeId, 2);
  assert.match(text, /slot 0 of default: node 2 \(node-2\) goes on alone; at least 12 log entries/);
  const [group] = change.putTable!.groups;
  assert.deepEqual(group!.recovery, {
    survivor: member(2),
    givenUp: [member(3), member(4), member(5)],
  });
  assert.deepEqual(group!.members, [member(2), member(1, 1)], 'the others come back as new members');
});

test('the copy that was to go on is lost before it leads: a voter that is left can not lead by itself, and goes on instead', () => {
  const voters = [member(1), member(2), member(3)];
  const configuration = { voters, learners: [member(4, 1)], joint: false };
  const left = (...alive: readonly number[]): ReplicasView => {
    const view = viewOf([1, 2, 3, 4].map((id) => ({ alive: alive.includes(id), last: [4, id], voters })));
    return { ...view, replicaOf: (id) => ({ ...view.replicaOf(id, GROUP)!, configuration }) };
  };
  const before = stateOf(4);
  const { change, survivorNodeId } = planUnsafeRecovery(before, 'default', 0, left(3, 4));
  assert.equal(survivorNodeId, 4);
  const state = { ...before, tables: [change.putTable!] };
  assert.equal(planUnsafeRecovery(state, 'default', 0, left(3)).survivorNodeId, 3);
});

test('the last leader says who voted, whoever is desired since', () => {
  const voters = [member(1, 4), member(2, 5), member(3, 6)];
  const view = viewOf([
    { alive: true, last: [2, 10] },
    { alive: false, last: [2, 10], voters },
    { alive: false, last: [2, 10] },
  ]);
  const [group] = planUnsafeRecovery(stateOf(3), 'default', 0, view).change.putTable!.groups;
  assert.deepEqual(group!.recovery?.survivor, member(1, 4));
  assert.deepEqual(group!.recovery?.givenUp, [member(2, 5), member(3, 6)]);
});

test('what the copies say counts, and not who is desired: of those nobody may ever have come', () => {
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
  assert.deepEqual(group!.recovery, { survivor: member(1), givenUp: [member(2), member(3)] });
});

test('a copy that was being made may be all that is left', () => {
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

test('in the middle of a change of voters a majority of those before is needed, too', () => {
  const configuration = {
    voters: [member(1), member(4, 1), member(5, 2)],
    votersOutgoing: [member(1), member(2), member(3)],
    learners: [],
    joint: true,
  };
  const alive: Copy = { alive: true, last: [2, 10] };
  const lost: Copy = { alive: false, last: [2, 10] };
  const view = viewOf([alive, lost, lost, alive, alive]);
  const replicaOf = (nodeId: number): ReplicaReport => ({ ...view.replicaOf(nodeId, GROUP)!, configuration });
  const { recovery } = planUnsafeRecovery(stateOf(5), 'default', 0, { ...view, replicaOf }).change.putTable!
    .groups[0]!;
  assert.deepEqual(recovery?.givenUp, [member(2), member(3)]);
});

test('a slot that may come back by itself, or of which nothing is left, is refused', () => {
  const alive: Copy = { alive: true, last: [1, 1] };
  const lost: Copy = { alive: false, last: [1, 1] };
  rejected(stateOf(3), viewOf([alive, alive, lost]), /has a quorum \(2 of 3 replicas available\)/);
  rejected(stateOf(3), viewOf([lost, lost, lost]), /no live node has a usable replica/);
  rejected(
    stateOf(3, 1),
    viewOf([alive, lost, lost]),
    /node 1 \(node-1\) runs a version that does not support unsafe recovery; upgrade it first/,
  );
});
