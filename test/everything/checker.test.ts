/** The checker of the randomized test accepts what one server could do, and nothing else. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { array, bulk, integer, NULL, OK, type Reply } from '../../src/resp/reply.js';
import { possibleStates } from './checker.js';
import { Model } from './model.js';
import { command, type Observation, type Operation, type Watch } from './operations.js';

const CALLERS = [0, 1].map((number) => ({ number, isRestricted: false }));
const call = (line: string) => command('t', line.split(' '));

type Row = readonly [
  client: number,
  start: number,
  end: number,
  operation: string | Operation,
  reply?: Reply,
];

function check(...rows: readonly Row[]): number {
  const model = new Model(0);
  model.addEmptyTable('t');
  const observations = rows.map(
    ([client, start, end, operation, reply]): Observation => ({
      caller: CALLERS[client]!,
      operation: typeof operation === 'string' ? call(operation) : operation,
      result: reply === undefined ? { kind: 'unknown', error: '' } : { kind: 'done', reply },
      start,
      end,
    }),
  );
  return possibleStates([model], observations).length;
}

const rejects = (...rows: readonly Row[]) => assert.throws(() => check(...rows), /differs from the model/);

test('concurrent operations may take effect in either order', () => {
  assert.equal(check([0, 0, 2, 'set k a', OK], [1, 1, 3, 'set k b', OK]), 2);
  assert.equal(check([0, 0, 2, 'set k a', OK], [1, 1, 3, 'get k', NULL]), 1);
});

test('a stale read, a reordered pipeline and a lost update are rejected', () => {
  rejects([0, 0, 1, 'set k a', OK], [1, 2, 3, 'get k', NULL]);
  rejects([0, 0, 2, 'set k a', OK], [0, 1, 3, 'get k', NULL]);
  rejects([0, 0, 2, 'incr k', integer(1)], [1, 1, 3, 'incr k', integer(1)]);
});

test('a pipeline is ordered across keys, even if it only reads', () => {
  rejects(
    [0, 0, 8, 'set a 1', OK],
    [0, 1, 9, 'set b 1', OK],
    [1, 2, 3, 'get b', bulk('1')],
    [1, 4, 5, 'get a', NULL],
  );
  rejects([0, 0, 9, 'set k a', OK], [1, 1, 3, 'get k', bulk('a')], [1, 2, 4, 'get k', NULL]);
});

test('an operation with an unknown outcome runs at most once', () => {
  assert.equal(check([0, 0, 1, 'incr k']), 2);
  rejects([0, 0, 1, 'incr k'], [1, 2, 3, 'get k', bulk('2')]);
});

test('half of a transaction, and an EXEC after a change of its watched key, are rejected', () => {
  const both: Operation = { kind: 'multi', table: 't', calls: [call('set a 1'), call('set b 1')] };
  rejects([0, 0, 5, both], [1, 1, 2, 'get a', bulk('1')], [1, 3, 4, 'get b', NULL]);
  const watch: Watch = { kind: 'watch', table: 't', keys: ['k'] };
  rejects([0, 0, 1, watch, OK], [1, 2, 3, 'set k a', OK], [0, 4, 5, { ...both, watch }, array([OK, OK])]);
});
