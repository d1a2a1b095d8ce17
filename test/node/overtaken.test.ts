/**
 * Tests which commands may still be rerouted to another slot after newer commands of the same client have
 * run.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { findOvertaken, type OrderedRequest } from '../../src/node/routing/overtaken.js';

function request(sequence: number, kind: OrderedRequest['kind'], command: string): OrderedRequest {
  const argv = command.split(' ').map((arg) => Buffer.from(arg));
  return { sequence, kind, body: { kind: 'pipelined', commands: [argv] } };
}

test('a command is overtaken only by newer commands that may conflict on its keys', () => {
  const remaining = [
    request(1, 'write', 'SET a 1'),
    request(2, 'read', 'GET b'),
    request(9, 'write', 'SET c 1'),
  ];
  const cases: readonly [ran: OrderedRequest, numbers: readonly number[]][] = [
    [request(5, 'write', 'SET other 1'), []],
    [request(5, 'write', 'COPY b other'), [2]],
    [request(5, 'read', 'MGET a b c'), [1]],
    [request(5, 'read', 'DBSIZE'), [1]],
    [request(5, 'write', 'EVAL script 1 other'), [1, 2]],
  ];
  for (const [ran, numbers] of cases) {
    const late = [...findOvertaken(remaining, [ran])].map(({ sequence }) => sequence);
    assert.deepEqual(late, numbers, JSON.stringify(ran));
  }
  assert.equal(findOvertaken([request(1, 'read', 'DBSIZE')], [request(5, 'write', 'SET a 1')]).size, 1);
});
