/** Client tracking as a connection sees it: what it is told to drop, when, and what it may choose. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { bulk } from '../../src/resp/reply.js';
import { type Client, SessionWorld, table } from './session-world.js';

/** As the replica tells it that served the read: the slots here are no real ones. */
function changed(world: SessionWorld, ...names: readonly string[]): void {
  world.host.pubsub.invalidateKeys([{ nodeId: 1, names: [...names], writer: 'another' }]);
}

async function tracking(world: SessionWorld, options = ''): Promise<Client> {
  const client = world.connect();
  await client.send('HELLO 3');
  assert.equal(await client.send(`CLIENT TRACKING ON ${options}`.trim()), '+OK');
  return client;
}

const drop = (...names: readonly string[]): string =>
  `>2|$10|invalidate|*${names.length}|${names.map((name) => `$${name.length}|${name}`).join('|')}`;

test('a client is told once of each key that it read', async () => {
  const world = new SessionWorld(table(0, 'default', 16));
  const client = await tracking(world);
  await client.send('GET a', 'MGET b c', 'SET d 1');
  changed(world, 'a', 'c', 'd', 'e');
  assert.equal(await client.send('PING'), `${drop('a', 'c')}|+PONG`);
  changed(world, 'a');
  assert.equal(await client.send('PING'), '+PONG');
  assert.equal(await client.send('CLIENT TRACKING OFF'), '+OK');
  changed(world, 'b');
  assert.equal(await client.send('PING'), '+PONG');
});

test('what a client has read is forgotten with it, though the keys never change', async () => {
  const world = new SessionWorld(table(0, 'default', 16));
  const { trackingTable } = world.host.pubsub;
  const [leaving, staying] = [await tracking(world), await tracking(world)];
  await leaving.send('GET a', 'GET b', 'GET c');
  await staying.send('GET a');
  changed(world, 'c');
  await leaving.send('CLIENT TRACKING OFF');
  assert.deepEqual([trackingTable.keyCount, trackingTable.itemCount], [1, 1]);
  changed(world, 'a');
  assert.equal(await staying.send('PING'), `${drop('a')}|+PONG`);
});

test('the keys of a script count as read; with BCAST nothing does', async () => {
  const world = new SessionWorld(table(0, 'default', 16));
  const client = await tracking(world);
  await client.send('EVAL return 1 a', 'EVAL return 1 b', 'GET c');
  changed(world, 'a');
  assert.equal(await client.send('PING'), `${drop('a')}|+PONG`);
  await client.send('CLIENT TRACKING OFF', 'CLIENT TRACKING ON BCAST');
  changed(world, 'b', 'c');
  assert.equal(await client.send('PING'), '+PONG');
});

test('the word never overtakes the reply that it concerns', async () => {
  const world = new SessionWorld(table(0, 'default', 16));
  const client = await tracking(world);
  let answer = (): void => {};
  world.fleet.onLocal = ({ request }) => {
    answer = () => request.done({ kind: 'done', replies: [bulk('old')] });
  };
  const reply = client.send('GET a');
  await new Promise(setImmediate);
  changed(world, 'a');
  await new Promise(setImmediate);
  answer();
  assert.equal(await reply, `$3|old|${drop('a')}`);
});

test('when a node is lost everything may be old', async () => {
  const world = new SessionWorld(table(0, 'default', 16));
  const client = await tracking(world);
  world.host.pubsub.peerDown(2);
  assert.equal(await client.send('PING'), '>2|$10|invalidate|_|+PONG');
});

test('OPTIN and OPTOUT follow CLIENT CACHING for the next command, or the next transaction', async () => {
  const world = new SessionWorld(table(0, 'default', 1));
  const client = await tracking(world, 'OPTIN');
  await client.send('GET a', 'CLIENT CACHING yes', 'GET b', 'GET c');
  await client.send('CLIENT CACHING yes', 'MULTI', 'GET {d}1', 'GET {d}2', 'EXEC', 'GET e');
  changed(world, 'a', 'b', 'c', '{d}1', '{d}2', 'e');
  assert.equal(await client.send('PING'), `${drop('b', '{d}1', '{d}2')}|+PONG`);
  assert.match(await client.send('CLIENT TRACKING ON OPTOUT'), /^-ERR You can't switch OPTIN\/OPTOUT mode/);
  await client.send('CLIENT TRACKING OFF', 'CLIENT TRACKING ON OPTOUT');
  await client.send('GET a', 'CLIENT CACHING no', 'GET b');
  changed(world, 'a', 'b');
  assert.equal(await client.send('PING'), `${drop('a')}|+PONG`);
});

test('another connection may be told instead, in either protocol, and its end is noticed', async () => {
  const world = new SessionWorld(table(0, 'default', 16));
  const ear = world.connect();
  const id = (await ear.send('CLIENT ID')).slice(1);
  await ear.send('SUBSCRIBE __redis__:invalidate');
  const client = await tracking(world, `REDIRECT ${id}`);
  assert.equal(await client.send('CLIENT GETREDIR'), `:${id}`);
  await client.send('GET a');
  changed(world, 'a');
  assert.match(await ear.send('PING'), /^\*3\|\$7\|message\|\$20\|__redis__:invalidate\|\*1\|\$1\|a\|/);
  ear.connection.closed();
  await client.send('GET a');
  changed(world, 'a');
  assert.equal(await client.send('PING'), `>2|$21|tracking-redir-broken|:${id}|+PONG`);
  assert.match(await client.send('CLIENT TRACKINGINFO'), /broken_redirect/);
  assert.match(await client.send('CLIENT TRACKING ON REDIRECT 999'), /^-ERR The client ID you want redirect/);
});

test('with BCAST a client hears of all changes under its prefixes, which must not overlap', async () => {
  const world = new SessionWorld(table(0, 'default', 16));
  const client = await tracking(world, 'BCAST PREFIX a: PREFIX b:');
  assert.ok(world.host.pubsub.needsKeyEvents);
  const event = (name: string) => ({ key: Buffer.from(name), eventClass: '$', event: 'set' });
  world.host.pubsub.publishNotices([event('a:1'), event('c:1'), event('b:1'), event('a:2')], 1);
  assert.equal(await client.send('PING'), `${drop('a:1', 'a:2')}|${drop('b:1')}|+PONG`);
  assert.match(
    await client.send('CLIENT TRACKING ON BCAST PREFIX a:b'),
    /^-ERR Prefix 'a:b' overlaps with an existing/,
  );
  await client.send('CLIENT TRACKING OFF');
  assert.equal(world.host.pubsub.needsKeyEvents, false);
});

test('with NOLOOP a client hears nothing of what it did itself, also with BCAST', async () => {
  const world = new SessionWorld(table(0, 'default', 16));
  let own = '';
  world.fleet.onLocal = ({ request }) => {
    own = request.session;
    request.done({ kind: 'done', replies: [bulk('x')] });
  };
  const client = await tracking(world, 'BCAST NOLOOP');
  await client.send('GET a');
  assert.notEqual(own, '');
  const event = (name: string, writer: string) => ({
    key: Buffer.from(name),
    eventClass: '$',
    event: 'set',
    writer,
  });
  world.host.pubsub.publishNotices([event('a', own), event('b', 'another'), event('c', own)], 1);
  assert.equal(await client.send('PING'), `${drop('b')}|+PONG`);
});
