/** Tests that topologies and reports survive the wire encoding of the placement service. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import type { Activity } from '../../src/cluster/activity.js';
import type { Topology } from '../../src/cluster/topology.js';
import { applyTopologyChange, diffTopology } from '../../src/cluster/topology-change.js';
import { chooseLoadSplitKey } from '../../src/pm/slots/load-split-key.js';
import {
  decodeReport,
  encodeReport,
  placementService,
  type SessionRequest,
  type SessionResponse,
} from '../../src/rpc/placement/placement-wire.js';
import type { ReportDelta } from '../../src/rpc/placement/report-delta.js';
import { decodeTopologyChange, encodeTopologyChange } from '../../src/rpc/placement/topology-change-wire.js';
import { decodeTopology, encodeTopology } from '../../src/rpc/placement/topology-wire.js';
import { ALL_NAMES } from '../../src/slot/model/position.js';

const PLAIN = { noNullPrototype: true } as const;
const id = fc.integer({ min: 1, max: 2 ** 32 });
const member = fc.record({ nodeId: id, incarnation: fc.nat(2 ** 21 - 1) }, PLAIN);
const members = fc.array(member, { minLength: 1, maxLength: 5 });
const fence = fc.record({ incarnation: fc.nat(2 ** 21 - 1), groupId: id, spared: members }, PLAIN);
const recovery = fc.record(
  { survivor: member, givenUp: members, fence },
  { ...PLAIN, requiredKeys: ['survivor', 'givenUp'] },
);
const group = fc.oneof(
  fc.record({ groupId: id, birthNodeIds: fc.array(id, { maxLength: 3 }) }, PLAIN),
  fc.record({ groupId: id, birthNodeIds: fc.array(id), members, nextIncarnation: id }, PLAIN),
  fc.record(
    {
      ...{ groupId: id, birthNodeIds: fc.array(id), members, nextIncarnation: id },
      recovery,
    },
    PLAIN,
  ),
);
const NODE = {
  name: 'n',
  host: 'h',
  peerPort: 1,
  respPort: 2,
  clusterPort: 3,
  httpPort: 4,
  zone: 'z',
};
const topology: fc.Arbitrary<Topology> = fc.array(group, { minLength: 1, maxLength: 4 }).map((groups) => ({
  clusterId: 'c',
  epoch: 7,
  nodes: groups.map((_, at) => ({
    ...NODE,
    nodeId: at + 1,
    ...(at % 2 === 0 ? {} : { machine: `m${at}`, registeredEpoch: at }),
  })),
  removedNodeIds: [3, 9],
  tables: [
    {
      tableId: 1,
      name: 't',
      slots: groups.length,
      replicas: 1,
      replicasWanted: 3,
      movedIn: true,
      mode: 'quorum',
      groups,
    },
  ],
}));
const replica = {
  groupId: id,
  leaderNodeId: id,
  term: id,
  lastIndex: id,
  commitIndex: id,
  appliedIndex: id,
  keys: id,
};
const configuration = fc.record({ voters: members, learners: fc.array(member), joint: fc.boolean() }, PLAIN);
const report: fc.Arbitrary<ReportDelta> = fc
  .array(
    fc.oneof(
      fc.record(
        { ...replica, role: fc.constant('leader' as const), configuration, ownsKeys: fc.constant(true) },
        PLAIN,
      ),
      fc.record({ ...replica, role: fc.constantFrom('follower', 'candidate', 'learner') }, PLAIN),
    ) as fc.Arbitrary<ReportDelta['replicas'][number]>,
    { maxLength: 4 },
  )
  .map((replicas) => ({ nodeId: 2, epoch: 3, pid: 4, replicas, goneGroupIds: [5, 6] }));

const { requestSerialize, requestDeserialize, responseSerialize, responseDeserialize } =
  placementService().Session!;

test('a topology survives encoding, with or without changed members', async () => {
  await fc.assert(
    fc.property(topology, (one) => {
      const bytes = responseSerialize({ topology: encodeTopology(one) });
      const wire = responseDeserialize(bytes) as SessionResponse;
      assert.deepEqual(decodeTopology(wire.topology!), one);
    }),
  );
});

test('a topology change survives encoding, and produces the same topology when applied', async () => {
  await fc.assert(
    fc.property(topology, topology, (before, next) => {
      const after = { ...next, epoch: 8, users: [{ name: 'u', rules: 'on' }] };
      const change = diffTopology(before, after);
      const bytes = responseSerialize({ change: encodeTopologyChange(change) });
      const wire = responseDeserialize(bytes) as SessionResponse;
      assert.deepEqual(decodeTopologyChange(wire.change!), change);
      assert.deepEqual(applyTopologyChange(before, decodeTopologyChange(wire.change!)), after);
    }),
  );
});

test("a report survives encoding, including a leader's configuration", async () => {
  await fc.assert(
    fc.property(report, (one) => {
      const bytes = requestSerialize({ report: encodeReport(one) });
      const wire = requestDeserialize(bytes) as SessionRequest;
      const { version, ...decoded } = decodeReport(wire.report!);
      assert.deepEqual(decoded, one);
      assert.match(version!, /^\d+\.\d+/);
    }),
  );
});

test('PM chooses a hash or key split point from a report, and none if an older node sends no candidates', () => {
  const report = { nodeId: 2, epoch: 3, pid: 4, replicas: [], goneGroupIds: [] };
  const roundTrip = (slots: Activity['slots']): Activity['slots'] => {
    const activity = { spanMs: 1000, commands: [], errors: [], slots, slowCommands: [], process: null };
    const wire = requestDeserialize(requestSerialize({ report: encodeReport(report, activity) }));
    return (wire as SessionRequest).report!.activity!.slots;
  };
  const uses = { left: 60, right: 50, across: 1 };
  const [hashed] = roundTrip([
    { groupId: 7, commands: 9, cuts: [{ at: 512, atKey: Buffer.alloc(0), ...uses }] },
  ]);
  assert.deepEqual(chooseLoadSplitKey(hashed!.cuts!, { from: 0, to: 1024 }), { at: 512 });
  const [named] = roundTrip([
    { groupId: 7, commands: 9, cuts: [{ at: 0, atKey: Buffer.from('m\xff'), ...uses }] },
  ]);
  const atKey = Buffer.from('m\xff').toString('latin1');
  assert.deepEqual(chooseLoadSplitKey(named!.cuts!, ALL_NAMES), { at: atKey });
  const [older] = roundTrip([{ groupId: 7, commands: 9 }]);
  assert.equal(chooseLoadSplitKey(older!.cuts ?? [], ALL_NAMES), undefined);
});
