/** Tests that a client can neither use, create nor observe a table for which it has no credentials. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { KeyspaceEventConfig } from '../../src/node/pubsub/keyspace-events.js';
import { PubSub } from '../../src/node/pubsub/pubsub.js';
import { encodePubSubFrame } from '../../src/node/pubsub/wire.js';
import { hashPassword } from '../../src/util/password.js';
import { SessionHarness, table } from './session-harness.js';

const DEFAULT = table(0, 'default', 1, await hashPassword('admin'));
const SHARING = { ...DEFAULT, sharesPassword: true } as const;
const OPEN = table(16, 'open', 1);
const ORDERS = table(17, 'orders', 1, await hashPassword('secret'));

test('a table without a password requires the shared password of the default table', async () => {
  const harness = new SessionHarness(SHARING, OPEN, ORDERS);
  for (const login of ['AUTH open guess', 'AUTH 16 guess', 'HELLO 2 AUTH open guess'])
    assert.match(await harness.connect().send(login, 'GET a'), /^-WRONGPASS .*\|-NOAUTH /, login);
  for (const line of ['SELECT open', 'SELECT 16', 'MOVE a 16', 'COPY a b DB 16'])
    assert.match(await harness.connect().send('AUTH orders secret', line), /^\+OK\|-NOAUTH /, line);
  assert.equal(await harness.connect().send('AUTH open admin', 'SET a 1'), '+OK|+OK');
  assert.equal(await harness.connect().send('AUTH admin', 'SELECT open', 'GET a'), '+OK|+OK|$1|1');
  assert.match(await harness.connect().send('AUTH admin', 'SELECT orders'), /^\+OK\|-NOAUTH /);
});

test('such a table stays open until the password is shared, which also applies to open connections', async () => {
  const harness = new SessionHarness(DEFAULT, OPEN);
  const client = harness.connect();
  assert.equal(await client.send('AUTH open guess', 'SET a 1'), '+OK|+OK');
  harness.publish(2, [SHARING, OPEN]);
  assert.match(await client.send('GET a'), /^-NOAUTH /);
});

test("the default user's ACL rules apply wherever its password does", async () => {
  const harness = new SessionHarness(SHARING, OPEN, table(1, '1', 1, DEFAULT.passwordHash));
  const root = harness.connect();
  await root.send('AUTH admin', 'ACL SETUSER root on >root +@all ~* &*', 'AUTH root root');
  assert.equal(await root.send('ACL SETUSER default -set'), '+OK');
  assert.match(await harness.connect().send('AUTH admin', 'SELECT open', 'SET a 1'), /^\+OK\|\+OK\|-NOPERM /);
  assert.equal(await root.send('ACL SETUSER default off'), '+OK');
  for (const name of ['open', '0', '1'])
    assert.match(await harness.connect().send(`AUTH ${name} admin`), /^-WRONGPASS /, name);
});

test('a command that may not use a database does not create it', async () => {
  const harness = new SessionHarness(DEFAULT, OPEN, ORDERS);
  for (const login of ['AUTH open guess', 'AUTH orders secret'])
    for (const lines of [['SELECT 9'], ['MOVE a 9'], ['COPY a b DB 9'], ['MULTI', 'SELECT 9']]) {
      assert.match(await harness.connect().send(login, ...lines), /\|-NOAUTH /);
      assert.equal(harness.topology.table('9')?.name, undefined, lines.join());
    }
  assert.equal(await harness.connect().send('AUTH admin', 'SELECT 9'), '+OK|+OK');
});

for (const subscription of ['PSUBSCRIBE __keyspace@*', 'PSUBSCRIBE __keyevent@*', 'CLIENT TRACKING ON BCAST'])
  test(`${subscription} reveals only the keys of tables that the client may use`, async () => {
    const harness = new SessionHarness(DEFAULT, OPEN, ORDERS);
    const settings = { keyEvents: new KeyspaceEventConfig('KEA'), trackingTableMaxKeys: 10 };
    const pubsub = new PubSub(harness.routing.env, { send: () => false }, harness.deps, settings);
    await harness.connect().send('AUTH admin', 'ACL SETUSER app on >app +@all ~* &*');
    for (const [login, expected] of [
      ['open guess', ['open']],
      ['orders secret', ['open', 'orders']],
      ['default admin', ['default', 'open']],
      ['app app', ['default', 'open']],
    ] as const) {
      const client = harness.connect('plain', { ...harness.deps, pubsub });
      await client.send(`HELLO 3 AUTH ${login}`, subscription);
      for (const { name, groups } of [DEFAULT, OPEN, ORDERS])
        pubsub.publishNotices(
          [{ key: Buffer.from(`key-of-${name}`), eventClass: '$', event: 'set' }],
          groups[0]!.groupId,
        );
      await client.send('PING');
      assert.deepEqual(client.stream.text.match(/(?<=key-of-)\w+/g), expected, login);
    }
  });

test("a peer's invalidation that names no table reaches a restricted client without its keys", async () => {
  const harness = new SessionHarness(DEFAULT, ORDERS);
  const client = harness.connect();
  await client.send('HELLO 3 AUTH orders secret', 'CLIENT TRACKING ON BCAST');
  const from = client.stream.text.length;
  for (const database of [0, 17, undefined]) {
    const frame = {
      kind: 'invalidate',
      isBroadcast: true,
      writer: '',
      names: [`k${database}`],
      database,
    } as const;
    harness.deps.pubsub.onMessage(2, encodePubSubFrame(frame));
  }
  await client.send('PING');
  assert.deepEqual(client.stream.text.slice(from).match(/k\w+|_/g), ['k17', '_']);
});
