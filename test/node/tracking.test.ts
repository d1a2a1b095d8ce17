/**
 * Tests client-side caching (CLIENT TRACKING): which invalidations a connection gets, in which order, and the
 * tracking options.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { bulk } from '../../src/resp/reply.js';
import { type Client, SessionHarness, table } from './session-harness.js';

/** Sends the invalidations that a real replica would send. The fake slots send none. */
function invalidate(harness: SessionHarness, ...names: readonly string[]): void {
  harness.deps.pubsub.invalidateKeys([{ nodeId: 1, names: [...names], writer: 'another' }]);
}

async function trackingClient(harness: SessionHarness, options = ''): Promise<Client> {
  const client = harness.connect();
  await client.send('HELLO 3');
  assert.equal(await client.send(`CLIENT TRACKING ON ${options}`.trim()), '+OK');
  return client;
}

const invalidation = (...names: readonly string[]): string =>
  `>2|$10|invalidate|*${names.length}|${names.map((name) => `$${name.length}|${name}`).join('|')}`;

test('a client gets one invalidation for each key that it read', async () => {
  const harness = new SessionHarness(table(0, 'default', 16));
  const client = await trackingClient(harness);
  await client.send('GET a', 'MGET b c', 'SET d 1');
  invalidate(harness, 'a', 'c', 'd', 'e');
  assert.equal(await client.send('PING'), `${invalidation('a', 'c')}|+PONG`);
  invalidate(harness, 'a');
  assert.equal(await client.send('PING'), '+PONG');
  assert.equal(await client.send('CLIENT TRACKING OFF'), '+OK');
  invalidate(harness, 'b');
  assert.equal(await client.send('PING'), '+PONG');
});

test("a client's tracked keys are dropped when it stops tracking, even if they never change", async () => {
  const harness = new SessionHarness(table(0, 'default', 16));
  const { trackingTable } = harness.deps.pubsub;
  const [leaving, staying] = [await trackingClient(harness), await trackingClient(harness)];
  await leaving.send('GET a', 'GET b', 'GET c');
  await staying.send('GET a');
  invalidate(harness, 'c');
  await leaving.send('CLIENT TRACKING OFF');
  assert.deepEqual([trackingTable.keyCount, trackingTable.itemCount], [1, 1]);
  invalidate(harness, 'a');
  assert.equal(await staying.send('PING'), `${invalidation('a')}|+PONG`);
});

test('the keys of a script are tracked, and BCAST mode tracks no individual keys', async () => {
  const harness = new SessionHarness(table(0, 'default', 16));
  const client = await trackingClient(harness);
  await client.send('EVAL return 1 a', 'EVAL return 1 b', 'GET c');
  invalidate(harness, 'a');
  assert.equal(await client.send('PING'), `${invalidation('a')}|+PONG`);
  await client.send('CLIENT TRACKING OFF', 'CLIENT TRACKING ON BCAST');
  invalidate(harness, 'b', 'c');
  assert.equal(await client.send('PING'), '+PONG');
});

test('an invalidation never overtakes the reply that it invalidates', async () => {
  const harness = new SessionHarness(table(0, 'default', 16));
  const client = await trackingClient(harness);
  let sendReply = (): void => {};
  harness.routing.onLocal = ({ request }) => {
    sendReply = () => request.done({ kind: 'done', replies: [bulk('old')] });
  };
  const reply = client.send('GET a');
  await new Promise(setImmediate);
  invalidate(harness, 'a');
  await new Promise(setImmediate);
  sendReply();
  assert.equal(await reply, `$3|old|${invalidation('a')}`);
});

test('a node failure invalidates all keys', async () => {
  const harness = new SessionHarness(table(0, 'default', 16));
  const client = await trackingClient(harness);
  harness.deps.pubsub.peerDown(2);
  assert.equal(await client.send('PING'), '>2|$10|invalidate|_|+PONG');
});

test('OPTIN and OPTOUT follow CLIENT CACHING for the next command, or the next transaction', async () => {
  const harness = new SessionHarness(table(0, 'default', 1));
  const client = await trackingClient(harness, 'OPTIN');
  await client.send('GET a', 'CLIENT CACHING yes', 'GET b', 'GET c');
  await client.send('CLIENT CACHING yes', 'MULTI', 'GET {d}1', 'GET {d}2', 'EXEC', 'GET e');
  invalidate(harness, 'a', 'b', 'c', '{d}1', '{d}2', 'e');
  assert.equal(await client.send('PING'), `${invalidation('b', '{d}1', '{d}2')}|+PONG`);
  assert.match(await client.send('CLIENT TRACKING ON OPTOUT'), /^-ERR You can't switch OPTIN\/OPTOUT mode/);
  await client.send('CLIENT TRACKING OFF', 'CLIENT TRACKING ON OPTOUT');
  await client.send('GET a', 'CLIENT CACHING no', 'GET b');
  invalidate(harness, 'a', 'b');
  assert.equal(await client.send('PING'), `${invalidation('a')}|+PONG`);
});

test('no read goes untracked because of a CLIENT CACHING or a nested MULTI in a transaction', async () => {
  for (const [mode, ...lines] of [
    ['OPTIN', 'MULTI', 'CLIENT CACHING yes', 'GET a', 'EXEC', 'GET b'],
    ['OPTOUT', 'MULTI', 'CLIENT CACHING no', 'GET other', 'EXEC', 'GET a'],
    ['', 'MULTI', 'GET a', 'MULTI', 'EXEC'],
    ['', 'MULTI', 'GET b', 'DISCARD', 'GET a'],
  ]) {
    const harness = new SessionHarness(table(0, 'default', 1));
    const client = await trackingClient(harness, mode);
    await client.send(...lines);
    invalidate(harness, 'a', 'b');
    assert.equal(await client.send('PING'), `${invalidation('a')}|+PONG`, lines.join());
  }
});

test('REDIRECT sends invalidations to another connection, and reports when that connection closes', async () => {
  const harness = new SessionHarness(table(0, 'default', 16));
  const redirectTarget = harness.connect();
  const id = (await redirectTarget.send('CLIENT ID')).slice(1);
  await redirectTarget.send('SUBSCRIBE __redis__:invalidate');
  const client = await trackingClient(harness, `REDIRECT ${id}`);
  assert.equal(await client.send('CLIENT GETREDIR'), `:${id}`);
  await client.send('GET a');
  invalidate(harness, 'a');
  assert.match(
    await redirectTarget.send('PING'),
    /^\*3\|\$7\|message\|\$20\|__redis__:invalidate\|\*1\|\$1\|a\|/,
  );
  redirectTarget.connection.closed();
  await client.send('GET a');
  invalidate(harness, 'a');
  assert.equal(await client.send('PING'), `>2|$21|tracking-redir-broken|:${id}|+PONG`);
  assert.match(await client.send('CLIENT TRACKINGINFO'), /broken_redirect/);
  assert.match(await client.send('CLIENT TRACKING ON REDIRECT 999'), /^-ERR The client ID you want redirect/);
});

test('BCAST invalidates all keys with the given prefixes, which must not overlap', async () => {
  const harness = new SessionHarness(table(0, 'default', 16));
  const client = await trackingClient(harness, 'BCAST PREFIX a: PREFIX b:');
  assert.ok(harness.deps.pubsub.needsKeyEvents);
  const event = (name: string) => ({ key: Buffer.from(name), eventClass: '$', event: 'set' });
  harness.deps.pubsub.publishNotices([event('a:1'), event('c:1'), event('b:1'), event('a:2')], 1);
  assert.equal(await client.send('PING'), `${invalidation('a:1', 'a:2')}|${invalidation('b:1')}|+PONG`);
  assert.match(
    await client.send('CLIENT TRACKING ON BCAST PREFIX a:b'),
    /^-ERR Prefix 'a:b' overlaps with an existing/,
  );
  await client.send('CLIENT TRACKING OFF');
  assert.equal(harness.deps.pubsub.needsKeyEvents, false);
});

test("NOLOOP suppresses invalidations for the client's own writes, including in BCAST mode", async () => {
  const harness = new SessionHarness(table(0, 'default', 16));
  let own = '';
  harness.routing.onLocal = ({ request }) => {
    own = request.session;
    request.done({ kind: 'done', replies: [bulk('x')] });
  };
  const client = await trackingClient(harness, 'BCAST NOLOOP');
  await client.send('GET a');
  assert.notEqual(own, '');
  const event = (name: string, writer: string) => ({
    key: Buffer.from(name),
    eventClass: '$',
    event: 'set',
    writer,
  });
  harness.deps.pubsub.publishNotices([event('a', own), event('b', 'another'), event('c', own)], 1);
  assert.equal(await client.send('PING'), `${invalidation('b')}|+PONG`);
});
