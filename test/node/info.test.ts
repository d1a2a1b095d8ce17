/** Tests what INFO, HELLO and MODULE LIST report about the server and its clients. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SessionHarness, table } from './session-harness.js';

test('INFO, HELLO and scripts report the same version, 7.4', async () => {
  const client = new SessionHarness(table(0, 'default', 1)).connect();
  for (const line of ['INFO server', 'HELLO', 'EVAL "return redis.REDIS_VERSION" 0'])
    assert.match(await client.send(line), /\b7\.4\.1\b/, line);
});

test('MODULE LIST, HELLO and INFO name the modules that are built in', async () => {
  const client = new SessionHarness(table(0, 'default', 1)).connect();
  const list = await client.send('MODULE LIST');
  assert.match(
    list,
    /^\*3\|\*8\|\$4\|name\|\$6\|ReJSON\|\$3\|ver\|:80800\|.*\|name\|\$2\|bf\|\$3\|ver\|:80800\|/,
  );
  assert.ok((await client.send('HELLO')).endsWith(`modules|${list}`));
  assert.match(
    await client.send('INFO modules'),
    /module:name=ReJSON,ver=80800,.*module:name=bf,ver=80800,.*module:name=search,ver=80800,/s,
  );
});

test('INFO and CLIENT INFO count subscribers and watched keys', async () => {
  const harness = new SessionHarness(table(0, 'default', 1));
  const [one, other] = [harness.connect(), harness.connect()];
  await one.send('WATCH a b a');
  await other.send('WATCH b c');
  await harness.connect().send('SUBSCRIBE news');
  assert.match(await one.send('CLIENT INFO'), / multi=-1 watch=2 /);
  assert.match(
    await one.send('INFO clients'),
    /pubsub_clients:1\W+watching_clients:2\W+total_watched_keys:3\W/,
  );
  await one.send('UNWATCH');
  assert.match(await one.send('INFO clients'), /watching_clients:1\W+total_watched_keys:2\W/);
});

test('EXEC and DISCARD without MULTI leave the keys watched', async () => {
  const client = new SessionHarness(table(0, 'default', 1)).connect();
  assert.equal(
    await client.send('WATCH a', 'DISCARD', 'EXEC'),
    '+OK|-ERR DISCARD without MULTI|-ERR EXEC without MULTI',
  );
  assert.match(await client.send('CLIENT INFO'), / watch=1 /);
});

test('CLIENT KILL MAXAGE and COMMAND GETKEYS reject invalid numbers as Redis 7.4 does', async () => {
  const client = new SessionHarness(table(0, 'default', 1)).connect();
  assert.equal(await client.send('CLIENT KILL MAXAGE old'), '-ERR maxage is not an integer or out of range');
  assert.equal(await client.send('CLIENT KILL MAXAGE 0'), '-ERR maxage should be greater than 0');
  assert.equal(
    await client.send('COMMAND GETKEYS ZINTERSTORE out 9 a'),
    '-ERR Invalid arguments specified for command',
  );
  assert.equal(await client.send('COMMAND GETKEYS EVAL script 0'), '*0');
});
