/**
 * Tests commands with more keys than fit on the call stack as function arguments. A stack overflow while
 * applying one would recur on every replica at every start.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { array, integer, OK } from '../../src/resp/reply.js';
import { QuietCluster } from './quiet-cluster.js';

const KEYS = Array.from({ length: 150_000 }, (_, at) => `{many}${at}`);

test('150,000 keys of one slot are watched, combined, and set in a transaction over several slots', async () => {
  const cluster = new QuietCluster({ machines: 1, replicas: 1, slots: 2 });
  await cluster.start();
  try {
    const client = cluster.connect();
    const mset = ['MSET', '{a}', '1', '{b}', '1', ...KEYS.flatMap((key) => [key, '1'])];
    assert.deepEqual((await client.execute([['MULTI'], mset, ['EXEC']])).at(-1), array([OK]));
    assert.deepEqual(await client.execute([['WATCH', ...KEYS], ['UNWATCH']]), [OK, OK]);
    assert.deepEqual(await client.execute([['BITOP', 'OR', '{many}', ...KEYS]]), [integer(1)]);
    assert.deepEqual(await client.execute([['DBSIZE']]), [integer(KEYS.length + 3)]);
  } finally {
    cluster.stop();
  }
});
