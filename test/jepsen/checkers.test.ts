/** Tests of the set, counter, register, queue and validity checkers on hand-written histories. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { checkCounter } from '../../jepsen-style/checkers/counter.js';
import { checkQueue } from '../../jepsen-style/checkers/queue.js';
import { checkRegisters } from '../../jepsen-style/checkers/register.js';
import { checkSet } from '../../jepsen-style/checkers/set.js';
import { checkValidity } from '../../jepsen-style/checkers/validity.js';
import { overallVerdict } from '../../jepsen-style/report.js';
import { type EventSpec, faultEvent, history } from './events.js';

const written = (process: number, key: string): EventSpec[] => [
  [process, 'invoke', 'write', key, key],
  [process, 'ok', 'write', key, 'OK'],
];
const readAs = (process: number, key: string, value: string | null, node = 1): EventSpec[] => [
  [process, 'invoke', 'read', key, null, node],
  [process, 'ok', 'read', key, value, node],
];
const set = (...lines: EventSpec[]) => checkSet(history(...lines).operations);
const counter = (...lines: EventSpec[]) => checkCounter(history(...lines).operations);

function assertFails(results: ReturnType<typeof checkSet>, pattern: RegExp): void {
  assert.equal(overallVerdict(results), 'fail');
  assert.match(results.map((result) => result.detail).join('\n'), pattern);
}

test('set: passes if an acknowledged key is read through every node', () => {
  assert.equal(
    overallVerdict(set(...written(0, 'a'), ...readAs(0, 'a', 'a', 1), ...readAs(0, 'a', 'a', 2))),
    'pass',
  );
});

test('set: an acknowledged key that is missing on one node is reported as lost', () => {
  assertFails(
    set(...written(0, 'a'), ...readAs(0, 'a', 'a', 1), ...readAs(0, 'a', null, 2)),
    /lost: a .*node 2/,
  );
});

test('set: a write with an unknown outcome may be present or absent, but must not disappear', () => {
  const unknown: EventSpec[] = [
    [0, 'invoke', 'write', 'a', 'a'],
    [0, 'info', 'write', 'a', 'a'],
  ];
  assert.equal(overallVerdict(set(...unknown, ...readAs(1, 'a', null))), 'pass');
  assert.equal(overallVerdict(set(...unknown, ...readAs(1, 'a', null), ...readAs(1, 'a', 'a'))), 'pass');
  assertFails(set(...unknown, ...readAs(1, 'a', 'a'), ...readAs(1, 'a', null)), /lost: a seen/);
});

test('set: a rejected write must not be present', () => {
  const rejected: EventSpec[] = [
    [0, 'invoke', 'write', 'a', 'a'],
    [0, 'fail', 'write', 'a', 'a'],
  ];
  assertFails(set(...rejected, ...readAs(1, 'a', 'a')), /rejected/);
});

test('set: a value that was never written is reported', () => {
  assertFails(set(...written(0, 'a'), ...readAs(0, 'a', 'b')), /never written/);
  assertFails(set(...readAs(0, 'a', 'a')), /never written/);
});

test('set: the run is invalid if an acknowledged key was never read', () => {
  assert.equal(overallVerdict(set(...written(0, 'a'))), 'invalid');
});

const incremented = (process: number, result: number): EventSpec[] => [
  [process, 'invoke', 'increment', 'c', 1],
  [process, 'ok', 'increment', 'c', result],
];
const lostIncrement = (process: number): EventSpec[] => [
  [process, 'invoke', 'increment', 'c', 1],
  [process, 'info', 'increment', 'c', 1],
];

test('counter: acknowledged <= final <= acknowledged + unknown', () => {
  for (const final of ['2', '3']) {
    assert.equal(
      overallVerdict(
        counter(
          ...incremented(0, 1),
          ...lostIncrement(1),
          ...incremented(0, Number(final)),
          ...readAs(2, 'c', final),
        ),
      ),
      'pass',
    );
  }
  assertFails(counter(...incremented(0, 1), ...incremented(0, 2), ...readAs(2, 'c', '1')), /1 seen, 2\.\.2/);
  assertFails(counter(...incremented(0, 1), ...lostIncrement(1), ...readAs(2, 'c', '3')), /3 seen, 1\.\.2/);
  assertFails(counter(...incremented(0, 1), ...readAs(2, 'c', null)), /0 seen/);
});

test('counter: increments have distinct results that respect real time', () => {
  const together: EventSpec[] = [
    [0, 'invoke', 'increment', 'c', 1],
    [1, 'invoke', 'increment', 'c', 1],
    [0, 'ok', 'increment', 'c', 2],
    [1, 'ok', 'increment', 'c', 2],
  ];
  assertFails(counter(...together, ...readAs(2, 'c', '2')), /two increments returned 2/);
  assertFails(
    counter(...lostIncrement(0), ...incremented(1, 2), ...incremented(1, 1), ...readAs(2, 'c', '3')),
    /returned after 2/,
  );
});

test('counter: a non-numeric value is a violation', () => {
  assertFails(counter(...incremented(0, 1), ...readAs(2, 'c', 'OK')), /NaN seen/);
});

test('register: a stale read is explained with a minimized history', () => {
  const lines: EventSpec[] = [];
  for (const value of ['v1', 'v2', 'v3']) {
    lines.push(
      [0, 'invoke', 'write', 'k', value],
      [0, 'ok', 'write', 'k', 'OK'],
      ...readAs(1, 'k', value, 2),
    );
  }
  const [result] = checkRegisters(history(...lines, ...readAs(1, 'k', 'v2', 3)).operations);
  assert.equal(result!.verdict, 'fail');
  assert.match(result!.detail!, /longest linearizable prefix: 6 of 7 operations/);
  assert.match(result!.detail!, /the state is "v3".*\n.*node 3: read -> "v2"/);
  assert.match(result!.detail!, /minimized to 3 operations/);
});

test('register: a rejected write is ignored, and reading its value is a violation', () => {
  const rejected: EventSpec[] = [
    [0, 'invoke', 'write', 'k', 'v'],
    [0, 'fail', 'write', 'k', 'v'],
  ];
  assert.equal(
    overallVerdict(checkRegisters(history(...rejected, ...readAs(1, 'k', null)).operations)),
    'pass',
  );
  assert.equal(
    overallVerdict(checkRegisters(history(...rejected, ...readAs(1, 'k', 'v')).operations)),
    'fail',
  );
});

test('register: many timed-out writes that nobody read leave no key undecided', () => {
  const timedOut = Array.from({ length: 30 }, (_, i): EventSpec[] => [
    [10 + i, 'invoke', 'write', 'k', `late${i}`],
    [10 + i, 'info', 'write', 'k', `late${i}`],
  ]).flat();
  // The search first tries these writes in the order of their calls, which only a later read refutes.
  const concurrent: EventSpec[] = [
    [0, 'invoke', 'write', 'k', 'a'],
    [1, 'invoke', 'write', 'k', 'b'],
    [0, 'ok', 'write', 'k', 'OK'],
    [1, 'ok', 'write', 'k', 'OK'],
  ];
  const verdictOf = (...values: string[]) => {
    const reads = values.flatMap((value) => readAs(2, 'k', value));
    return overallVerdict(checkRegisters(history(...timedOut, ...concurrent, ...reads).operations));
  };
  assert.equal(verdictOf('a'), 'pass');
  assert.equal(verdictOf('a', 'late7', 'late3'), 'pass');
  assert.equal(verdictOf('a', 'b'), 'fail');
  assert.equal(verdictOf('late7', 'late3', 'late7'), 'fail');
});

test('a run with too few operations, in total or between two faults, is invalid', () => {
  const lines = [
    ...written(0, 'a'),
    faultEvent,
    ...written(0, 'b'),
    ...written(0, 'c'),
    faultEvent,
    ...written(0, 'd'),
  ];
  const verdictFor = (acknowledgedMin: number, betweenFaultsMin: number, faultsPlanned: number) =>
    checkValidity(history(...lines), { acknowledgedMin, betweenFaultsMin, faultsPlanned }).verdict;
  assert.equal(verdictFor(4, 1, 2), 'pass');
  assert.equal(verdictFor(5, 1, 2), 'invalid');
  assert.equal(verdictFor(4, 2, 2), 'invalid');
  assert.equal(verdictFor(4, 1, 3), 'invalid');
});

test('a run without operations after the last fault is invalid', () => {
  const rules = { acknowledgedMin: 1, betweenFaultsMin: 1, faultsPlanned: 1 };
  assert.equal(checkValidity(history(...written(0, 'a'), faultEvent), rules).verdict, 'invalid');
});

const pushed = (process: number, value: string, end: 'ok' | 'info' = 'ok'): EventSpec[] => [
  [process, 'invoke', 'push', 'q', value],
  [process, end, 'push', 'q', end === 'ok' ? 1 : value],
];
const popped = (process: number, value: string | null): EventSpec[] => [
  [process, 'invoke', 'pop', 'q', null],
  [process, 'ok', 'pop', 'q', value],
];
const queue = (...lines: EventSpec[]) => checkQueue(history(...lines).operations);

test('queue: each value is delivered once, and a pop with an unknown outcome may have consumed one', () => {
  const fine = [...pushed(0, 'a'), ...pushed(1, 'b', 'info'), ...popped(2, 'a'), ...popped(2, null)];
  assert.equal(overallVerdict(queue(...fine)), 'pass');
  assertFails(queue(...fine, ...popped(3, 'a')), /delivered twice: a/);
  assertFails(queue(...fine, ...popped(3, 'c')), /never pushed: c/);
  assertFails(queue(...fine, ...pushed(4, 'd')), /never delivered: d/);
  assert.equal(overallVerdict(queue(...fine, ...pushed(4, 'd'), [5, 'invoke', 'pop', 'q', null])), 'pass');
});
