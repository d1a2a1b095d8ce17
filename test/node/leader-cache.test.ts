/**
 * Tests the leader cache. Entries only advance to higher terms, and an invalidated leader is not used again
 * without new information.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LeaderCache } from '../../src/node/routing/leader-cache.js';
import { VirtualClock } from '../pm/virtual-env.js';

function createCache(): LeaderCache {
  return new LeaderCache(new VirtualClock().env(1).env, { membersOf: () => [], queryLeader: () => {} });
}

test('ignores older terms, and ignores a report of no leader within the same term', () => {
  const cache = createCache();
  cache.update(1, { nodeId: 2, term: 5 });
  cache.update(1, { nodeId: 3, term: 4 });
  cache.update(1, { nodeId: 0, term: 5 });
  assert.deepEqual(cache.get(1), { nodeId: 2, term: 5 });
  cache.update(1, { nodeId: 0, term: 6 });
  assert.equal(cache.get(1), undefined);
  cache.update(1, { nodeId: 2, term: 5 });
  assert.equal(cache.get(1), undefined);
  cache.update(1, { nodeId: 3, term: 6 });
  assert.deepEqual(cache.get(1), { nodeId: 3, term: 6 });
});

test('a report of no leader in a higher term expires, because it may come from a removed member', async () => {
  const clock = new VirtualClock();
  const cache = new LeaderCache(clock.env(1).env, { membersOf: () => [], queryLeader: () => {} });
  cache.update(1, { nodeId: 0, term: 9 });
  await clock.pass(2000);
  cache.update(1, { nodeId: 0, term: 9 });
  cache.update(1, { nodeId: 2, term: 5 });
  assert.equal(cache.get(1), undefined);
  await clock.pass(1100);
  cache.update(1, { nodeId: 2, term: 5 });
  assert.deepEqual(cache.get(1), { nodeId: 2, term: 5 });
});

test('invalidate removes only the entry that failed, not a newer one', () => {
  const cache = createCache();
  cache.update(1, { nodeId: 2, term: 5 });
  cache.update(1, { nodeId: 3, term: 6 });
  cache.invalidate(1, { nodeId: 2, term: 5 });
  assert.deepEqual(cache.get(1), { nodeId: 3, term: 6 });
  cache.invalidate(1, { nodeId: 3, term: 6 });
  assert.equal(cache.get(1), undefined);
});

test('forgetNode removes only the groups that the node led', () => {
  const cache = createCache();
  cache.update(1, { nodeId: 2, term: 5 });
  cache.update(2, { nodeId: 3, term: 1 });
  cache.forgetNode(2);
  assert.equal(cache.get(1), undefined);
  assert.deepEqual(cache.get(2), { nodeId: 3, term: 1 });
});

test('a waiter is woken once, and not after it stops waiting', () => {
  const cache = createCache();
  const woken: string[] = [];
  const once = (): void => void woken.push('once');
  const stopped = (): void => void woken.push('stopped');
  cache.whenKnown(1, once);
  cache.whenKnown(1, stopped);
  cache.stopWaiting(1, stopped);
  cache.update(1, { nodeId: 2, term: 1 });
  cache.update(1, { nodeId: 3, term: 2 });
  assert.deepEqual(woken, ['once']);
});

test('waitForLeaders resolves when all leaders are known, or at the timeout', async () => {
  const clock = new VirtualClock();
  const cache = new LeaderCache(clock.env(1).env, { membersOf: () => [], queryLeader: () => {} });
  cache.update(1, { nodeId: 2, term: 1 });
  await cache.waitForLeaders([1], 500);
  const done: string[] = [];
  void cache.waitForLeaders([1, 2, 3], 500).then(() => done.push('all'));
  void cache.waitForLeaders([4], 300).then(() => done.push('late'));
  cache.update(2, { nodeId: 2, term: 1 });
  await clock.pass(100);
  assert.deepEqual(done, []);
  cache.update(3, { nodeId: 2, term: 1 });
  await clock.pass(1);
  assert.deepEqual(done, ['all']);
  await clock.pass(300);
  assert.deepEqual(done, ['all', 'late']);
});

test("a membership change keeps only the local replica's view of the leader", () => {
  const cache = createCache();
  cache.update(1, { nodeId: 2, term: 5 });
  cache.update(2, { nodeId: 2, term: 5 });
  cache.update(3, { nodeId: 2, term: 5 });
  cache.membersChanged([1, 2], (groupId) =>
    groupId === 1 ? { nodeId: 2, term: 5 } : { nodeId: 0, term: 0 },
  );
  assert.deepEqual(cache.get(1), { nodeId: 2, term: 5 }, 'known from the local replica');
  assert.equal(cache.get(2), undefined, 'known only from other nodes');
  assert.deepEqual(cache.get(3), { nodeId: 2, term: 5 }, 'not affected by the change');
});
