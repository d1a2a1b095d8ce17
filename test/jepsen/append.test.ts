/** Made-up histories of transactions on lists: which of them have an order, and what is said of the others. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type AppendTransaction, checkAppends } from '../../jepsen-style/checkers/append.js';
import { seededRandom } from '../../src/runtime/random.js';

/** `x+1` appends, `x=1,2` reads. */
function did(label: string, start: number, end: number, ...words: readonly string[]): AppendTransaction {
  const [appends, reads] = [
    words.filter((word) => word.includes('+')),
    words.filter((word) => word.includes('=')),
  ];
  return {
    ...{ label, start, end },
    appends: appends.map((word) => ({ key: word[0]!, value: word.slice(2) })),
    reads: reads.map((word) => ({ key: word[0]!, values: word.slice(2).split(',').filter(Boolean) })),
  };
}

const last = (...words: readonly string[]): AppendTransaction => did('last', 900, 901, ...words);

test('what overlaps may have happened in any order, and what nobody knows of may have or not', () => {
  const seen = [
    did('A', 1, 10, 'x+1', 'y+1'),
    did('B', 2, 9, 'x=', 'y='),
    did('C', 3, 8, 'x=1', 'y=1'),
    did('D', 4, Infinity, 'x+2', 'y+2'),
    did('E', 5, Infinity, 'y+3'),
    last('x=1,2', 'y=1,2'),
  ];
  assert.deepEqual(checkAppends(seen), []);
});

test('each way in which there is no order is found, and told with the transactions that show it', () => {
  const histories: readonly (readonly [fault: RegExp, ...history: AppendTransaction[]])[] = [
    [
      /no order.*A.*seen by.*B.*missed 1 in y/s,
      did('A', 1, 9, 'x+1', 'y+1'),
      did('B', 2, 8, 'x=1', 'y='),
      last('x=1', 'y=1'),
    ],
    // Each misses what the other did: one of them must have come first.
    [/no order.*missed/s, did('A', 1, 9, 'x+1', 'y='), did('B', 2, 8, 'y+1', 'x='), last('x=1', 'y=1')],
    [/no order.*had ended before/s, did('A', 1, 2, 'x+1'), did('B', 3, 4, 'x='), last('x=1')],
    [
      /no order.*stands in/s,
      did('A', 1, 9, 'x+1', 'y+1'),
      did('B', 2, 8, 'x+2', 'y+2'),
      last('x=1,2', 'y=2,1'),
    ],
    [/B saw 2, others 1 2/, did('A', 1, 9, 'x+1'), did('B', 2, 8, 'x+2', 'x=2'), last('x=1,2')],
    [/a value twice/, did('A', 1, 2, 'x+1'), last('x=1,1')],
    [/A is lost/, did('A', 1, 2, 'x+1'), last('x=')],
    [/half of A is lost: 1 in y/, did('A', 1, Infinity, 'x+1', 'y+1'), last('x=1', 'y=')],
    [/never asked for/, last('x=1')],
  ];
  for (const [fault, ...history] of histories) assert.match(checkAppends(history).join('\n'), fault);
});

test('whatever happened one after the other has an order, also where it was told late; with one read made older it has none', () => {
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
    assert.deepEqual(checkAppends(history), []);
    const old = history.findIndex(
      ({ reads }, at) => at > 20 && reads.some(({ values }) => values.length > 8),
    );
    const reads = history[old]!.reads.map(({ key, values }) => ({ key, values: values.slice(0, -8) }));
    if (checkAppends(history.with(old, { ...history[old]!, reads })).length > 0) found++;
  }
  assert.equal(found, 100);
});

test('a fault at the beginning of a long history is found as soon as one at its end', () => {
  const history = [did('A', 1, 2, 'x+0'), did('B', 3, 4, 'x=')];
  const values = ['0'];
  for (let at = 1; at <= 20_000; at++) {
    history.push(did(`T${at}`, at * 10, at * 10 + 15, `x+${at}`));
    values.push(`${at}`);
  }
  history.push({ ...last(), start: 900_000, end: 900_001, reads: [{ key: 'x', values }] });
  assert.match(checkAppends(history).join(), /A[^T]*had ended before[^T]*B[^T]*missed 0 in x/);
});
