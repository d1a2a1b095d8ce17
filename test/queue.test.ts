/** Checks that `Queue` behaves like an array. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { Queue } from '../src/util/queue.js';

test('items that are put back come first, also if the queue has to grow', () => {
  const queue = new Queue([20, 21, 22]);
  for (let item = 19; item >= 0; item--) queue.unshift(item);
  assert.deepEqual([...queue], [...new Array(23).keys()]);
});

test('items come out in FIFO order after any sequence of pushes, shifts and pops', async () => {
  // A positive count pushes that many items, and a negative count removes them.
  const steps = fc.array(fc.integer({ min: -200, max: 200 }), { maxLength: 30 });
  await fc.assert(
    fc.property(steps, (counts) => {
      const queue = new Queue<number>([-1]);
      const plain = [-1];
      let next = 0;
      for (const count of counts) {
        for (let i = 0; i < count; i++) {
          queue.push(next);
          plain.push(next++);
        }
        for (let i = 0; i < -count; i++) {
          const end = count % 3 === 0 ? 'pop' : 'shift';
          assert.equal(queue[end](), plain[end]());
        }
        assert.deepEqual([queue.length, queue.first, queue.last], [plain.length, plain[0], plain.at(-1)]);
        assert.deepEqual([...queue], plain);
      }
    }),
  );
});

test('an iterator keeps its place while the queue shrinks', () => {
  const items = Array.from({ length: 1000 }, (_, at) => at);
  const queue = new Queue(items);
  const seen = [];
  for (const item of queue) {
    seen.push(item);
    queue.shift();
    queue.shift();
  }
  assert.deepEqual(
    seen,
    items.filter((item) => item % 2 === 0),
  );
});
