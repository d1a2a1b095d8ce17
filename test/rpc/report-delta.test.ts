/** Tests the delta encoding of replica reports: PM must always reconstruct the node's full latest report. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import type { NodeReport, ReplicaReport } from '../../src/cluster/topology.js';
import { ReportDeltaDecoder, ReportDeltaEncoder } from '../../src/rpc/placement/report-delta.js';

const few = fc.nat(2);
const member = fc.record({ nodeId: few, incarnation: few });
const configuration = fc.record({
  voters: fc.array(member, { maxLength: 2 }),
  learners: fc.array(member, { maxLength: 2 }),
  joint: fc.boolean(),
});
/** The value ranges are small, so that replicas often stay unchanged. */
const replica: fc.Arbitrary<ReplicaReport> = fc.record(
  {
    groupId: fc.nat(5),
    role: fc.constantFrom('leader' as const, 'follower' as const),
    leaderNodeId: few,
    term: few,
    lastIndex: few,
    commitIndex: few,
    appliedIndex: few,
    keys: few,
    ownsKeys: fc.constant(true),
    configuration,
  },
  {
    noNullPrototype: true,
    requiredKeys: [
      'groupId',
      'role',
      'leaderNodeId',
      'term',
      'lastIndex',
      'commitIndex',
      'appliedIndex',
      'keys',
    ],
  },
);
const replicas = fc.uniqueArray(replica, { selector: ({ groupId }) => groupId });

function reportOf(list: readonly ReplicaReport[]): NodeReport {
  return { nodeId: 1, epoch: 2, pid: 3, replicas: list };
}

function sorted(list: readonly ReplicaReport[]): readonly ReplicaReport[] {
  return [...list].sort((a, b) => a.groupId - b.groupId);
}

test('PM reconstructs each full report from the deltas', async () => {
  await fc.assert(
    fc.property(fc.array(replicas), (reports) => {
      const [encoder, decoder] = [new ReportDeltaEncoder(), new ReportDeltaDecoder()];
      for (const list of reports) {
        const full = decoder.applyDelta(encoder.computeDelta(reportOf(list)));
        assert.deepEqual(sorted(full.replicas), sorted(list));
      }
    }),
  );
});

test('unchanged replicas are omitted from a delta', async () => {
  await fc.assert(
    fc.property(replicas, (list) => {
      const encoder = new ReportDeltaEncoder();
      assert.equal(encoder.computeDelta(reportOf(list)).replicas.length, list.length);
      const again = encoder.computeDelta(reportOf(structuredClone(list)));
      assert.deepEqual([again.replicas, again.goneGroupIds], [[], []]);
    }),
  );
});
