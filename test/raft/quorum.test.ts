/**
 * Runs the 127 quorum cases of etcd raft: commit indexes and vote results in simple and joint configurations.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { quorumValue, quorumVote } from '../../src/raft/quorum.js';
import { argument, type Case, caseFiles, missingReason } from './datadriven.js';

interface QuorumCase {
  readonly voters: number[];
  readonly votersOutgoing: number[];
  /** Each voter's index or vote, in order of first mention. */
  readonly given: Map<number, string>;
}

function parseQuorumCase(testCase: Case): QuorumCase {
  const ids = (key: string): number[] =>
    (argument(testCase, key) ?? []).filter((id) => id !== 'zero').map(Number);
  const voters = ids('cfg');
  const votersOutgoing = ids('cfgj');
  const values = argument(testCase, testCase.command === 'vote' ? 'votes' : 'idx') ?? [];
  const order = [...new Set([...voters, ...votersOutgoing])];
  return {
    voters,
    votersOutgoing,
    given: new Map(order.map((id, position) => [id, values[position] ?? '_'])),
  };
}

function committed({ given, ...configuration }: QuorumCase): string {
  const index = quorumValue(configuration, (id) => Number(given.get(id) === '_' ? 0 : given.get(id)));
  return index === Number.POSITIVE_INFINITY ? '∞' : String(index);
}

function vote({ given, ...configuration }: QuorumCase): string {
  const votes = { y: true, n: false } as Record<string, boolean | undefined>;
  const result = quorumVote(configuration, (id) => votes[given.get(id) ?? '_']);
  return { won: 'VoteWon', lost: 'VoteLost', pending: 'VotePending' }[result];
}

const files = caseFiles('quorum');

test('every quorum case of etcd raft has the same result', {
  skip: files === undefined && missingReason,
}, () => {
  let count = 0;
  for (const testCase of files!.flatMap(({ cases }) => cases)) {
    const quorumCase = parseQuorumCase(testCase);
    const expected = testCase.output.at(-1)!.replace('<empty majority quorum>', '');
    assert.equal(
      testCase.command === 'vote' ? vote(quorumCase) : committed(quorumCase),
      expected,
      testCase.where,
    );
    count++;
  }
  assert.equal(count, 127);
});

test('the two halves of a joint configuration are interchangeable', () => {
  const indexes = new Map([
    [1, 10],
    [2, 7],
    [3, 12],
    [4, 3],
  ]);
  const indexOf = (id: number): number => indexes.get(id)!;
  const one = quorumValue({ voters: [1, 2, 3], votersOutgoing: [3, 4] }, indexOf);
  assert.equal(one, 3);
  assert.equal(quorumValue({ voters: [3, 4], votersOutgoing: [1, 2, 3] }, indexOf), one);
});
