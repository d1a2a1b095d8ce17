/**
 * Tests Pub/Sub messages, keyspace events and invalidations from logged commands. Each is sent by the
 * leader that proposed the entry, or by the leader that inherited it.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { GroupHarness, type Member, SETTINGS, SNAPSHOT } from './group-harness.js';

function publishedBy({ events }: Member): readonly string[] {
  return events.filter((event) => event.startsWith('said'));
}

function allPublished(group: GroupHarness): readonly string[] {
  return group.members.flatMap((member) => [...publishedBy(member)]);
}

test('only the leader publishes, in command order, when the entry is applied', async () => {
  const group = new GroupHarness(3);
  const leader = await group.elect();
  group.submit(leader, 'write', 'say a 1');
  group.submit(leader, 'write', 'say b 2');
  group.submit(leader, 'write', 'say a 3');
  assert.deepEqual(publishedBy(leader), []);
  await group.clock.pass(1000);
  assert.deepEqual(publishedBy(leader), ['said a 1', 'said b 2', 'said a 3']);
  assert.equal(allPublished(group).length, 3);
});

test('a new leader does not publish earlier messages again', async () => {
  const group = new GroupHarness(3);
  const leader = await group.elect();
  group.submit(leader, 'write', 'say a 1');
  await group.clock.pass(1000);
  group.isolate(leader);
  await group.clock.pass(5000);
  const next = group.leader;
  assert.ok(next !== leader);
  group.submit(next, 'write', 'say a 2');
  await group.clock.pass(1000);
  assert.deepEqual(allPublished(group).toSorted(), ['said a 1', 'said a 2']);
});

test('a replica that rolls back and replays its log does not publish twice', async () => {
  const group = new GroupHarness(3, SETTINGS, SNAPSHOT, true);
  const leader = await group.elect();
  group.submit(leader, 'write', 'say a 1');
  await group.clock.pass(1000);
  group.isolate(leader);
  group.submit(leader, 'write', 'set lost 1');
  await group.clock.pass(5000);
  group.heal();
  await group.clock.pass(5000);
  assert.equal(leader.slot.hasUncommitted, false);
  assert.deepEqual(allPublished(group), ['said a 1']);
});

test('the leader publishes expiry events once if keyspace events are enabled, even without writes', async () => {
  const group = new GroupHarness(3);
  const leader = await group.elect();
  group.submit(leader, 'write', 'set a 1');
  group.submit(leader, 'write', `expire a ${1_700_000_000_000 + 3000}`);
  group.submit(leader, 'write', 'set b 1');
  group.submit(leader, 'write', `expire b ${1_700_000_000_000 + 20_000}`);
  await group.clock.pass(10_000);
  const expired = (): readonly string[] =>
    group.members.flatMap(({ events }) => events.filter((event) => event.startsWith('expired')));
  assert.deepEqual(expired(), []);
  group.keyspaceEventsEnabled = true;
  await group.clock.pass(20_000);
  assert.deepEqual(expired(), ['expired b']);
});

const invalidations = (group: GroupHarness): readonly string[] =>
  group.members.flatMap(({ events }) => events.filter((event) => event.startsWith('stale')));

test('a node with tracking clients gets one invalidation for the next change, which names the writer', async () => {
  const group = new GroupHarness(3);
  const leader = await group.elect();
  group.submit(leader, 'write', 'set a 1');
  await group.clock.pass(300);
  group.submit(leader, 'read', 'get a', { session: 'reader', trackingNode: 7 });
  group.submit(leader, 'read', 'get b', { session: 'reader', trackingNode: 8 });
  await group.clock.pass(300);
  assert.deepEqual(invalidations(group), []);
  group.submit(leader, 'write', 'set a 2', { session: 'writer' });
  group.submit(leader, 'write', 'set c 2', { session: 'writer' });
  await group.clock.pass(300);
  group.submit(leader, 'write', 'set a 3', { session: 'writer' });
  await group.clock.pass(300);
  assert.deepEqual(invalidations(group), ['stale at 7: a, by writer']);
});

test('losing leadership or clearing the slot invalidates all tracked keys', async () => {
  const group = new GroupHarness(3);
  const leader = await group.elect();
  group.submit(leader, 'read', 'get a', { session: 'reader', trackingNode: 7 });
  await group.clock.pass(300);
  group.isolate(leader);
  await group.clock.pass(5000);
  assert.deepEqual(invalidations(group), ['stale at 7: all']);
  group.submit(group.leader, 'read', 'get a', { session: 'reader', trackingNode: 7 });
  await group.clock.pass(300);
  group.submit(group.leader, 'write', 'clear');
  await group.clock.pass(300);
  assert.deepEqual(invalidations(group), ['stale at 7: all', 'stale at 7: all']);
});

test('a new leader publishes the messages of an entry that its predecessor had not committed', async () => {
  const group = new GroupHarness(3);
  const leader = await group.elect();
  const lastIndex = leader.slot.status.lastIndex;
  group.submit(leader, 'write', 'say a 1');
  while (group.members.some(({ slot }) => slot.status.lastIndex === lastIndex)) await group.clock.pass(1);
  group.isolate(leader);
  await group.clock.pass(5000);
  assert.ok(group.leader !== leader);
  assert.deepEqual(publishedBy(group.leader), ['said a 1']);
});
