/** Who leads, as far as a node knows: knowledge only moves to higher terms, and what was refused is not believed again by itself. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LeaderCache } from '../../src/node/routing/leader-cache.js';
import { VirtualClock } from '../pm/virtual-env.js';

function leaders(): LeaderCache {
  return new LeaderCache(new VirtualClock().env(1).env, { membersOf: () => [], queryLeader: () => {} });
}

test('older terms are no news, and neither is "nobody" within a term', () => {
  const known = leaders();
  known.update(1, { nodeId: 2, term: 5 });
  known.update(1, { nodeId: 3, term: 4 });
  known.update(1, { nodeId: 0, term: 5 });
  assert.deepEqual(known.get(1), { nodeId: 2, term: 5 });
  known.update(1, { nodeId: 0, term: 6 });
  assert.equal(known.get(1), undefined);
  known.update(1, { nodeId: 2, term: 5 });
  assert.equal(known.get(1), undefined);
  known.update(1, { nodeId: 3, term: 6 });
  assert.deepEqual(known.get(1), { nodeId: 3, term: 6 });
});

test('that nobody leads in a higher term is not believed for ever: it may be the word of one that was removed', async () => {
  const clock = new VirtualClock();
  const known = new LeaderCache(clock.env(1).env, { membersOf: () => [], queryLeader: () => {} });
  known.update(1, { nodeId: 0, term: 9 });
  await clock.pass(2000);
  known.update(1, { nodeId: 0, term: 9 });
  known.update(1, { nodeId: 2, term: 5 });
  assert.equal(known.get(1), undefined);
  await clock.pass(1100);
  known.update(1, { nodeId: 2, term: 5 });
  assert.deepEqual(known.get(1), { nodeId: 2, term: 5 });
});

test('doubt concerns the very knowledge that failed, not what was learned since', () => {
  const known = leaders();
  known.update(1, { nodeId: 2, term: 5 });
  known.update(1, { nodeId: 3, term: 6 });
  known.invalidate(1, { nodeId: 2, term: 5 });
  assert.deepEqual(known.get(1), { nodeId: 3, term: 6 });
  known.invalidate(1, { nodeId: 3, term: 6 });
  assert.equal(known.get(1), undefined);
});

test('a node that went away leads nothing, and groups do not mix', () => {
  const known = leaders();
  known.update(1, { nodeId: 2, term: 5 });
  known.update(2, { nodeId: 3, term: 1 });
  known.forgetNode(2);
  assert.equal(known.get(1), undefined);
  assert.deepEqual(known.get(2), { nodeId: 3, term: 1 });
});

test('who waits is woken once, and not after it stopped waiting', () => {
  const known = leaders();
  const woken: string[] = [];
  const once = (): void => void woken.push('once');
  const stopped = (): void => void woken.push('stopped');
  known.whenKnown(1, once);
  known.whenKnown(1, stopped);
  known.stopWaiting(1, stopped);
  known.update(1, { nodeId: 2, term: 1 });
  known.update(1, { nodeId: 3, term: 2 });
  assert.deepEqual(woken, ['once']);
});

test('who wants to know all leaders waits for them, and no longer than it said', async () => {
  const clock = new VirtualClock();
  const known = new LeaderCache(clock.env(1).env, { membersOf: () => [], queryLeader: () => {} });
  known.update(1, { nodeId: 2, term: 1 });
  await known.waitForLeaders([1], 500);
  const done: string[] = [];
  void known.waitForLeaders([1, 2, 3], 500).then(() => done.push('all'));
  void known.waitForLeaders([4], 300).then(() => done.push('late'));
  known.update(2, { nodeId: 2, term: 1 });
  await clock.pass(100);
  assert.deepEqual(done, []);
  known.update(3, { nodeId: 2, term: 1 });
  await clock.pass(1);
  assert.deepEqual(done, ['all']);
  await clock.pass(300);
  assert.deepEqual(done, ['all', 'late']);
});

test('when members change, what the own replica knows is kept, and what others said is not', () => {
  const known = leaders();
  known.update(1, { nodeId: 2, term: 5 });
  known.update(2, { nodeId: 2, term: 5 });
  known.update(3, { nodeId: 2, term: 5 });
  known.membersChanged([1, 2], (groupId) =>
    groupId === 1 ? { nodeId: 2, term: 5 } : { nodeId: 0, term: 0 },
  );
  assert.deepEqual(known.get(1), { nodeId: 2, term: 5 }, 'held here');
  assert.equal(known.get(2), undefined, 'heard of');
  assert.deepEqual(known.get(3), { nodeId: 2, term: 5 }, 'not concerned');
});
