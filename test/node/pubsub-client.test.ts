/**
 * Tests Pub/Sub on a client connection: which commands a subscriber may run, and the order of messages and
 * replies.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { bulk } from '../../src/resp/reply.js';
import { SessionHarness, table } from './session-harness.js';

const createHarness = (): SessionHarness => new SessionHarness(table(0, 'default', 16));

test('SUBSCRIBE replies once per channel, with the same counts as Redis', async () => {
  const client = createHarness().connect();
  assert.equal(
    await client.send('SUBSCRIBE a b a'),
    '*3|$9|subscribe|$1|a|:1|*3|$9|subscribe|$1|b|:2|*3|$9|subscribe|$1|a|:2',
  );
  assert.equal(await client.send('PSUBSCRIBE x*'), '*3|$10|psubscribe|$2|x*|:3');
  assert.equal(await client.send('SSUBSCRIBE s'), '*3|$10|ssubscribe|$1|s|:1');
  assert.equal(await client.send('UNSUBSCRIBE b'), '*3|$11|unsubscribe|$1|b|:2');
  assert.equal(await client.send('PUNSUBSCRIBE'), '*3|$12|punsubscribe|$2|x*|:1');
  assert.equal(await client.send('PUNSUBSCRIBE'), '*3|$12|punsubscribe|$-1|:1');
  assert.equal(await client.send('SUNSUBSCRIBE none'), '*3|$12|sunsubscribe|$4|none|:1');
});

test('a subscribed connection may run only a few commands in RESP2, and all commands in RESP3', async () => {
  const client = createHarness().connect();
  await client.send('SUBSCRIBE a');
  assert.match(await client.send('GET k'), /^-ERR Can't execute 'get': only \(P\|S\)SUBSCRIBE/);
  assert.match(await client.send('CONFIG GET x'), /^-ERR Can't execute 'config\|get': only/);
  assert.equal(await client.send('PING', 'PING hi'), '*2|$4|pong|$0||*2|$4|pong|$2|hi');
  await client.send('UNSUBSCRIBE');
  assert.equal(await client.send('GET k', 'PING'), '$-1|+PONG');
  await client.send('HELLO 3', 'SUBSCRIBE a');
  assert.equal(await client.send('GET k', 'PING'), '_|+PONG');
});

test('RESET and disconnecting end all subscriptions', async () => {
  const harness = createHarness();
  const [one, two, publisher] = [harness.connect(), harness.connect(), harness.connect()];
  await one.send('SUBSCRIBE a');
  await two.send('SUBSCRIBE a');
  assert.equal(await publisher.send('PUBLISH a x'), ':2');
  assert.equal(await one.send('RESET'), '+RESET');
  two.connection.closed();
  assert.equal(await publisher.send('PUBLISH a x', 'PUBSUB CHANNELS'), ':0|*0');
});

test('PUBLISH waits for the earlier commands of its pipeline', async () => {
  const harness = createHarness();
  const [subscriber, publisher] = [harness.connect(), harness.connect()];
  await subscriber.send('SUBSCRIBE a');
  const withheld: (() => void)[] = [];
  harness.routing.onLocal = ({ request }) => {
    withheld.push(() => request.done({ kind: 'done', replies: [bulk('done')] }));
  };
  const from = subscriber.stream.text.length;
  const received = (): string => subscriber.stream.text.slice(from);
  const reply = publisher.send('SET k v', 'PUBLISH a 1', 'SET {k}l v', 'PUBLISH a 2', 'PING');
  while (withheld.length < 2) await new Promise(setImmediate);
  assert.equal(received(), '');
  // The later write completes first, but no message is published until the earlier write completes.
  withheld[1]!();
  assert.equal(received(), '');
  withheld[0]!();
  assert.equal(await reply, '$4|done|:1|$4|done|:1|+PONG');
  assert.match(received(), /1\r\n.*a\r\n\$1\r\n2\r\n$/s);
});

test('a client receives its own message after the reply to PUBLISH or EXEC', async () => {
  const client = createHarness().connect();
  await client.send('HELLO 3', 'SUBSCRIBE a');
  const message = (text: string): string => `>3|$7|message|$1|a|$1|${text}`;
  assert.equal(await client.send('PUBLISH a 1', 'PING'), `:1|${message('1')}|+PONG`);
  assert.equal(
    await client.send('MULTI', 'PUBLISH a 2', 'SET k v', 'PUBLISH a 3', 'EXEC', 'PUBLISH a 4'),
    `+OK|+QUEUED|+QUEUED|+QUEUED|*3|:1|+OK|:1|${message('2')}|${message('3')}|:1|${message('4')}`,
  );
});

test("CLIENT LIST shows a connection's subscription counts", async () => {
  const client = createHarness().connect();
  await client.send('HELLO 3', 'SUBSCRIBE a b', 'PSUBSCRIBE c', 'SSUBSCRIBE d e f');
  assert.match(await client.send('CLIENT LIST'), / flags=P db=0 sub=2 psub=1 ssub=3 /);
});

test('CLIENT LIST marks monitors and READONLY connections', async () => {
  const harness = createHarness();
  await harness.connect().send('MONITOR');
  await harness.connect().send('READONLY');
  const list = await harness.connect().send('CLIENT LIST');
  assert.deepEqual(list.match(/(?<= flags=)\w+/g), ['O', 'r', 'N']);
});

test('a client receives messages even with CLIENT REPLY OFF', async () => {
  const client = createHarness().connect();
  await client.send('HELLO 3', 'CLIENT REPLY OFF');
  assert.equal(await client.send('PING', 'SUBSCRIBE a'), '>3|$9|subscribe|$1|a|:1');
  assert.equal(await client.send('PUBLISH a x'), '>3|$7|message|$1|a|$1|x');
});
