/** What commands in the log say to listeners: once in the cluster, by the replica that led when the entry was made. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Group, type Member, SETTINGS, SNAPSHOT } from './group.js';

function saidBy({ events }: Member): readonly string[] {
  return events.filter((event) => event.startsWith('said'));
}

function saidInAll(group: Group): readonly string[] {
  return group.members.flatMap((member) => [...saidBy(member)]);
}

test('the leader says it when the entry is applied, in the order of the commands, and nobody else does', async () => {
  const group = new Group(3);
  const leader = await group.elect();
  group.ask(leader, 'write', 'say a 1');
  group.ask(leader, 'write', 'say b 2');
  group.ask(leader, 'write', 'say a 3');
  assert.deepEqual(saidBy(leader), []);
  await group.clock.pass(1000);
  assert.deepEqual(saidBy(leader), ['said a 1', 'said b 2', 'said a 3']);
  assert.equal(saidInAll(group).length, 3);
});

test('another leader does not say again what was said', async () => {
  const group = new Group(3);
  const leader = await group.elect();
  group.ask(leader, 'write', 'say a 1');
  await group.clock.pass(1000);
  group.isolate(leader);
  await group.clock.pass(5000);
  const next = group.leader;
  assert.ok(next !== leader);
  group.ask(next, 'write', 'say a 2');
  await group.clock.pass(1000);
  assert.deepEqual(saidInAll(group).toSorted(), ['said a 1', 'said a 2']);
});

test('a state that went back and catches up says nothing twice', async () => {
  const group = new Group(3, SETTINGS, SNAPSHOT, true);
  const leader = await group.elect();
  group.ask(leader, 'write', 'say a 1');
  await group.clock.pass(1000);
  group.isolate(leader);
  group.ask(leader, 'write', 'set lost 1');
  await group.clock.pass(5000);
  group.heal();
  await group.clock.pass(5000);
  assert.equal(leader.slot.hasUncommitted, false);
  assert.deepEqual(saidInAll(group), ['said a 1']);
});

test('keys that die are told of where somebody wants to hear it: by the leader, once, also where nobody writes', async () => {
  const group = new Group(3);
  const leader = await group.elect();
  group.ask(leader, 'write', 'set a 1');
  group.ask(leader, 'write', `expire a ${1_700_000_000_000 + 3000}`);
  group.ask(leader, 'write', 'set b 1');
  group.ask(leader, 'write', `expire b ${1_700_000_000_000 + 20_000}`);
  await group.clock.pass(10_000);
  const expired = (): readonly string[] =>
    group.members.flatMap(({ events }) => events.filter((event) => event.startsWith('expired')));
  assert.deepEqual(expired(), []);
  group.keysAreFollowed = true;
  await group.clock.pass(20_000);
  assert.deepEqual(expired(), ['expired b']);
});

const readersNews = (group: Group): readonly string[] =>
  group.members.flatMap(({ events }) => events.filter((event) => event.startsWith('stale')));

test('nodes whose clients keep copies hear of the next change, once, with who made it', async () => {
  const group = new Group(3);
  const leader = await group.elect();
  group.ask(leader, 'write', 'set a 1');
  await group.clock.pass(300);
  group.ask(leader, 'read', 'get a', { session: 'reader', reader: 7 });
  group.ask(leader, 'read', 'get b', { session: 'reader', reader: 8 });
  await group.clock.pass(300);
  assert.deepEqual(readersNews(group), []);
  group.ask(leader, 'write', 'set a 2', { session: 'writer' });
  group.ask(leader, 'write', 'set c 2', { session: 'writer' });
  await group.clock.pass(300);
  group.ask(leader, 'write', 'set a 3', { session: 'writer' });
  await group.clock.pass(300);
  assert.deepEqual(readersNews(group), ['stale at 7: a, by writer']);
});

test('where a replica stops leading, or loses its state, all that was read on it may be old', async () => {
  const group = new Group(3);
  const leader = await group.elect();
  group.ask(leader, 'read', 'get a', { session: 'reader', reader: 7 });
  await group.clock.pass(300);
  group.isolate(leader);
  await group.clock.pass(5000);
  assert.deepEqual(readersNews(group), ['stale at 7: all']);
  group.ask(group.leader, 'read', 'get a', { session: 'reader', reader: 7 });
  await group.clock.pass(300);
  group.ask(group.leader, 'write', 'clear');
  await group.clock.pass(300);
  assert.deepEqual(readersNews(group), ['stale at 7: all', 'stale at 7: all']);
});
