/** The checker of the `moves` workload finds every way in which an element can go wrong. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { checkElements } from '../../jepsen-style/checkers/elements.js';
import { type EventSpec, history } from './events.js';

const pushed = (process: number, elements: string, end: 'ok' | 'fail' | 'info'): EventSpec[] => [
  [process, 'invoke', 'push', 'x:waiting:0', elements],
  [process, end, 'push', 'x:waiting:0', elements],
];
const moved = (f: 'start' | 'finish', key: string, element: string): EventSpec[] => [
  [8, 'invoke', f, key, null],
  [8, 'ok', f, key, element],
];
const OPERATIONS = [
  ...pushed(0, 'a b', 'ok'),
  ...pushed(1, 'c', 'fail'),
  ...pushed(2, 'd e', 'info'),
  ...moved('start', 'x:running:0', 'a'),
  ...moved('finish', 'x:finished:0', 'a'),
];

function check(waiting: string[], finished: string[], ...more: EventSpec[]) {
  const lists = JSON.stringify({ 'x:waiting:0': waiting, 'x:finished:0': finished });
  const read: EventSpec[] = [
    [9, 'invoke', 'list', 'x', null],
    [9, 'ok', 'list', 'x', lists],
  ];
  return checkElements(history(...OPERATIONS, ...more, ...read).operations)[0]!;
}

test('a push with an unknown outcome may be applied completely or not at all', () => {
  assert.equal(check(['b'], ['a']).verdict, 'pass');
  assert.equal(check(['b', 'd'], ['a', 'e']).verdict, 'pass');
});

test('lost, duplicated, invented, rejected, partial and undone writes fail the run', () => {
  const cases = [
    [check([], ['a']), /lost/],
    [check(['b', 'b'], ['a']), /duplicated/],
    [check(['b', 'z'], ['a']), /never pushed/],
    [check(['b', 'c'], ['a']), /rejected/],
    [check(['b', 'd'], ['a']), /partially/],
    [check(['a', 'b'], []), /undone/],
    [check(['b'], ['a'], ...moved('start', 'x:running:1', 'a')), /two start moves/],
  ] as const;
  for (const [{ verdict, detail }, expected] of cases) {
    assert.equal(verdict, 'fail');
    assert.match(detail!, expected);
  }
});

test('a run without a final read is invalid', () => {
  assert.equal(checkElements(history(...OPERATIONS).operations)[0]!.verdict, 'invalid');
});
