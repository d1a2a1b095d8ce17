/** Tests `talus pm recover` with replicas that are behind the topology, missing, or in the middle of a merge. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { ReplicaRange } from '../../src/cluster/replica-range.js';
import type { Merge, Position, TableInfo, Topology } from '../../src/cluster/topology.js';
import { describeRangeMismatches, withReplicaLayout } from '../../src/pm/slots/recovered-layout.js';
import type { ListRangesResponse } from '../../src/rpc/generated/placement.js';
import { decodeReplicaRange, encodeReplicaRange } from '../../src/rpc/placement/replica-range-wire.js';
import { topologyService } from '../../src/rpc/services/topology-service.js';
import { ALL_NAMES } from '../../src/slot/model/position.js';
import { address } from './pm-harness.js';

const END = 16_384;
const voters = [{ nodeId: 1, incarnation: 0 }];
/** Group 2 has been merged into another. */
const table: TableInfo = {
  ...{ tableId: 0, name: 'default', slots: 2, replicas: 1, mode: 'quorum', starts: [0, 8000] },
  groups: [1, 3].map((groupId) => ({ groupId, birthNodeIds: [1] })),
};
const saved: Topology = {
  clusterId: 'c',
  epoch: 5,
  nodes: [{ nodeId: 1, ...address('a', 7000) }],
  tables: [table],
};

function replica(groupId: number, from: Position, to: Position, merge?: Merge): ReplicaRange {
  return {
    tableId: 0,
    groupId,
    incarnation: 0,
    appliedIndex: 10,
    range: { from, to },
    voters,
    isMergedAway: false,
    ...(merge && { merge }),
  };
}

function recover(...replicas: ReplicaRange[]) {
  const ranges = new Map([[1, replicas]]);
  const topology = withReplicaLayout(saved, ranges);
  return { table: topology.tables[0]!, warnings: describeRangeMismatches(topology, ranges) };
}

test('replicas that are behind the topology, or belong to another table, change nothing', () => {
  const behind = { ...replica(1, 0, END), appliedIndex: 9 };
  const others = [replica(2, 4000, 8000), { ...replica(9, 100, END), tableId: 7 }];
  assert.deepEqual(recover(behind, replica(1, 0, 8000), ...others), { table, warnings: [] });
  assert.deepEqual(recover(), { table, warnings: [] });
});

test('a split whose new slot has no surviving replica is reported, and other splits are still recovered', () => {
  const { table: after, warnings } = recover(
    replica(1, 0, 100),
    replica(3, 8000, 9000),
    replica(5, 9000, END),
  );
  assert.deepEqual(after.starts, [0, 8000, 9000]);
  assert.equal(warnings.length, 1);
  assert.match(warnings[0]!, /replicas of slot 0 of table default missed a part/);
});

test('the source of a merge stays in the table if no target that has its keys survives', () => {
  const { table: after, warnings } = recover({
    ...replica(1, 0, 8000, { groupId: 3, guestId: 1 }),
    isMergedAway: true,
  });
  assert.deepEqual(after, { ...table, merges: [{ groupId: 3, guestId: 1 }] });
  assert.deepEqual(warnings, []);
});

test('a merge that the replicas have begun is planned once', () => {
  const merge = { groupId: 1, guestId: 3 };
  assert.deepEqual(recover(replica(1, 0, 8000, merge), replica(3, 8000, END, merge)), {
    table: { ...table, merges: [merge] },
    warnings: [],
  });
});

test('a merge that some replicas have applied stays pending for the others', () => {
  const merge = { groupId: 1, guestId: 3 };
  assert.deepEqual(recover(replica(1, 0, END), { ...replica(3, 8000, END, merge), isMergedAway: true }), {
    table: { ...table, merges: [merge] },
    warnings: [],
  });
});

test('a slot without replicas counts as merged only if all of its nodes have reported', () => {
  assert.deepEqual(recover(replica(1, 0, END)).table.starts, [0]);
  const groups = [table.groups[0]!, { groupId: 3, birthNodeIds: [1, 2] }];
  const withSilentNode = { ...saved, tables: [{ ...table, groups }] };
  assert.deepEqual(withReplicaLayout(withSilentNode, new Map([[1, [replica(1, 0, END)]]])), withSilentNode);
});

test('an unapplied split is planned, unless the table already has its new slot', () => {
  const known = { groupId: 1, at: 8000, sisterId: 3 };
  assert.deepEqual(recover({ ...replica(1, 0, END), split: known }), { table, warnings: [] });
  const split = { groupId: 1, at: 100, sisterId: 4 };
  const longerLog = { ...replica(1, 0, 8000), appliedIndex: 9, split };
  assert.deepEqual(recover(replica(1, 0, 8000), longerLog), {
    table: { ...table, cuts: [split] },
    warnings: [],
  });
});

test('replicas that an unsafe recovery has abandoned are ignored', () => {
  const givenUp = [
    { nodeId: 2, incarnation: 0 },
    { nodeId: 1, incarnation: 7 },
  ];
  const groups = table.groups.map((group) => ({ ...group, recovery: { survivor: voters[0]!, givenUp } }));
  const recovered = { ...saved, tables: [{ ...table, groups }], nextGroupId: 1_000_000 };
  const current = [replica(1, 0, 8000), replica(3, 8000, END)];
  const histories: ReplicaRange[][] = [
    [replica(1, 0, END), { ...replica(3, 8000, END, { groupId: 1, guestId: 3 }), isMergedAway: true }],
    [replica(1, 0, 100), replica(4, 100, 8000)],
    [{ ...replica(1, 0, 8000), split: { groupId: 1, at: 100, sisterId: 1_000_000 } }],
  ];
  for (const history of histories) {
    const stale = history.map((other) => ({ ...other, appliedIndex: 99 }));
    const onOtherNode = new Map([
      [1, current],
      [2, stale],
    ]);
    const replaced = new Map([[1, stale.map((other) => ({ ...other, incarnation: 7 }))]]);
    for (const ranges of [onOtherNode, replaced]) {
      assert.deepEqual(withReplicaLayout(recovered, ranges), recovered);
      assert.deepEqual(describeRangeMismatches(recovered, ranges), []);
    }
  }
});

test('a lagging replica does not repeat a split that a merge has undone', () => {
  const lagging = { ...replica(1, 0, 8000), split: { groupId: 1, at: 4000, sisterId: 2 } };
  assert.deepEqual(recover(lagging), { table, warnings: [] });
});

test('a slot stays in the table while its replicas are being moved to a node that is behind', () => {
  const ranges = new Map([
    [1, [{ ...replica(1, 0, END), appliedIndex: 2 }]],
    [2, [replica(1, 0, 8000), replica(3, 8000, END)]],
  ]);
  assert.deepEqual(withReplicaLayout(saved, ranges), saved);
  assert.deepEqual(describeRangeMismatches(saved, ranges), []);
});

test('a removed replica neither removes a slot nor causes a warning', () => {
  const ranges = new Map([
    [1, []],
    [2, [replica(1, 0, END)]],
  ]);
  assert.deepEqual(withReplicaLayout(saved, ranges), saved);
  assert.deepEqual(describeRangeMismatches(saved, ranges), []);
});

test('a split stays pending if its new slot needs a voter on a node that has skipped it', () => {
  const right = { ...replica(4, 100, 8000), voters: [1, 2, 3].map((nodeId) => ({ nodeId, incarnation: 0 })) };
  const ranges = new Map([
    [1, [replica(1, 0, 100), right]],
    [2, [replica(1, 0, 100)]],
  ]);
  const cuts = [{ groupId: 1, at: 100, sisterId: 4 }];
  const pending = { ...saved, tables: [{ ...table, cuts }] };
  assert.deepEqual(withReplicaLayout(saved, ranges), pending);
  assert.deepEqual(withReplicaLayout(pending, ranges), pending);
});

test('only a split whose original slot has another split pending counts as applied instead', () => {
  const three = [1, 2, 3].map((nodeId) => ({ nodeId, incarnation: 0 }));
  const originals = [replica(1, 0, 100), replica(3, 8000, 9000)];
  const created = [replica(5, 100, 4000), replica(6, 9000, END)].map((right) => ({
    ...right,
    voters: three,
  }));
  const ranges = new Map([
    [1, [...originals, ...created]],
    [2, originals],
  ]);
  const cuts = [{ groupId: 1, at: 4000, sisterId: 4 }];
  const [after] = withReplicaLayout(
    { ...saved, nextGroupId: 5, tables: [{ ...table, cuts }] },
    ranges,
  ).tables;
  assert.deepEqual(after!.starts, [0, 8000, 100]);
  assert.equal(after!.groups[2]!.groupId, 5);
  assert.deepEqual(after!.cuts, [...cuts, { groupId: 3, at: 9000, sisterId: 6 }]);
});

test('ranges survive the wire', () => {
  const ranges = [
    { ...replica(1, 0, END), split: { groupId: 1, at: 5, sisterId: 4 }, isMergedAway: true },
    replica(2, '', '\x00\xff', { groupId: 2, guestId: 3 }),
    replica(3, '\x00\xff', ALL_NAMES.to),
  ];
  const method = topologyService().ListRanges!;
  const bytes = method.responseSerialize({ replicas: ranges.map(encodeReplicaRange) });
  const { replicas } = method.responseDeserialize(bytes) as ListRangesResponse;
  assert.deepEqual(replicas.map(decodeReplicaRange), ranges);
});

test('the new slot of a split inherits the fence only of a recovery during which the split was pending', () => {
  const recoveryOfNewSlot = (firstLaterId: number) => {
    const fence = { incarnation: 5, groupId: firstLaterId, spared: voters };
    const groups = table.groups.map((group) => ({
      ...group,
      recovery: { survivor: voters[0]!, givenUp: [], fence },
    }));
    const topology = {
      ...saved,
      tables: [{ ...table, groups, cuts: [{ groupId: 1, at: 100, sisterId: 4 }] }],
    };
    const ranges = new Map([[1, [replica(1, 0, 100), replica(4, 100, 8000), replica(3, 8000, END)]]]);
    return withReplicaLayout(topology, ranges).tables[0]!.groups[2]!.recovery;
  };
  assert.deepEqual(recoveryOfNewSlot(5)?.fence, { incarnation: 1, groupId: 5, spared: voters });
  assert.equal(recoveryOfNewSlot(4), undefined);
});
