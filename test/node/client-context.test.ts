/**
 * Tests table selection and authentication. A password-protected table must stay closed without its password,
 * and commands meant for another table must never reach the previously selected one.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { commandTable, isLocal } from '../../src/commands/core/command-table.js';
import { hashPassword } from '../../src/util/password.js';
import { SessionHarness, table } from './session-harness.js';

const NOAUTH = '-NOAUTH Authentication required.';
const WRONGPASS = '-WRONGPASS invalid username-password pair or user is disabled.';
const NOT_SELECTED =
  '-ERR no database is selected because the last SELECT failed; SELECT a database before sending other commands';

test('before the topology is known, commands that need it return LOADING and others work', async () => {
  const harness = new SessionHarness();
  const client = harness.connect();
  assert.match(await client.send('GET a'), /^-LOADING /);
  assert.equal(await client.send('PING'), '+PONG');
  // The node cannot know yet whether the table or the password exists. Rejecting the table would send the
  // client's next write to the default table.
  assert.match(await client.send('SELECT orders'), /^-LOADING /);
  assert.match(await client.send('AUTH orders secret'), /^-LOADING /);
  assert.match(await client.send('AUTH secret'), /^-LOADING /);
  harness.publish(1, [table(0, 'default', 1)]);
  assert.equal(await client.send('GET a', 'SELECT 0', 'GET a'), `${NOT_SELECTED}|+OK|$-1`);
  assert.equal(await harness.connect().send('GET a'), '$-1');
});

test('before the topology is known, no command asks for an upgrade', async () => {
  const harness = new SessionHarness();
  assert.match(await harness.connect().send('EVAL return 0'), /^-LOADING /);
  for (const { name, arity } of commandTable.filter((spec) => !isLocal(spec))) {
    const reply = await harness.connect().send(name + ' 1'.repeat(Math.abs(arity) - 1));
    assert.doesNotMatch(reply, /upgraded/, name);
  }
});

test('a default table with a password rejects all commands until AUTH', async () => {
  const withPassword = table(0, 'default', 1, await hashPassword('secret'));
  const client = new SessionHarness(withPassword).connect();
  assert.equal(await client.send('GET a'), NOAUTH);
  assert.equal(await client.send('NONSENSE'), NOAUTH);
  assert.match(await client.send('AUTH wrong'), /^-WRONGPASS /);
  assert.equal(client.connection.authenticated, false);
  // Commands pipelined after AUTH are checked after it completes.
  assert.equal(await client.send('AUTH secret', 'SET a 1', 'GET a'), '+OK|+OK|$1|1');
  assert.equal(client.connection.authenticated, true);
  assert.match(await client.send('NONSENSE'), /^-ERR unknown command/);
  assert.equal(await client.send('RESET', 'GET a'), `+RESET|${NOAUTH}`);
});

test('each table is its own keyspace with its own password', async () => {
  const harness = new SessionHarness(
    table(0, 'default', 2),
    table(1, 'orders', 2, await hashPassword('of orders')),
    table(2, 'open', 2),
    table(3, 'twin', 2, await hashPassword('of orders')),
  );
  const client = harness.connect();
  assert.equal(await client.send('SET k default', 'SELECT 2', 'GET k', 'SET k open'), '+OK|+OK|$-1|+OK');
  assert.equal(await client.send('AUTH orders wrong', 'GET k'), `${WRONGPASS}|$4|open`);
  assert.equal(await client.send('AUTH orders "of orders"', 'GET k', 'SET k orders'), '+OK|$-1|+OK');
  // The table stays open to this connection. Another table with the same password does not open with it.
  assert.equal(await client.send('SELECT 0', 'GET k', 'SELECT 1', 'GET k'), '+OK|$7|default|+OK|$6|orders');
  assert.equal(await client.send('SELECT twin'), NOAUTH);
  assert.match(await client.send('AUTH nowhere x'), /^-WRONGPASS /);
});

test('a WATCH that failed for lack of a table aborts the next transaction', async () => {
  const client = new SessionHarness(table(0, 'default', 2)).connect();
  await client.send('SELECT 99');
  assert.equal(await client.send('WATCH k'), NOT_SELECTED);
  assert.match(await client.send('SELECT 0', 'MULTI', 'SET k v', 'EXEC'), /\|-EXECABORT [^|]*$/);
});

test('a transaction can be the first to use a database, or to unlock a table', async () => {
  const hash = await hashPassword('secret');
  const client = new SessionHarness(table(0, 'default', 1, hash), table(16, 'orders', 1, hash)).connect();
  await client.send('AUTH secret');
  for (const name of ['5', 'orders'])
    assert.equal(
      await client.send('MULTI', `SELECT ${name}`, 'INCR k', 'EXEC', 'GET k'),
      '+OK|+QUEUED|+QUEUED|*2|+OK|:1|$1|1',
    );
});

test('after a failed SELECT, commands do not reach the previous table', async () => {
  const harness = new SessionHarness(
    table(0, 'default', 2),
    table(1, 'orders', 1, await hashPassword('secret')),
  );
  const client = harness.connect();
  await client.send('SET k default');
  for (const [select, reason] of [
    ['SELECT 99', /^-ERR DB index is out of range/],
    ['SELECT ninety', /^-ERR invalid DB index/],
    ['SELECT orders', /^-NOAUTH /],
    ['SELECT', /^-ERR wrong number of arguments/],
  ] as const) {
    assert.match(await client.send(select), reason);
    assert.equal(await client.send('FLUSHDB', 'GET k', 'PING'), `${NOT_SELECTED}|${NOT_SELECTED}|+PONG`);
    assert.equal(await client.send('SELECT 0', 'GET k'), '+OK|$7|default');
  }
  // A later AUTH does not select the default table either.
  const withPassword = new SessionHarness(table(0, 'default', 1, await hashPassword('secret'))).connect();
  assert.equal(
    await withPassword.send('SELECT 5', 'AUTH secret', 'FLUSHDB'),
    `${NOAUTH}|+OK|${NOT_SELECTED}`,
  );
  assert.equal(await withPassword.send('RESET', 'AUTH secret', 'DBSIZE'), '+RESET|+OK|:0');
});

test("the default user's password is also tried on tables selected later", async () => {
  const hash = await hashPassword('shared');
  const harness = new SessionHarness(
    table(0, 'default', 1, hash),
    table(1, 'orders', 1, await hashPassword('shared')),
  );
  for (const auth of ['AUTH shared', 'AUTH default shared'])
    assert.equal(await harness.connect().send(auth, 'SELECT 1', 'GET k'), '+OK|+OK|$-1', auth);
});

test('if the default table has no password, AUTH with only a password opens the table that has it', async () => {
  const harness = new SessionHarness(
    table(0, 'default', 1),
    table(1, 'orders', 1, await hashPassword('of orders')),
  );
  const client = harness.connect();
  assert.equal(await client.send('AUTH "of orders"', 'SELECT orders', 'GET k'), '+OK|+OK|$-1');
  const open = new SessionHarness(table(0, 'default', 1)).connect();
  assert.match(await open.send('AUTH x'), /^-ERR AUTH <password> called without any/);
});

test('a wrong password opens no table, regardless of later commands', async () => {
  const harness = new SessionHarness(
    table(0, 'default', 1),
    table(1, 'secret', 1, await hashPassword('good')),
  );
  const client = harness.connect();
  assert.equal(await client.send('AUTH secret bad'), WRONGPASS);
  assert.match(await client.send('AUTH bad'), /^-ERR AUTH <password> called without any/);
  assert.equal(await client.send('SELECT secret'), NOAUTH);
  // As in Redis, a default user without a password accepts any password. That does not open other tables.
  assert.equal(await client.send('AUTH default bad', 'SELECT secret'), `+OK|${NOAUTH}`);
  assert.equal(await client.send('AUTH secret good', 'RESET', 'SELECT secret'), `+OK|+RESET|${NOAUTH}`);
  assert.equal(await client.send('HELLO 2 AUTH secret bad', 'SELECT secret'), `${WRONGPASS}|${NOAUTH}`);
});

test('connections to a dropped table get an error and no access to other tables', async () => {
  const withPassword = table(1, 'orders', 1, await hashPassword('secret'));
  const harness = new SessionHarness(table(0, 'default', 1), withPassword, table(2, 'short', 1));
  const client = harness.connect();
  assert.equal(await client.send('SELECT short', 'GET a'), '+OK|$-1');
  harness.publish(2, [table(0, 'default', 1), withPassword]);
  assert.match(await client.send('GET a'), /^-ERR the selected table was dropped/);
  assert.equal(await harness.connect().send('SELECT orders'), NOAUTH);
  harness.publish(3, [table(0, 'default', 1), withPassword, table(7, 'short', 1)]);
  assert.match(
    await client.send('GET a'),
    /^-ERR the selected table was dropped/,
    'a new table with the same name is a different table',
  );
  assert.equal(await client.send('SELECT short', 'GET a'), '+OK|$-1');
});

test('a newly set password applies to existing connections', async () => {
  const harness = new SessionHarness(table(0, 'default', 1));
  const client = harness.connect();
  assert.equal(await client.send('SET a 1'), '+OK');
  harness.publish(2, [table(0, 'default', 1, await hashPassword('secret'))]);
  assert.equal(await client.send('GET a'), NOAUTH);
});

test('numbered databases are created on SELECT, belong to the default user and have separate keys', async () => {
  const harness = new SessionHarness(table(0, 'default', 2, await hashPassword('secret')));
  const client = harness.connect();
  assert.equal(
    await client.send('AUTH default secret', 'SET k zero', 'SELECT 3', 'GET k'),
    '+OK|+OK|+OK|$-1',
  );
  assert.equal(
    await client.send('SET k three', 'SELECT 0', 'GET k', 'SELECT 3', 'GET k'),
    '+OK|+OK|$4|zero|+OK|$5|three',
  );
  assert.match(await client.send('CLIENT INFO'), / db=3 .* user=default /);
  // Authenticating again, for example after a password change, does not switch back to database 0.
  assert.equal(
    await client.send('AUTH secret', 'GET k', 'AUTH default secret', 'GET k'),
    '+OK|$5|three|+OK|$5|three',
  );
  assert.equal(await client.send('SELECT 16'), '-ERR DB index is out of range');
  assert.equal(await harness.connect().send('SELECT 3'), NOAUTH);
});

test('selecting a new database fails without PM, and deselects the previous one', async () => {
  const harness = new SessionHarness(table(0, 'default', 1));
  const client = harness.connect();
  const { openDatabase } = harness;
  harness.openDatabase = () => Promise.reject(new Error('nobody is there'));
  assert.equal(
    await client.send('SET k zero', 'SELECT 5', 'FLUSHDB'),
    `+OK|-ERR database 5 is created on first use and is not there yet: nobody is there|${NOT_SELECTED}`,
  );
  harness.openDatabase = openDatabase;
  assert.equal(await client.send('SELECT 5', 'FLUSHDB', 'SELECT 0', 'GET k'), '+OK|+OK|+OK|$4|zero');
});

test('FLUSHALL empties all numbered databases, or only the selected table if it is a named one', async () => {
  const harness = new SessionHarness(table(0, 'default', 2), table(20, 'orders', 2));
  const client = harness.connect();
  const fill = ['SELECT 0', 'SET k v', 'SELECT 1', 'SET k v', 'SELECT orders', 'SET k v'];
  await client.send(...fill);
  assert.equal(
    await client.send('SELECT 1', 'FLUSHALL', 'DBSIZE', 'SELECT 0', 'DBSIZE'),
    '+OK|+OK|:0|+OK|:0',
  );
  assert.equal(await client.send('SELECT orders', 'DBSIZE'), '+OK|:1');
  await client.send(...fill);
  assert.equal(await client.send('FLUSHALL', 'DBSIZE', 'SELECT 1', 'DBSIZE'), '+OK|:0|+OK|:1');
});

test('a named table keeps its low ID, and a database with a different ID is selected by its number', async () => {
  const harness = new SessionHarness(table(0, 'default', 1), table(1, 'orders', 1), table(17, '2', 1));
  const client = harness.connect();
  await client.send('SELECT orders', 'SET k orders', 'SELECT 2', 'SET k two');
  assert.equal(await client.send('SELECT 1', 'GET k', 'SELECT 2', 'GET k'), '+OK|$6|orders|+OK|$3|two');
  assert.equal(await client.send('SELECT 17'), '-ERR DB index is out of range');
});

test('COPY with the DB option of the current database is a plain COPY', async () => {
  const client = new SessionHarness(table(0, 'default', 1)).connect();
  await client.send('SELECT 3', 'SET a 1', 'SET b 2');
  assert.equal(await client.send('COPY a b DB 3', 'COPY a b REPLACE db 3', 'GET b'), ':0|:1|$1|1');
  assert.equal(
    await client.send('COPY a b DB', 'COPY a b NONSENSE 3', 'COPY a b DB x'),
    '-ERR syntax error|-ERR syntax error|-ERR value is not an integer or out of range',
  );
});
