/**
 * Tests the WATCH check: a transaction runs only if its watched keys are unmodified, including by writes that
 * are still in flight.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LoadProgress } from '../../src/slot/state/scan/scan-index-loader.js';
import { ReadView } from '../../src/slot/state/view.js';
import { Watches } from '../../src/slot/state/watches.js';
import { GroupHarness, type Member } from './group-harness.js';
import { argv } from './tiny-machine.js';

const KEY = Buffer.from('k');

/** Submits the request that EXEC sends after WATCH k. */
function exec(group: GroupHarness, member: Member, token: string, line: string): void {
  member.slot.execute(
    {
      session: 'watcher',
      kind: 'write',
      allowFollowerRead: false,
      body: { kind: 'atomic', commands: [argv(line)], watched: [{ token, keys: [KEY] }] },
      deadlineMs: group.nowMs + 5000,
      done: (outcome) =>
        void group.replies.push(`${line} -> ${outcome.kind === 'rejected' ? outcome.reason : outcome.kind}`),
    },
    0,
  );
}

test('a transaction runs if its watched key is unmodified, and fails if a write to it was proposed or applied', async () => {
  const group = new GroupHarness(1);
  const leader = await group.elect();
  const watch = (): string => leader.slot.state.watches.watch(['k']);
  exec(group, leader, watch(), 'set k 1');
  await group.settle();
  const before = watch();
  group.submit(leader, 'write', 'set other 1');
  await group.settle();
  exec(group, leader, before, 'set k 2');
  await group.settle();
  exec(group, leader, before, 'set k 3');
  const late = watch();
  // This write is accepted, but not yet applied.
  group.submit(leader, 'write', 'set k 4');
  exec(group, leader, late, 'set k 5');
  await group.settle();
  assert.deepEqual(
    group.replies.filter((reply) => !reply.startsWith('set other')).map((reply) => reply.split(' ')[4]),
    ['done', 'done', 'watchConflict', 'watchConflict', 'ok'],
  );
});

test('a token from another leader, a cleared slot and an evicted watch count as conflicts', () => {
  const watches = new Watches();
  watches.reset(7);
  const token = watches.watch(['a', 'b']);
  assert.ok(watches.isUntouched(['a', 'b'], token));
  watches.touch('b');
  assert.ok(watches.isUntouched(['a'], token));
  assert.ok(!watches.isUntouched(['a', 'b'], token));
  assert.ok(
    watches.isUntouched(['b'], watches.watch(['b'])),
    'the key was modified before it was watched again',
  );
  for (let other = 0; other < 20_000; other++) watches.watch([`other ${other}`]);
  assert.ok(!watches.isUntouched(['a'], token), 'the watch was evicted');
  const newer = watches.watch(['a']);
  watches.clear();
  assert.ok(!watches.isUntouched(['a'], newer));
  const last = watches.watch(['a']);
  watches.reset(8);
  watches.watch(['a']);
  assert.ok(!watches.isUntouched(['a'], last));
});

test('clearing a slot invalidates watches only on keys that existed', async () => {
  const group = new GroupHarness(1);
  const leader = await group.elect();
  const { state } = leader.slot;
  group.submit(leader, 'write', 'set k 1');
  await group.settle();
  const token = state.watches.watch(['k', 'none']);
  state.clear();
  assert.ok(state.watches.isUntouched(['none'], token));
  assert.ok(!state.watches.isUntouched(['k'], token));
});

test('expiry of a watched key is a conflict even before the key is removed, but not for later watches', async () => {
  const group = new GroupHarness(1);
  const leader = await group.elect();
  const { state, clock } = leader.slot;
  const watch = (): string =>
    new ReadView(state, clock.nowMs(), new LoadProgress(), clock.lastStampMs).watch([KEY]);
  group.submit(leader, 'write', 'set k 1');
  await group.settle();
  group.submit(leader, 'write', `expire k ${clock.nowMs() + 50}`);
  await group.settle();
  const token = watch();
  exec(group, leader, token, 'set early 1');
  await group.clock.pass(50);
  exec(group, leader, token, 'set late 1');
  await group.settle();
  exec(group, leader, watch(), 'set after 1');
  await group.settle();
  assert.deepEqual(group.replies.slice(2), [
    'set early 1 -> done',
    'set late 1 -> watchConflict',
    'set after 1 -> done',
  ]);
});

test('watching an evicted key again does not revalidate an older token', () => {
  const manyOthers = Array.from({ length: 10_000 }, (_, at) => `other${at}`);
  for (const forget of [
    (watches: Watches) => watches.clear(),
    (watches: Watches) => watches.watch(manyOthers),
  ]) {
    const watches = new Watches();
    const token = watches.watch(['k']);
    forget(watches);
    watches.touch('k');
    const later = watches.watch(['k']);
    assert.ok(!watches.isUntouched(['k'], token));
    assert.ok(watches.isUntouched(['k'], later));
  }
});
