/** etcd raft's 58 cases of configuration changes, and what the entry that carries a change must keep. */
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
import { operationsOf, plain, show } from './network.js';

function stepOf(testCase: Case): MembershipChange {
  const operations = operationsOf(testCase.input.join(' '));
  if (testCase.command === 'leave-joint') return { kind: 'leaveJoint' };
  if (testCase.command === 'simple') return { kind: 'simple', operations };
  return { kind: 'enterJoint', operations, autoLeave: argument(testCase, 'autoleave')?.[0] === 'true' };
}

const files = caseFiles('confchange');

test('every configuration case of etcd raft ends alike', {
  skip: files === undefined && missingReason,
}, () => {
  let count = 0;
  for (const { cases } of files!) {
    let configuration = emptyConfiguration;
    for (const testCase of cases) {
      const result = applyMembershipChange(configuration, stepOf(testCase));
      const expected = testCase.output[0]!.startsWith('voters=') ? testCase.output[0]! : 'rejected';
      assert.equal(
        result.kind === 'changed' ? show(result.configuration) : 'rejected',
        expected,
        testCase.where,
      );
      if (result.kind === 'changed') configuration = result.configuration;
      count++;
    }
  }
  assert.equal(count, 58);
});

test('an entry carries its step through the log unharmed', () => {
  const operations = operationsOf('v8589934593 l2 r3');
  const steps: MembershipChange[] = [
    { kind: 'simple', operations },
    { kind: 'enterJoint', operations, autoLeave: true },
    { kind: 'enterJoint', operations, autoLeave: false },
    { kind: 'leaveJoint' },
  ];
  for (const step of steps) assert.deepEqual(decodeMembershipChange(encodeMembershipChange(step)), step);
  assert.throws(() => decodeMembershipChange(Buffer.from([9, 0])), /unknown version/);
});

test('a wish for more than one voter becomes a joint change that leaves by itself', () => {
  const plan = planMembershipChange(plain([1, 2, 3]), {
    add: [4],
    addLearners: [],
    remove: [1],
    transition: 'auto',
  });
  assert(plan.kind === 'planned');
  const joint = applyConfigurationEntry(plain([1, 2, 3]), encodeMembershipChange(plan.step));
  assert.equal(show(joint), 'voters=(2 3 4)&&(1 2 3) autoleave');
  const leave = planMembershipChange(joint, { add: [], addLearners: [], remove: [], transition: 'auto' });
  assert(leave.kind === 'planned');
  assert.equal(show(applyConfigurationEntry(joint, encodeMembershipChange(leave.step))), 'voters=(2 3 4)');
});

test('one voter alone fits any configuration, joint ones too', () => {
  const alone = encodeMembershipChange({ kind: 'alone', id: 3 });
  const joint = { ...plain([4, 5]), votersOutgoing: [1, 2, 3], learnersNext: [3], autoLeave: true };
  for (const before of [plain([1, 2, 3]), joint, plain([3])])
    assert.deepEqual(applyConfigurationEntry(before, alone), plain([3]));
});

test('a change that would leave no voter, or change nothing joint, is refused', () => {
  const nothing = { add: [], addLearners: [], remove: [], transition: 'auto' } as const;
  assert.equal(planMembershipChange(plain([1]), { ...nothing, remove: [1] }).kind, 'rejected');
  assert.equal(planMembershipChange(plain([1, 2]), { ...nothing, remove: [1, 2] }).kind, 'rejected');
  assert.equal(planMembershipChange(plain([1]), nothing).kind, 'rejected');
});
