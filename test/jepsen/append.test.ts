/** Tests of the list-append checker on synthetic histories. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type AppendTransaction, checkAppends } from '../../jepsen-style/checkers/append.js';
import { seededRandom } from '../../src/runtime/random.js';

/** `x+1` appends, `x=1,2` reads. */
function txn(label: string, start: number, end: number, ...operations: readonly string[]): AppendTransaction {
  const [appends, reads] = [
    operations.filter((operation) => operation.includes('+')),
    operations.filter((operation) => operation.includes('=')),
  ];
  return {
    ...{ label, start, end },
    appends: appends.map((operation) => ({ key: operation[0]!, value: operation.slice(2) })),
    reads: reads.map((operation) => ({
      key: operation[0]!,
      values: operation.slice(2).split(',').filter(Boolean),
    })),
  };
}

const last = (...operations: readonly string[]): AppendTransaction => txn('last', 900, 901, ...operations);

test('accepts any order of concurrent transactions, and either outcome of an unknown one', () => {
  const seen = [
    txn('A', 1, 10, 'x+1', 'y+1'),
    txn('B', 2, 9, 'x=', 'y='),
    txn('C', 3, 8, 'x=1', 'y=1'),
    txn('D', 4, Infinity, 'x+2', 'y+2'),
    txn('E', 5, Infinity, 'y+3'),
    last('x=1,2', 'y=1,2'),
  ];
  assert.equal(checkAppends(seen), undefined);
});

test('detects each kind of anomaly and names the transactions involved', () => {
  const histories: readonly (readonly [fault: RegExp, ...history: AppendTransaction[]])[] = [
    [
      /no order(?=.*A)(?=.*seen by\nB).*missed 1 in y/s,
      txn('A', 1, 9, 'x+1', 'y+1'),
      txn('B', 2, 8, 'x=1', 'y='),
      last('x=1', 'y=1'),
    ],
    // Each transaction misses the other's append, but one of them must come first.
    [/no order.*missed/s, txn('A', 1, 9, 'x+1', 'y='), txn('B', 2, 8, 'y+1', 'x='), last('x=1', 'y=1')],
    [/no order.*had ended before/s, txn('A', 1, 2, 'x+1'), txn('B', 3, 4, 'x='), last('x=1')],
    [
      /no order.*in x.*in y/s,
      txn('A', 1, 9, 'x+1', 'y+1'),
      txn('B', 2, 8, 'x+2', 'y+2'),
      last('x=1,2', 'y=2,1'),
    ],
    [/2 also follows nothing/, txn('A', 1, 9, 'x+1'), txn('B', 2, 8, 'x+2', 'x=2'), last('x=1,2')],
    [/1 also follows nothing/, txn('A', 1, 2, 'x+1'), last('x=1,1')],
    [/no order.*it left nothing in x/s, txn('A', 1, 2, 'x+1'), last('x=')],
    [/no order.*it left nothing in y/s, txn('A', 1, Infinity, 'x+1', 'y+1'), last('x=1', 'y=')],
    [/never sent/, last('x=1')],
  ];
  for (const [fault, ...history] of histories) assert.match(checkAppends(history) ?? '', fault);
});

test('accepts serial histories with widened intervals, and rejects them once a read is made stale', () => {
  const random = seededRandom(5);
  let found = 0;
  for (let round = 0; round < 100; round++) {
    const lists = new Map(['x', 'y', 'z'].map((key) => [key, [] as string[]]));
    const history: AppendTransaction[] = [];
    for (let at = 0; at < 40; at++) {
      const appends = [...lists.keys()]
        .filter(() => random.below(3) === 0)
        .map((key) => ({ key, value: `${at}` }));
      for (const { key, value } of appends) lists.get(key)!.push(value);
      const reads = [...lists]
        .filter(() => random.below(2) === 0)
        .map(([key, values]) => ({ key, values: [...values] }));
      const [start, end] = [at * 10 - random.below(30), at * 10 + 1 + random.below(30)];
      history.push({ label: `T${at}`, start, end, appends, reads });
    }
    history.push({ ...last(), reads: [...lists].map(([key, values]) => ({ key, values })) });
    assert.equal(checkAppends(history), undefined);
    const old = history.findIndex(
      ({ reads }, at) => at > 20 && reads.some(({ values }) => values.length > 8),
    );
    const reads = history[old]!.reads.map(({ key, values }) => ({ key, values: values.slice(0, -8) }));
    if (checkAppends(history.with(old, { ...history[old]!, reads })) !== undefined) found++;
  }
  assert.equal(found, 100);
});

test('finds a violation at the start of a long history', () => {
  const history = [txn('A', 1, 2, 'x+0'), txn('B', 3, 4, 'x=')];
  const values = ['0'];
  for (let at = 1; at <= 20_000; at++) {
    history.push(txn(`T${at}`, at * 10, at * 10 + 15, `x+${at}`));
    values.push(`${at}`);
  }
  history.push({ ...last(), start: 900_000, end: 900_001, reads: [{ key: 'x', values }] });
  assert.match(checkAppends(history) ?? '', /^[^T]*missed 0 in x[^T]*$/);
});
