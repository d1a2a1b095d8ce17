/** Which replicas the consistency check condemns, and how its messages are encoded. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  type CheckMessage,
  decodeCheckMessage,
  encodeCheckMessage,
} from '../../src/node/consistency/messages.js';
import { type Finding, judge, type Verdict } from '../../src/node/consistency/verdict.js';
import { FormatError } from '../../src/util/bytes.js';

/** One letter for each of the members 1, 2, ...: its digest, `?` for no answer, `!` for unreadable rows, or `-` if it is no voter. */
function verdictOf(answers: string, earlier?: Finding): Verdict {
  const members = [...answers]
    .map((answer, at) => [at + 1, answer] as const)
    .filter(([, answer]) => answer !== '-');
  const answered = members.filter(([, answer]) => answer !== '?');
  const hashes = new Map(answered.map(([member, answer]) => [member, answer === '!' ? undefined : answer]));
  return judge({ index: 9, voters: members.map(([member]) => member), hashes }, earlier);
}

function findingOf(answers: string, earlier?: Finding): Finding {
  const verdict = verdictOf(answers, earlier);
  assert.ok(verdict.kind === 'mismatch', answers);
  return verdict.finding;
}

/** The members that are ordered into quarantine. */
function quarantined(answers: string, earlier?: Finding): readonly number[] {
  const { hasMajority, condemned } = findingOf(answers, earlier);
  return hasMajority ? condemned : [];
}

test('equal digests are no mismatch, however few there are', () => {
  for (const answers of ['aaa', 'aa?', 'a??', 'a']) assert.deepEqual(verdictOf(answers), { kind: 'equal' });
});

test('replicas that differ from a majority of all voters are condemned', () => {
  assert.deepEqual(quarantined('baa'), [1]);
  assert.deepEqual(quarantined('aa!'), [3]);
  assert.deepEqual(quarantined('abaca'), [2, 4]);
  assert.deepEqual(quarantined('aab?a'), [3]);
});

test('nothing is condemned without a majority of all voters', () => {
  for (const answers of ['ab', 'abc', 'ab?', 'aabb', 'aab??', 'a!!', '!'])
    assert.deepEqual(quarantined(answers), [], answers);
});

test('a replica that is already condemned does not help to outvote another, and is reminded only while a majority is left', () => {
  const earlier = findingOf('baa');
  assert.deepEqual(quarantined('aab', earlier), []);
  assert.equal(verdictOf('baa', earlier).kind, 'remind');
  assert.equal(verdictOf('ba?', earlier).kind, 'equal');
  assert.equal(verdictOf('-aaa', earlier).kind, 'equal');
});

test('a replica that was away breaks a tie, but a new copy of the leader does not', () => {
  assert.deepEqual(quarantined('abb', findingOf('ab?')), [1]);
  assert.deepEqual(quarantined('ab-a', findingOf('ab?')), []);
  assert.deepEqual(quarantined('aba', findingOf('ab')), []);
});

test('after all replicas have disagreed, a mismatch elsewhere in the slot condemns none', () => {
  assert.deepEqual(quarantined('aab', findingOf('abc')), []);
});

test('messages survive encoding, and malformed ones are rejected', () => {
  const head = { groupId: 3, term: 4, index: 9 };
  const messages: readonly CheckMessage[] = [
    { ...head, kind: 'ask', memberId: 2 ** 32 + 1 },
    { ...head, kind: 'answer', memberId: 2, answer: { kind: 'digest', hash: 'ab12' } },
    { ...head, kind: 'answer', memberId: 2, answer: { kind: 'unreadable', reason: 'checksum' } },
    { ...head, kind: 'answer', memberId: 2, answer: { kind: 'skipped' } },
    ...['baa', 'ab?', 'abc'].map(
      (answers) => ({ ...head, kind: 'finding', finding: findingOf(answers) }) as const,
    ),
    { ...head, kind: 'clean' },
  ];
  for (const message of messages) {
    const bytes = encodeCheckMessage(message);
    assert.deepEqual(decodeCheckMessage(bytes), message);
    assert.throws(() => decodeCheckMessage(bytes.subarray(0, -1)), FormatError);
  }
  assert.throws(() => decodeCheckMessage(Buffer.from([86, 9, 1, 1, 1])), FormatError);
});
