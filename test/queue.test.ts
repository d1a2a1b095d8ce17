/** Checks that `Queue` behaves like an array. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from 'fast-check';
import { Queue } from '../src/util/queue.js';

test('items come out in FIFO order after any sequence of pushes and shifts', () => {
  // A positive count pushes that many items, and a negative count removes them.
  const steps = fc.array(fc.integer({ min: -200, max: 200 }), { maxLength: 30 });
  fc.assert(
    fc.property(steps, (counts) => {
      const queue = new Queue<number>([-1]);
      const plain = [-1];
      let next = 0;
      for (const count of counts) {
        for (let i = 0; i < count; i++) {
          queue.push(next);
          plain.push(next++);
        }
        for (let i = 0; i < -count; i++) assert.equal(queue.shift(), plain.shift());
        assert.deepEqual([queue.length, queue.first, queue.last], [plain.length, plain[0], plain.at(-1)]);
        assert.deepEqual([...queue], plain);
      }
    }),
  );
});
