/** Tests the point at which a node that is shutting down closes a client's connection. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type Client, SessionHarness, table } from './session-harness.js';

function connect(): Client {
  return new SessionHarness(table(0, 'default', 1)).connect();
}

test('an idle connection is closed without a reply', async () => {
  const client = connect();
  client.connection.closeWhenIdle();
  assert.equal(await client.send(), '');
  assert.ok(client.session.isClosed);
});

test('a pipeline that has partly arrived is completed', async () => {
  const client = connect();
  client.connection.received(Buffer.from('INCR a\r\n*2\r\n$4\r\nINCR\r\n'));
  client.connection.closeWhenIdle();
  assert.equal(await client.send(), ':1');
  assert.ok(!client.session.isClosed);
  assert.equal(await client.send('$1', 'a', 'INCR a'), ':2|:3');
  assert.ok(client.session.isClosed);
});

test('a transaction is completed, from WATCH to EXEC', async () => {
  const client = connect();
  await client.send('WATCH a');
  client.connection.closeWhenIdle();
  assert.equal(await client.send('GET a'), '$-1');
  assert.equal(await client.send('UNWATCH', 'MULTI'), '+OK|+OK');
  assert.equal(await client.send('INCR a'), '+QUEUED');
  assert.ok(!client.session.isClosed);
  assert.equal(await client.send('EXEC'), '*1|:1');
  assert.ok(client.session.isClosed);
});
