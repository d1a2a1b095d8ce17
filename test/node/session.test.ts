/** A client's connection from its bytes to its bytes: both ports, SCAN over slots, errors in words. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';
import { FIRST_LEVEL } from '../../src/cluster/features.js';
import { hash14 } from '../../src/slot/model/hash-slot.js';
import { type Client, SessionWorld, slotOf, table } from './session-world.js';

test('pipelined commands on one slot and on many are answered in order', async () => {
  const client = new SessionWorld(table(0, 'default', 16)).connect();
  const reply = await client.send(
    'SET a 1',
    'GET a',
    'MSET b 2 c 3',
    'MGET c a nothing b',
    'DEL a b z',
    'DBSIZE',
    'PING',
  );
  assert.equal(reply, '+OK|$1|1|+OK|*4|$1|3|$1|1|$-1|$1|2|:2|:1|+PONG');
});

test('HELLO rules its own reply and what is pipelined behind it, and not what stands before', async () => {
  const client = new SessionWorld(table(0, 'default', 16)).connect();
  await client.send('HSET h f 1', 'ZADD z 1.5 m');
  assert.match(
    await client.send('HGETALL h', 'HELLO 3', 'HGETALL h'),
    /^\*2\|.*\|%7\|.*:3\|.*\|%1\|\$1\|f\|\$1\|1$/,
  );
  assert.equal(await client.send('ZRANGE z 0 -1 WITHSCORES', 'GET none'), '*1|*2|$1|m|,1.5|_');
  assert.match(await client.send('HELLO 2', 'HGETALL h'), /^\*14\|.*:2\|.*\|\*2\|\$1\|f\|\$1\|1$/);
  assert.equal(await client.send('RESET', 'ZSCORE z m'), '+RESET|$3|1.5');
});

test('keys of several slots: cut where the command allows it, else one unit; CROSSSLOT on the cluster port', async () => {
  const world = new SessionWorld(table(0, 'default', 16));
  const client = world.connect();
  assert.match(await world.connect('cluster').send('MSETNX a 1 b 2 c 3'), /^-CROSSSLOT /);
  assert.equal(await client.send('MSETNX a 1 b 2 c 3', 'PING'), ':1|+PONG');
  assert.equal(await client.send('MSETNX {t}a 1 {t}b 2'), ':1');
});

test('the cluster port redirects keys led elsewhere, keeps hash slots apart, and the plain port forwards', async () => {
  const own = table(0, 'default', 3);
  const world = new SessionWorld(own);
  world.ledElsewhere(own, 'foo', 2);
  const cluster = world.connect('cluster');
  const hash = hash14(Buffer.from('foo'));
  assert.equal(await cluster.send('GET foo'), `-MOVED ${hash} 10.0.0.2:9322`);
  const here = ['bar', 'hello', 'a', 'b', 'c'].find((key) => slotOf(own, key) !== slotOf(own, 'foo'))!;
  assert.equal(await cluster.send(`SET ${here} 1`), '+OK');
  // The same slot of the table is not enough: a cluster client knows hash slots only.
  assert.match(await cluster.send(`MSET ${here} 1 ${here}2 2`), /^-CROSSSLOT /);
  assert.equal(world.fleet.sent.length, 0);
  const plain = world.connect();
  const pending = plain.send('GET foo');
  while (world.fleet.sent.length === 0) await turn();
  world.fleet.done(world.fleet.sent[0]!, 'from afar');
  assert.equal(await pending, '$9|from afar');
});

test('on the cluster port commands without keys speak of what is led here', async () => {
  const own = table(0, 'default', 3);
  const world = new SessionWorld(own);
  const plain = world.connect();
  for (let key = 0; key < 30; key++) await plain.send(`SET k${key} v`);
  world.fleet.leads(2, 2, own.groups[1]!.groupId);
  const here = Array.from({ length: 30 }, (_, key) => `k${key}`).filter((key) => slotOf(own, key) !== 1);
  const cluster = world.connect('cluster');
  assert.equal(await cluster.send('DBSIZE'), `:${here.length}`);
  assert.deepEqual((await scanAll(cluster, 4)).sort(), [...here].sort());
  assert.equal(world.fleet.sent.length, 0);
});

test('a node that follows another one in all is its replica on the cluster port: it knows all keys, and writes none', async () => {
  const [own, other] = [table(0, 'default', 2), table(1, '1', 1)];
  const world = new SessionWorld(own, other);
  const { fleet } = world;
  for (const { groupId } of own.groups) fleet.leads(2, 2, groupId);
  fleet.ownView = { nodeId: 2, term: 2 };
  const cluster = world.connect('cluster');
  const pending = cluster.send('DBSIZE');
  while (fleet.sent.length < own.slots) await turn();
  for (const one of fleet.sent) fleet.done(one);
  await pending;
  assert.match(await cluster.send('GET foo'), /^-MOVED /);
  for (const line of ['FLUSHDB', 'FLUSHALL']) assert.match(await cluster.send(line), /^-READONLY /);
  assert.equal(fleet.sent.length, own.slots);
});

test('FLUSHALL at the one master that clients of the cluster port see empties the databases that others lead, too', async () => {
  const other = table(1, '1', 1);
  const world = new SessionWorld(table(0, 'default', 1), other);
  world.fleet.leads(2, 2, other.groups[0]!.groupId);
  const pending = world.connect('cluster').send('FLUSHALL');
  while (world.fleet.sent.length === 0) await turn();
  assert.equal(world.fleet.sent[0]!.words, 'FLUSHALL');
  world.fleet.done(world.fleet.sent[0]!);
  await pending;
});

test('while a node of the first version is there, what it does not know is refused and the rest is done', async () => {
  const world = new SessionWorld(table(0, 'default', 1));
  const client = world.connect();
  world.publish(2, [table(0, 'default', 1)], FIRST_LEVEL);
  assert.equal(await client.send('SADD s a', 'SMEMBERS s'), ':1|*1|$1|a');
  assert.match(await client.send('SINTERSTORE t s'), /^-ERR SINTERSTORE in this form needs all nodes/);
  world.publish(3, [table(0, 'default', 1)]);
  assert.equal(await client.send('SINTERSTORE t s'), ':1');
});

test('KEYS finds every key, however many, and what is sent behind it is done after it', async () => {
  const client = new SessionWorld(table(0, 'default', 3)).connect();
  const keys = Array.from({ length: 7000 }, (_, key) => `key:${key}`);
  for (let at = 0; at < keys.length; at += 1000) {
    await client.send(`MSET ${keys.slice(at, at + 1000).join(' v ')} v`);
  }
  const [found, flushed] = (await client.send('KEYS key:*', 'FLUSHALL', 'KEYS *')).split('|+');
  const names = found!.split('|').filter((word) => word.startsWith('key:'));
  assert.deepEqual(names.sort(), [...keys].sort());
  assert.equal(flushed, 'OK|*0');
});

test('KEYS that come together are answered together, each with what its own client wrote before', async () => {
  const world = new SessionWorld(table(0, 'default', 3));
  const clients = Array.from({ length: 6 }, () => world.connect());
  const replies = await Promise.all(
    clients.map((client, at) =>
      client.send(`SET own:${at} v`, at % 3 === 0 ? `KEYS own:${at}` : 'KEYS own:*'),
    ),
  );
  replies.forEach((reply, at) => {
    const found = reply.split('|').filter((word) => word.startsWith('own:'));
    assert.ok(found.includes(`own:${at}`), reply);
    if (at % 3 === 0) assert.equal(found.length, 1);
  });
});

test('SCAN walks all slots, whatever its COUNT, and empty ones cost no round trip each', async () => {
  const world = new SessionWorld(table(0, 'default', 64));
  const client = world.connect();
  const keys = Array.from({ length: 40 }, (_, key) => `k${key}`);
  for (const key of keys) await client.send(`SET ${key} v`);
  for (const count of [1, 7, 1000]) assert.deepEqual((await scanAll(client, count)).sort(), [...keys].sort());
  const sparse = new SessionWorld(table(0, 'default', 60)).connect();
  assert.equal(await sparse.send('SCAN 0'), '*2|$1|0|*0');
  assert.equal(await sparse.send('SCAN nonsense'), '-ERR invalid cursor');
});

test('a cluster port that leads none of very many slots ends a SCAN at once', async () => {
  const own = table(0, 'default', 16384);
  const world = new SessionWorld(own);
  for (const { groupId } of own.groups) world.fleet.leads(2, 2, groupId);
  assert.equal(await world.connect('cluster').send('SCAN 0'), '*2|$1|0|*0');
});

test('CLUSTER COUNTKEYSINSLOT counts one hash slot, though the table has fewer slots', async () => {
  const client = new SessionWorld(table(0, 'default', 2)).connect('cluster');
  await client.send('SET {a}1 v', 'SET {a}2 v', 'SET b v');
  assert.equal(await client.send(`CLUSTER COUNTKEYSINSLOT ${hash14(Buffer.from('a'))}`), ':2');
});

test('refusals and unknown outcomes, in words that a client can act on', async () => {
  const own = table(0, 'default', 1);
  const world = new SessionWorld(own);
  const [{ groupId } = assert.fail()] = own.groups;
  world.fleet.leads(2, 2, groupId);
  const client = world.connect();
  const replied = async (line: string, settle: (world: SessionWorld) => void): Promise<string> => {
    const before = world.fleet.sent.length;
    const pending = client.send(line);
    while (world.fleet.sent.length === before) await turn();
    settle(world);
    return pending;
  };
  const rejecting = (reason: 'busy' | 'tooLarge' | 'diskFull' | 'timeout') => (one: SessionWorld) =>
    one.fleet.rejected(one.fleet.sent.at(-1)!, reason);
  assert.match(await replied('SET a 1', rejecting('busy')), /^-TRYAGAIN /);
  assert.match(await replied('SET a 1', rejecting('timeout')), /^-TRYAGAIN .* not executed/);
  assert.match(await replied('SET a 1', rejecting('tooLarge')), /^-ERR .*proposal-bytes-max/);
  assert.match(await replied('SET a 1', rejecting('diskFull')), /^-MISCONF the disk is nearly full/);
  assert.match(await replied('SET a 1', (one) => one.fleet.down(2)), /^-UNCERTAIN /);
  const waiting = client.send('GET a');
  await world.fleet.clock.pass(2500);
  assert.match(await waiting, /^-CLUSTERDOWN /);
});

test('a transaction runs whole at EXEC, errors of single commands included', async () => {
  const client = new SessionWorld(table(0, 'default', 1)).connect();
  assert.equal(
    await client.send('MULTI', 'INCR m', 'LPUSH m x', 'PING', 'GET m', 'EXEC', 'GET m'),
    '+OK|+QUEUED|+QUEUED|+QUEUED|+QUEUED|*4|:1|-WRONGTYPE Operation against a key holding the wrong kind of value|+PONG|$1|1|$1|1',
  );
  assert.equal(
    await client.send('MULTI', 'GET m', 'MULTI', 'WATCH m', 'EXEC'),
    '+OK|+QUEUED|-ERR MULTI calls can not be nested|-ERR WATCH inside MULTI is not allowed|*1|$1|1',
  );
  assert.equal(
    await client.send('MULTI', 'EXEC', 'EXEC', 'DISCARD'),
    '+OK|*0|-ERR EXEC without MULTI|-ERR DISCARD without MULTI',
  );
});

test('a refused command, another slot, a refused WATCH or one elsewhere leave a transaction undone, and what is discarded too', async () => {
  const own = table(0, 'default', 16);
  const client = new SessionWorld(own).connect('cluster');
  const elsewhere = ['a', 'b', 'c'].find((key) => slotOf(own, key) !== slotOf(own, 'm'))!;
  for (const spoiler of ['INCR', 'nonsense', `INCR ${elsewhere}`, 'DBSIZE']) {
    assert.match(
      await client.send('MULTI', 'INCR m', spoiler, 'EXEC'),
      /^\+OK\|\+QUEUED\|-[^|]*\|-EXECABORT [^|]*$/,
      spoiler,
    );
  }
  assert.match(await client.send('WATCH', 'MULTI', 'INCR m', 'EXEC'), /\|-EXECABORT [^|]*$/);
  assert.match(await client.send(`WATCH ${elsewhere}`, 'MULTI', 'INCR m', 'EXEC'), /\|-CROSSSLOT [^|]*$/);
  assert.equal(await client.send('MULTI', 'INCR m', 'DISCARD', 'GET m'), '+OK|+QUEUED|+OK|$-1');
  assert.match(await client.send('MULTI', 'INCR m', 'RESET', 'GET m'), /\|\+RESET\|\$-1$/);
  assert.match(
    await client.send('MULTI', 'INCR m', 'SELECT 99', 'EXEC', 'GET m'),
    /\|-ERR DB index is out of range\|-EXECABORT [^|]*\|-ERR no database is selected[^|]*$/,
  );
  assert.match(await client.send('MULTI', 'QUIT'), /\|\+OK$/);
});

test('a client that sends a command that waits, and then no more, hears that its time is over, also where the end came first', async () => {
  const client = new SessionWorld(table(0, 'default', 1)).connect();
  client.connection.received(Buffer.from('BLPOP none 0\r\nRPUSH l x\r\nBLPOP l 0\r\nBLPOP l 0\r\n'));
  client.connection.ended();
  assert.equal(await client.send(), '*-1|:1|*2|$1|l|$1|x|*-1');
  assert.ok(client.stream.ended);
});

test('a pop of unknown outcome closes the connection: the next reply would be taken for its own', async () => {
  const own = table(0, 'default', 3);
  const world = new SessionWorld(own);
  world.ledElsewhere(own, 'jobs', 2);
  const client = world.connect();
  const pending = client.send('SET a 1', 'BLPOP jobs 1', 'GET a');
  while (world.fleet.sent.length === 0) await turn();
  await world.fleet.clock.pass(10_000);
  assert.equal(await pending, '+OK');
  assert.ok(client.stream.ended);
});

test('QUIT is answered and ends the connection; what was asked before it is answered first', async () => {
  const client = new SessionWorld(table(0, 'default', 1)).connect();
  assert.equal(await client.send('SET a 1', 'QUIT', 'GET a'), '+OK|+OK');
  assert.ok(client.stream.ended);
});

test('CLIENT INFO tells of the connection, its table and its name', async () => {
  const client = new SessionWorld(table(0, 'default', 1), table(4, 'orders', 1)).connect();
  const info = await client.send('CLIENT SETNAME me', 'SELECT orders', 'CLIENT INFO');
  assert.match(info, /id=1 addr=127\.0\.0\.1:50001 .*name=me .*db=4 .*cmd=client\|info user=orders/);
});

async function scanAll(client: Client, count: number): Promise<string[]> {
  const found: string[] = [];
  let cursor = '0';
  do {
    const [, , next, , ...rest] = (await client.send(`SCAN ${cursor} COUNT ${count}`)).split('|');
    found.push(...rest.filter((_, i) => i % 2 === 1));
    cursor = next!;
  } while (cursor !== '0');
  return found;
}
