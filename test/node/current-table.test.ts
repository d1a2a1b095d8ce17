/**
 * Who may use which table, and which one a connection speaks of: what only its password opens stays shut, and what was meant for
 * another table never reaches the one before.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { hashPassword } from '../../src/util/password.js';
import { SessionWorld, table } from './session-world.js';

const NOAUTH = '-NOAUTH Authentication required.';
const WRONGPASS = '-WRONGPASS invalid username-password pair or user is disabled.';
const NOT_SELECTED =
  '-ERR no database is selected because the last SELECT failed; SELECT a database before sending other commands';

test('before a topology is known, commands on keys are told to wait, others work', async () => {
  const world = new SessionWorld();
  const client = world.connect();
  assert.match(await client.send('GET a'), /^-LOADING /);
  assert.equal(await client.send('PING'), '+PONG');
  // That there is no such table would be a guess: the client's next write would go to the default one. Likewise of a password.
  assert.match(await client.send('SELECT orders'), /^-LOADING /);
  assert.match(await client.send('AUTH orders secret'), /^-LOADING /);
  assert.match(await client.send('AUTH secret'), /^-LOADING /);
  world.publish(1, [table(0, 'default', 1)]);
  assert.equal(await client.send('GET a', 'SELECT 0', 'GET a'), `${NOT_SELECTED}|+OK|$-1`);
  assert.equal(await world.connect().send('GET a'), '$-1');
});

test('a guarded default table: nothing before the password, everything after', async () => {
  const guarded = table(0, 'default', 1, await hashPassword('secret'));
  const client = new SessionWorld(guarded).connect();
  assert.equal(await client.send('GET a'), NOAUTH);
  assert.equal(await client.send('NONSENSE'), NOAUTH);
  assert.match(await client.send('AUTH wrong'), /^-WRONGPASS /);
  assert.equal(client.connection.authenticated, false);
  // What follows AUTH in one packet is judged after it.
  assert.equal(await client.send('AUTH secret', 'SET a 1', 'GET a'), '+OK|+OK|$1|1');
  assert.equal(client.connection.authenticated, true);
  assert.match(await client.send('NONSENSE'), /^-ERR unknown command/);
  assert.equal(await client.send('RESET', 'GET a'), `+RESET|${NOAUTH}`);
});

test('each table is its own keyspace with its own password', async () => {
  const world = new SessionWorld(
    table(0, 'default', 2),
    table(1, 'orders', 2, await hashPassword('of orders')),
    table(2, 'open', 2),
    table(3, 'twin', 2, await hashPassword('of orders')),
  );
  const client = world.connect();
  assert.equal(await client.send('SET k default', 'SELECT 2', 'GET k', 'SET k open'), '+OK|+OK|$-1|+OK');
  assert.equal(await client.send('AUTH orders wrong', 'GET k'), `${WRONGPASS}|$4|open`);
  assert.equal(await client.send('AUTH orders "of orders"', 'GET k', 'SET k orders'), '+OK|$-1|+OK');
  // Opened once, it stays open to this connection; a twin with the same password is another table.
  assert.equal(await client.send('SELECT 0', 'GET k', 'SELECT 1', 'GET k'), '+OK|$7|default|+OK|$6|orders');
  assert.equal(await client.send('SELECT twin'), NOAUTH);
  assert.match(await client.send('AUTH nowhere x'), /^-WRONGPASS /);
});

test('after a SELECT that failed nothing reaches the table before it: clients carry on after an error', async () => {
  const world = new SessionWorld(table(0, 'default', 2), table(1, 'orders', 1, await hashPassword('secret')));
  const client = world.connect();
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
  // Neither is the wrong one chosen by who shows the password afterwards.
  const guarded = new SessionWorld(table(0, 'default', 1, await hashPassword('secret'))).connect();
  assert.equal(await guarded.send('SELECT 5', 'AUTH secret', 'FLUSHDB'), `${NOAUTH}|+OK|${NOT_SELECTED}`);
  assert.equal(await guarded.send('RESET', 'AUTH secret', 'DBSIZE'), '+RESET|+OK|:0');
});

test('what the default user showed is tried on the tables that are selected afterwards', async () => {
  const hash = await hashPassword('shared');
  const world = new SessionWorld(
    table(0, 'default', 1, hash),
    table(1, 'orders', 1, await hashPassword('shared')),
  );
  for (const auth of ['AUTH shared', 'AUTH default shared'])
    assert.equal(await world.connect().send(auth, 'SELECT 1', 'GET k'), '+OK|+OK|$-1', auth);
});

test('AUTH with a password alone, where table default is open, opens the table that it is of', async () => {
  const world = new SessionWorld(
    table(0, 'default', 1),
    table(1, 'orders', 1, await hashPassword('of orders')),
  );
  const client = world.connect();
  assert.equal(await client.send('AUTH "of orders"', 'SELECT orders', 'GET k'), '+OK|+OK|$-1');
  const open = new SessionWorld(table(0, 'default', 1)).connect();
  assert.match(await open.send('AUTH x'), /^-ERR AUTH <password> called without any/);
});

test('a wrong password opens nothing, whatever is tried after it', async () => {
  const world = new SessionWorld(table(0, 'default', 1), table(1, 'secret', 1, await hashPassword('good')));
  const client = world.connect();
  assert.equal(await client.send('AUTH secret bad'), WRONGPASS);
  assert.match(await client.send('AUTH bad'), /^-ERR AUTH <password> called without any/);
  assert.equal(await client.send('SELECT secret'), NOAUTH);
  // As in Redis, whose default user without a password takes any; it is no key to another table.
  assert.equal(await client.send('AUTH default bad', 'SELECT secret'), `+OK|${NOAUTH}`);
  assert.equal(await client.send('AUTH secret good', 'RESET', 'SELECT secret'), `+OK|+RESET|${NOAUTH}`);
  assert.equal(await client.send('HELLO 2 AUTH secret bad', 'SELECT secret'), `${WRONGPASS}|${NOAUTH}`);
});

test('connections of a table that is gone are told so, and get no rights from it', async () => {
  const guarded = table(1, 'orders', 1, await hashPassword('secret'));
  const world = new SessionWorld(table(0, 'default', 1), guarded, table(2, 'short', 1));
  const client = world.connect();
  assert.equal(await client.send('SELECT short', 'GET a'), '+OK|$-1');
  world.publish(2, [table(0, 'default', 1), guarded]);
  assert.match(await client.send('GET a'), /^-ERR the selected table was dropped/);
  assert.equal(await world.connect().send('SELECT orders'), NOAUTH);
  world.publish(3, [table(0, 'default', 1), guarded, table(7, 'short', 1)]);
  assert.match(
    await client.send('GET a'),
    /^-ERR the selected table was dropped/,
    'a namesake is another table',
  );
  assert.equal(await client.send('SELECT short', 'GET a'), '+OK|$-1');
});

test('a password set later holds for connections that are there', async () => {
  const world = new SessionWorld(table(0, 'default', 1));
  const client = world.connect();
  assert.equal(await client.send('SET a 1'), '+OK');
  world.publish(2, [table(0, 'default', 1, await hashPassword('secret'))]);
  assert.equal(await client.send('GET a'), NOAUTH);
});

test('numbered databases are there when they are selected, for the default user, each with its own keys', async () => {
  const world = new SessionWorld(table(0, 'default', 2, await hashPassword('secret')));
  const client = world.connect();
  assert.equal(
    await client.send('AUTH default secret', 'SET k zero', 'SELECT 3', 'GET k'),
    '+OK|+OK|+OK|$-1',
  );
  assert.equal(
    await client.send('SET k three', 'SELECT 0', 'GET k', 'SELECT 3', 'GET k'),
    '+OK|+OK|$4|zero|+OK|$5|three',
  );
  assert.match(await client.send('CLIENT INFO'), / db=3 .* user=default /);
  // Shown again, for instance because it has been changed, the password does not lead back to database 0.
  assert.equal(
    await client.send('AUTH secret', 'GET k', 'AUTH default secret', 'GET k'),
    '+OK|$5|three|+OK|$5|three',
  );
  assert.equal(await client.send('SELECT 16'), '-ERR DB index is out of range');
  assert.equal(await world.connect().send('SELECT 3'), NOAUTH);
});

test('without the placement manager a new database fails, and the one before is out of reach', async () => {
  const world = new SessionWorld(table(0, 'default', 1));
  const client = world.connect();
  const { openDatabase } = world;
  world.openDatabase = () => Promise.reject(new Error('nobody is there'));
  assert.equal(
    await client.send('SET k zero', 'SELECT 5', 'FLUSHDB'),
    `+OK|-ERR database 5 is created on first use and is not there yet: nobody is there|${NOT_SELECTED}`,
  );
  world.openDatabase = openDatabase;
  assert.equal(await client.send('SELECT 5', 'FLUSHDB', 'SELECT 0', 'GET k'), '+OK|+OK|+OK|$4|zero');
});

test('FLUSHALL empties the databases; a table that has a name is emptied alone', async () => {
  const world = new SessionWorld(table(0, 'default', 2), table(20, 'orders', 2));
  const client = world.connect();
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

test('a table that was there under a low id keeps it; a database whose id is another is selected by its number', async () => {
  const world = new SessionWorld(table(0, 'default', 1), table(1, 'orders', 1), table(17, '2', 1));
  const client = world.connect();
  await client.send('SELECT orders', 'SET k orders', 'SELECT 2', 'SET k two');
  assert.equal(await client.send('SELECT 1', 'GET k', 'SELECT 2', 'GET k'), '+OK|$6|orders|+OK|$3|two');
  assert.equal(await client.send('SELECT 17'), '-ERR DB index is out of range');
});

test('COPY into the own database by its number is COPY', async () => {
  const client = new SessionWorld(table(0, 'default', 1)).connect();
  await client.send('SELECT 3', 'SET a 1', 'SET b 2');
  assert.equal(await client.send('COPY a b DB 3', 'COPY a b REPLACE db 3', 'GET b'), ':0|:1|$1|1');
  assert.equal(
    await client.send('COPY a b DB', 'COPY a b NONSENSE 3', 'COPY a b DB x'),
    '-ERR syntax error|-ERR syntax error|-ERR value is not an integer or out of range',
  );
});
