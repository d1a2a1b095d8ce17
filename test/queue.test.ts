/** A queue is an array to its users, and only quicker. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from 'fast-check';
import { Queue } from '../src/util/queue.js';

test('what goes in comes out in its order, whatever came and went before', () => {
  // Pushes so many, or takes so many out.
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
