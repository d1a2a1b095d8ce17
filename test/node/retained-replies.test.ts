/** Tests the store of replies to forwarded writes: its low-water marks, its memory limit and its evictions. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { RetainedReplies } from '../../src/node/replicas/retained-replies.js';
import { bulk } from '../../src/resp/reply.js';
import { MemoryAccount } from '../../src/runtime/memory/account.js';

const AT = { index: 5, term: 1 };
const LIMIT = 16_000;

function add(store: RetainedReplies, origin: number, sequence: number, lowWater: number, bytes = 1): void {
  store.add({ origin, sequence, lowWater }, AT, [bulk(Buffer.alloc(bytes))]);
}

test("a reply is dropped when its own origin's low-water mark passes it", () => {
  const store = new RetainedReplies(LIMIT, new MemoryAccount('retained'));
  for (const origin of [1, 2]) for (const sequence of [1, 2, 3]) add(store, origin, sequence, 1);
  add(store, 1, 4, 3);
  assert.deepEqual([...store.find(1, [1, 2, 3, 4]).keys()], [3, 4]);
  assert.deepEqual([...store.find(2, [1, 2, 3, 4]).keys()], [1, 2, 3]);
  assert.equal(store.evictedUpTo(1), 0);
});

test('a reply that is too large leaves a marker, and evicts nothing', () => {
  const store = new RetainedReplies(LIMIT, new MemoryAccount('retained'));
  add(store, 1, 1, 1);
  add(store, 1, 2, 1, LIMIT);
  assert.deepEqual(
    [...store.find(1, [1, 2]).values()].map(({ replies }) => replies.length),
    [1, 0],
  );
});

test('large replies are given up before any small one is evicted', () => {
  const store = new RetainedReplies(LIMIT, new MemoryAccount('retained'));
  for (let sequence = 1; sequence <= 40; sequence++) add(store, 1, sequence, 1, sequence % 2 ? 1 : 1500);
  assert.equal(store.evictedUpTo(1), 0);
  assert.deepEqual(
    [...store.find(1, [1, 2, 3]).values()].map(({ replies }) => replies.length),
    [1, 0, 1],
  );
});

test('an origin whose low-water mark is stuck does not evict the replies of others', () => {
  const store = new RetainedReplies(LIMIT, new MemoryAccount('retained'));
  add(store, 1, 1, 1);
  for (let sequence = 1; sequence <= 1000; sequence++) add(store, 2, sequence, 1, 100);
  assert.equal(store.find(1, [1]).size, 1);
  assert.ok(store.evictedUpTo(2) > 900);
});

test('the store stays within its limit, and every write that may be asked about is either found or known to be evicted', async () => {
  const write = fc.record({
    origin: fc.nat(2),
    sequence: fc.integer({ min: 1, max: 300 }),
    lag: fc.nat(300),
    bytes: fc.nat(3000),
  });
  await fc.assert(
    fc.property(fc.array(write, { maxLength: 200, size: 'max' }), (writes) => {
      const store = new RetainedReplies(LIMIT, new MemoryAccount('retained'));
      const marks = [0, 0, 0];
      for (const { origin, sequence, lag, bytes } of writes) {
        marks[origin] = Math.max(marks[origin]!, sequence - lag);
        add(store, origin, sequence, Math.max(0, sequence - lag), bytes);
        assert.ok(store.bytes <= LIMIT);
      }
      for (const { origin, sequence } of writes.filter(({ origin, sequence }) => sequence >= marks[origin]!))
        assert.ok(store.find(origin, [sequence]).size === 1 || sequence <= store.evictedUpTo(origin));
    }),
  );
});
