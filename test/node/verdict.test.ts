/** Tests which replicas the consistency check quarantines, and the encoding of its messages. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  type CheckMessage,
  decodeCheckMessage,
  encodeCheckMessage,
} from '../../src/node/consistency/messages.js';
import { compareDigests, type Finding, type Verdict } from '../../src/node/consistency/verdict.js';
import { FormatError } from '../../src/util/bytes.js';

/**
 * `replies` has one character for each of the members 1, 2, ...: its digest, `?` for no reply, `!` for
 * unreadable rows, or `-` if it is not a voter.
 */
function verdictOf(replies: string, earlier?: Finding): Verdict {
  const members = [...replies]
    .map((reply, at) => [at + 1, reply] as const)
    .filter(([, reply]) => reply !== '-');
  const replied = members.filter(([, reply]) => reply !== '?');
  const hashes = new Map(replied.map(([member, reply]) => [member, reply === '!' ? undefined : reply]));
  return compareDigests({ index: 9, voters: members.map(([member]) => member), hashes }, earlier);
}

function findingOf(replies: string, earlier?: Finding): Finding {
  const verdict = verdictOf(replies, earlier);
  assert.ok(verdict.kind === 'mismatch', replies);
  return verdict.finding;
}

/** Returns the members that must be quarantined. */
function quarantined(replies: string, earlier?: Finding): readonly number[] {
  const { hasMajority, condemned } = findingOf(replies, earlier);
  return hasMajority ? condemned : [];
}

test('equal digests are not a mismatch, however few there are', () => {
  for (const replies of ['aaa', 'aa?', 'a??', 'a']) assert.deepEqual(verdictOf(replies), { kind: 'equal' });
});

test('replicas that differ from a majority of all voters are condemned', () => {
  assert.deepEqual(quarantined('baa'), [1]);
  assert.deepEqual(quarantined('aa!'), [3]);
  assert.deepEqual(quarantined('abaca'), [2, 4]);
  assert.deepEqual(quarantined('aab?a'), [3]);
});

test('nothing is condemned without a majority of all voters', () => {
  for (const replies of ['ab', 'abc', 'ab?', 'aabb', 'aab??', 'a!!', '!'])
    assert.deepEqual(quarantined(replies), [], replies);
});

test('a replica that is already condemned does not help to outvote another, and is reminded only while a majority is left', () => {
  const earlier = findingOf('baa');
  assert.deepEqual(quarantined('aab', earlier), []);
  assert.equal(verdictOf('baa', earlier).kind, 'remind');
  assert.equal(verdictOf('ba?', earlier).kind, 'equal');
  assert.equal(verdictOf('-aaa', earlier).kind, 'equal');
});

test('a replica that was down breaks a tie, but a new replica copied from the leader does not', () => {
  assert.deepEqual(quarantined('abb', findingOf('ab?')), [1]);
  assert.deepEqual(quarantined('ab-a', findingOf('ab?')), []);
  assert.deepEqual(quarantined('aba', findingOf('ab')), []);
});

test('after all replicas have disagreed, a mismatch elsewhere in the slot condemns none', () => {
  assert.deepEqual(quarantined('aab', findingOf('abc')), []);
});

test('messages round-trip, and malformed ones are rejected', () => {
  const head = { groupId: 3, term: 4, index: 9 };
  const messages: readonly CheckMessage[] = [
    { ...head, kind: 'digestRequest', memberId: 2 ** 32 + 1 },
    { ...head, kind: 'digestReply', memberId: 2, result: { kind: 'digest', hash: 'ab12' } },
    { ...head, kind: 'digestReply', memberId: 2, result: { kind: 'unreadable', reason: 'checksum' } },
    { ...head, kind: 'digestReply', memberId: 2, result: { kind: 'skipped' } },
    ...['baa', 'ab?', 'abc'].map(
      (replies) => ({ ...head, kind: 'finding', finding: findingOf(replies) }) as const,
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
