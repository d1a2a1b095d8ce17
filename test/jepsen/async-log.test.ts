/** Tests of the checker for the `async` workload. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { checkAsyncLog } from '../../jepsen-style/checkers/async-log.js';
import type { Operation } from '../../jepsen-style/history.js';

const KEY = 'list';

function push(value: string, outcome: Operation['outcome'], position: number | null): Operation {
  const fields = { process: 1, node: 1, f: 'push', key: KEY, error: '', start: 1, end: 2 };
  return { ...fields, input: value, outcome, output: position };
}

/** Returns the verdicts on positions, replica equality and the lost-write count. */
function verdicts(
  pushes: readonly Operation[],
  values: readonly string[],
  reportedLost: number,
  elsewhere = values,
): string[] {
  const byNode = new Map([
    [1, new Map([[KEY, values]])],
    [2, new Map([[KEY, elsewhere]])],
  ]);
  return checkAsyncLog(pushes, { byNode, reportedLost }).map(({ verdict }) => verdict);
}

const ABC = [push('a', 'ok', 1), push('b', 'ok', 2), push('c', 'ok', 3)];

test('passes if nothing is lost, or if a lost suffix was reported', () => {
  assert.deepEqual(verdicts(ABC, ['a', 'b', 'c'], 0), ['pass', 'pass', 'pass']);
  assert.deepEqual(verdicts(ABC, ['a'], 2), ['pass', 'pass', 'pass']);
  const after = [...ABC, push('d', 'ok', 2)];
  assert.deepEqual(verdicts(after, ['a', 'd'], 2), ['pass', 'pass', 'pass']);
});

test('fails if a value is lost but a later one survives', () => {
  assert.equal(verdicts(ABC, ['a', 'c'], 1)[0], 'fail');
});

test('fails on a duplicate value, a rejected value, or a value that was never pushed', () => {
  assert.equal(verdicts(ABC, ['a', 'a'], 0)[0], 'fail');
  assert.equal(verdicts([push('a', 'fail', null)], ['a'], 0)[0], 'fail');
  assert.equal(verdicts(ABC, ['x'], 0)[0], 'fail');
});

test('fails if replicas return different lists', () => {
  assert.equal(verdicts(ABC, ['a', 'b', 'c'], 0, ['a', 'b'])[1], 'fail');
});

test('the reported count must cover the lost writes, and may exceed them only by unknown ones', () => {
  assert.equal(verdicts(ABC, ['a'], 1)[2], 'fail');
  assert.equal(verdicts(ABC, ['a'], 3)[2], 'fail');
  assert.equal(verdicts([...ABC, push('d', 'unknown', null)], ['a'], 3)[2], 'pass');
});

test('fails if a value confirmed by WAIT is lost, but ignores WAIT after an unacknowledged push', () => {
  const wait = (value: string, count: number): Operation => ({ ...push(value, 'ok', count), f: 'wait' });
  const found = (pushes: readonly Operation[], ...waits: Operation[]): string[] =>
    verdicts([...pushes, ...waits], ['a'], 0).slice(3);
  assert.deepEqual(found(ABC), []);
  assert.deepEqual(found(ABC, wait('a', 1), wait('b', 0)), ['pass']);
  assert.deepEqual(found(ABC, wait('a', 1), wait('b', 1)), ['fail']);
  const withUnknown = [push('a', 'ok', 1), push('b', 'unknown', null)];
  assert.deepEqual(found(withUnknown, wait('a', 1), wait('b', 1)), ['pass']);
  assert.deepEqual(found(ABC, wait('b', 0)), ['invalid']);
});

test('a run without a final read is invalid', () => {
  assert.deepEqual(
    checkAsyncLog(ABC, { byNode: new Map(), reportedLost: 0 }).map(({ verdict }) => verdict),
    ['invalid'],
  );
});
