/** What may still run at another slot after newer commands of the same client have run. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { findOvertaken, type OrderedRequest } from '../../src/node/routing/overtaken.js';

function asked(sequence: number, kind: OrderedRequest['kind'], words: string): OrderedRequest {
  const argv = words.split(' ').map((word) => Buffer.from(word));
  return { sequence, kind, body: { kind: 'pipelined', commands: [argv] } };
}

test('a command is overtaken by newer ones that may have to do with the same keys, and by no others', () => {
  const left = [asked(1, 'write', 'SET a 1'), asked(2, 'read', 'GET b'), asked(9, 'write', 'SET c 1')];
  const cases: readonly [ran: OrderedRequest, numbers: readonly number[]][] = [
    [asked(5, 'write', 'SET other 1'), []],
    [asked(5, 'write', 'COPY b other'), [2]],
    [asked(5, 'read', 'MGET a b c'), [1]],
    [asked(5, 'read', 'DBSIZE'), [1]],
    [asked(5, 'write', 'EVAL script 1 other'), [1, 2]],
  ];
  for (const [ran, numbers] of cases) {
    const late = [...findOvertaken(left, [ran])].map(({ sequence }) => sequence);
    assert.deepEqual(late, numbers, JSON.stringify(ran));
  }
  assert.equal(findOvertaken([asked(1, 'read', 'DBSIZE')], [asked(5, 'write', 'SET a 1')]).size, 1);
});
