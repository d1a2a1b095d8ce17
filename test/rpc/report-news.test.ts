/** What a node tells of its replicas in a session, and what PM makes of it: always the whole of the newest report. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from 'fast-check';
import type { NodeReport, ReplicaReport } from '../../src/cluster/topology.js';
import { ReportDeltaDecoder, ReportDeltaEncoder } from '../../src/rpc/placement/report-delta.js';

const few = fc.nat(2);
const member = fc.record({ nodeId: few, incarnation: few });
const configuration = fc.record({
  voters: fc.array(member, { maxLength: 2 }),
  learners: fc.array(member, { maxLength: 2 }),
  joint: fc.boolean(),
});
/** From so few values that replicas often stay as they were. */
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

test('PM knows after each report all that the node has said', () => {
  fc.assert(
    fc.property(fc.array(replicas), (reports) => {
      const [told, heard] = [new ReportDeltaEncoder(), new ReportDeltaDecoder()];
      for (const list of reports) {
        const whole = heard.applyDelta(told.computeDelta(reportOf(list)));
        assert.deepEqual(sorted(whole.replicas), sorted(list));
      }
    }),
  );
});

test('of replicas that are as they were nothing is said', () => {
  fc.assert(
    fc.property(replicas, (list) => {
      const told = new ReportDeltaEncoder();
      assert.equal(told.computeDelta(reportOf(list)).replicas.length, list.length);
      const again = told.computeDelta(reportOf(structuredClone(list)));
      assert.deepEqual([again.replicas, again.goneGroupIds], [[], []]);
    }),
  );
});
