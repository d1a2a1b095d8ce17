/** Runs the 58 configuration change cases of etcd raft, and tests the encoding and planning of changes. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  applyConfigurationEntry,
  applyMembershipChange,
  decodeMembershipChange,
  emptyConfiguration,
  encodeMembershipChange,
  type MembershipChange,
  planMembershipChange,
} from '../../src/raft/membership.js';
import { argument, type Case, caseFiles, missingReason } from './datadriven.js';
import { formatConfiguration, parseOperations, simpleConfiguration } from './network.js';

function stepOf(testCase: Case): MembershipChange {
  const operations = parseOperations(testCase.input.join(' '));
  if (testCase.command === 'leave-joint') return { kind: 'leaveJoint' };
  if (testCase.command === 'simple') return { kind: 'simple', operations };
  return { kind: 'enterJoint', operations, autoLeave: argument(testCase, 'autoleave')?.[0] === 'true' };
}

const files = caseFiles('confchange');

test('every configuration change case of etcd raft has the same result', {
  skip: files === undefined && missingReason,
}, () => {
  let count = 0;
  for (const { cases } of files!) {
    let configuration = emptyConfiguration;
    for (const testCase of cases) {
      const result = applyMembershipChange(configuration, stepOf(testCase));
      const expected = testCase.output[0]!.startsWith('voters=') ? testCase.output[0]! : 'rejected';
      assert.equal(
        result.kind === 'changed' ? formatConfiguration(result.configuration) : 'rejected',
        expected,
        testCase.where,
      );
      if (result.kind === 'changed') configuration = result.configuration;
      count++;
    }
  }
  assert.equal(count, 58);
});

test('a membership change survives encoding and decoding', () => {
  const operations = parseOperations('v8589934593 l2 r3');
  const steps: MembershipChange[] = [
    { kind: 'simple', operations },
    { kind: 'enterJoint', operations, autoLeave: true },
    { kind: 'enterJoint', operations, autoLeave: false },
    { kind: 'leaveJoint' },
  ];
  for (const step of steps) assert.deepEqual(decodeMembershipChange(encodeMembershipChange(step)), step);
  assert.throws(() => decodeMembershipChange(Buffer.from([9, 0])), /unknown version/);
});

test('a change of several voters uses a joint configuration with auto-leave', () => {
  const plan = planMembershipChange(simpleConfiguration([1, 2, 3]), {
    add: [4],
    addLearners: [],
    remove: [1],
    transition: 'auto',
  });
  assert(plan.kind === 'planned');
  const joint = applyConfigurationEntry(simpleConfiguration([1, 2, 3]), encodeMembershipChange(plan.step));
  assert.equal(formatConfiguration(joint), 'voters=(2 3 4)&&(1 2 3) autoleave');
  const leave = planMembershipChange(joint, { add: [], addLearners: [], remove: [], transition: 'auto' });
  assert(leave.kind === 'planned');
  assert.equal(
    formatConfiguration(applyConfigurationEntry(joint, encodeMembershipChange(leave.step))),
    'voters=(2 3 4)',
  );
});

test('forcing a single voter works from any configuration, including a joint one', () => {
  const singleVoter = encodeMembershipChange({ kind: 'alone', id: 3 });
  const joint = {
    ...simpleConfiguration([4, 5]),
    votersOutgoing: [1, 2, 3],
    learnersNext: [3],
    autoLeave: true,
  };
  for (const before of [simpleConfiguration([1, 2, 3]), joint, simpleConfiguration([3])])
    assert.deepEqual(applyConfigurationEntry(before, singleVoter), simpleConfiguration([3]));
});

test('a change that removes all voters, or an empty change outside a joint configuration, is rejected', () => {
  const nothing = { add: [], addLearners: [], remove: [], transition: 'auto' } as const;
  assert.equal(planMembershipChange(simpleConfiguration([1]), { ...nothing, remove: [1] }).kind, 'rejected');
  assert.equal(
    planMembershipChange(simpleConfiguration([1, 2]), { ...nothing, remove: [1, 2] }).kind,
    'rejected',
  );
  assert.equal(planMembershipChange(simpleConfiguration([1]), nothing).kind, 'rejected');
});
