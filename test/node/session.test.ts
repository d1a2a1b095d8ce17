/**
 * Tests client connections end to end: the standalone and cluster ports, SCAN across slots, transactions and
 * error replies.
 */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';
import { FEATURE_LEVEL } from '../../src/cluster/features.js';
import type { SlotCommand } from '../../src/commands/core/command-spec.js';
import { lookupCommand } from '../../src/commands/core/command-table.js';
import { STABLE_MS } from '../../src/node/clients/redis-cluster/cluster-scan.js';
import { hash14 } from '../../src/slot/model/hash-slot.js';
import { SELF } from './router-harness.js';
import { type Client, SessionHarness, slotOf, table } from './session-harness.js';

test('pipelined commands on one or many slots get their replies in order', async () => {
  const client = new SessionHarness(table(0, 'default', 16)).connect();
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

test('a read of several slots that cannot be rerouted in time does not run behind later writes', async () => {
  const harness = new SessionHarness(table(0, 'default', 2));
  const { routing } = harness;
  const serve = routing.onLocal!;
  routing.onLocal = (call) => {
    if (!call.commandText.includes('MGET')) return serve(call);
    harness.publish(2, [table(0, 'default', 2)]);
    call.request.done({ kind: 'rejected', reason: 'moved' });
  };
  const replies = await routing.clock.settle(harness.connect().send('MGET a b', 'SET a later'));
  assert.match(replies, /^-TRYAGAIN [^|]+\|\+OK$/);
});

test('HELLO changes the protocol of its own reply and of later replies, but not of earlier ones', async () => {
  const client = new SessionHarness(table(0, 'default', 16)).connect();
  await client.send('HSET h f 1', 'ZADD z 1.5 m');
  assert.match(
    await client.send('HGETALL h', 'HELLO 3', 'HGETALL h'),
    /^\*2\|.*\|%7\|.*:3\|.*\|%1\|\$1\|f\|\$1\|1$/,
  );
  assert.equal(await client.send('ZRANGE z 0 -1 WITHSCORES', 'GET none'), '*1|*2|$1|m|,1.5|_');
  assert.match(await client.send('HELLO 2', 'HGETALL h'), /^\*14\|.*:2\|.*\|\*2\|\$1\|f\|\$1\|1$/);
  assert.equal(await client.send('RESET', 'ZSCORE z m'), '+RESET|$3|1.5');
});

test('MSETNX across slots runs as a transaction on the standalone port, and returns CROSSSLOT on the cluster port', async () => {
  const harness = new SessionHarness(table(0, 'default', 16));
  const client = harness.connect();
  assert.match(await harness.connect('cluster').send('MSETNX a 1 b 2 c 3'), /^-CROSSSLOT /);
  assert.equal(await client.send('MSETNX a 1 b 2 c 3', 'PING'), ':1|+PONG');
  assert.equal(await client.send('MSETNX {t}a 1 {t}b 2'), ':1');
});

test('the cluster port redirects remote keys and rejects mixed hash slots, and the standalone port forwards', async () => {
  const ownTable = table(0, 'default', 3);
  const harness = new SessionHarness(ownTable);
  harness.setRemoteLeader(ownTable, 'foo', 2);
  const cluster = harness.connect('cluster');
  const hash = hash14(Buffer.from('foo'));
  assert.equal(await cluster.send('GET foo'), `-MOVED ${hash} 10.0.0.2:9322`);
  const local = ['bar', 'hello', 'a', 'b', 'c'].find(
    (key) => slotOf(ownTable, key) !== slotOf(ownTable, 'foo'),
  )!;
  assert.equal(await cluster.send(`SET ${local} 1`), '+OK');
  // Keys must share a hash slot, not just a slot, because cluster clients only know hash slots.
  assert.match(await cluster.send(`MSET ${local} 1 ${local}2 2`), /^-CROSSSLOT /);
  assert.equal(harness.routing.sent.length, 0);
  const plain = harness.connect();
  const pending = plain.send('GET foo');
  while (harness.routing.sent.length === 0) await turn();
  harness.routing.done(harness.routing.sent[0]!, 'from afar');
  assert.equal(await pending, '$9|from afar');
});

test('on the cluster port, keyless commands cover only the slots that the node leads', async () => {
  const ownTable = table(0, 'default', 3);
  const harness = new SessionHarness(ownTable);
  const plain = harness.connect();
  for (let key = 0; key < 30; key++) await plain.send(`SET k${key} v`);
  harness.routing.setLeader(2, 2, ownTable.groups[1]!.groupId);
  const local = Array.from({ length: 30 }, (_, key) => `k${key}`).filter(
    (key) => slotOf(ownTable, key) !== 1,
  );
  const cluster = harness.connect('cluster');
  assert.equal(await cluster.send('DBSIZE'), `:${local.length}`);
  await harness.routing.clock.pass(STABLE_MS);
  assert.deepEqual((await scanAll(cluster, 4)).sort(), [...local].sort());
  assert.equal(harness.routing.sent.length, 0);
});

test('FLUSHDB on the cluster port waits for a slot without a leader, and fails if none is elected', async () => {
  const ownTable = table(0, 'default', 2);
  const harness = new SessionHarness(ownTable);
  const { routing } = harness;
  const { groupId } = ownTable.groups[1]!;
  const [plain, cluster] = [harness.connect(), harness.connect('cluster')];
  for (let key = 0; key < 30; key++) await plain.send(`SET k${key} v`);
  routing.leaders.update(groupId, { nodeId: 0, term: 2 });
  assert.match(await routing.clock.settle(cluster.send('FLUSHDB')), /^-UNCERTAIN /);
  const flushed = cluster.send('FLUSHDB');
  await routing.clock.pass(100);
  routing.setLeader(SELF, 3, groupId);
  assert.equal(await flushed, '+OK');
  assert.equal(await plain.send('DBSIZE'), ':0');
});

test('on the cluster port, a node that leads no slots acts as a read-only replica with all keys', async () => {
  const [ownTable, other] = [table(0, 'default', 2), table(1, '1', 1)];
  const harness = new SessionHarness(ownTable, other);
  const { routing } = harness;
  for (const { groupId } of ownTable.groups) routing.setLeader(2, 2, groupId);
  routing.localLeadership = { nodeId: 2, term: 2 };
  const cluster = harness.connect('cluster');
  const pending = cluster.send('DBSIZE');
  while (routing.sent.length < ownTable.slots) await turn();
  for (const one of routing.sent) routing.done(one);
  await pending;
  assert.match(await cluster.send('GET foo'), /^-MOVED /);
  for (const line of ['FLUSHDB', 'FLUSHALL']) assert.match(await cluster.send(line), /^-READONLY /);
  assert.equal(routing.sent.length, ownTable.slots);
});

test('FLUSHALL on the cluster port also empties databases that other nodes lead', async () => {
  const other = table(1, '1', 1);
  const harness = new SessionHarness(table(0, 'default', 1), other);
  harness.routing.setLeader(2, 2, other.groups[0]!.groupId);
  const pending = harness.connect('cluster').send('FLUSHALL');
  while (harness.routing.sent.length === 0) await turn();
  assert.equal(harness.routing.sent[0]!.commandText, 'FLUSHALL');
  harness.routing.done(harness.routing.sent[0]!);
  await pending;
});

test('newer commands are rejected until all nodes are upgraded, and other commands work', async (context) => {
  const spec = lookupCommand([Buffer.from('sinterstore')]) as SlotCommand;
  const { level } = spec;
  Object.assign(spec, { level: FEATURE_LEVEL });
  context.after(() => Object.assign(spec, { level }));
  const harness = new SessionHarness(table(0, 'default', 1));
  const client = harness.connect();
  harness.publish(2, [table(0, 'default', 1)], FEATURE_LEVEL - 1);
  assert.equal(await client.send('SADD s a', 'SMEMBERS s'), ':1|*1|$1|a');
  assert.match(await client.send('SINTERSTORE t s'), /^-ERR SINTERSTORE in this form needs all nodes/);
  harness.publish(3, [table(0, 'default', 1)]);
  assert.equal(await client.send('SINTERSTORE t s'), ':1');
});

test('KEYS returns every key, and later pipelined commands run after it', async () => {
  const client = new SessionHarness(table(0, 'default', 3)).connect();
  const keys = Array.from({ length: 7000 }, (_, key) => `key:${key}`);
  for (let at = 0; at < keys.length; at += 1000) {
    await client.send(`MSET ${keys.slice(at, at + 1000).join(' v ')} v`);
  }
  const [found, flushed] = (await client.send('KEYS key:*', 'FLUSHALL', 'KEYS *')).split('|+');
  const names = found!.split('|').filter((token) => token.startsWith('key:'));
  assert.deepEqual(names.sort(), [...keys].sort());
  assert.equal(flushed, 'OK|*0');
});

test("concurrent KEYS commands each see their own client's earlier writes", async () => {
  const harness = new SessionHarness(table(0, 'default', 3));
  const clients = Array.from({ length: 6 }, () => harness.connect());
  const replies = await Promise.all(
    clients.map((client, at) =>
      client.send(`SET own:${at} v`, at % 3 === 0 ? `KEYS own:${at}` : 'KEYS own:*'),
    ),
  );
  replies.forEach((reply, at) => {
    const found = reply.split('|').filter((token) => token.startsWith('own:'));
    assert.ok(found.includes(`own:${at}`), reply);
    if (at % 3 === 0) assert.equal(found.length, 1);
  });
});

test('SCAN covers all slots with any COUNT, and skips empty slots without a client round trip', async () => {
  const harness = new SessionHarness(table(0, 'default', 64));
  const client = harness.connect();
  const keys = Array.from({ length: 40 }, (_, key) => `k${key}`);
  for (const key of keys) await client.send(`SET ${key} v`);
  for (const count of [1, 7, 1000]) assert.deepEqual((await scanAll(client, count)).sort(), [...keys].sort());
  const sparse = new SessionHarness(table(0, 'default', 60)).connect();
  assert.equal(await sparse.send('SCAN 0'), '*2|$1|0|*0');
  assert.equal(await sparse.send('SCAN nonsense'), '-ERR invalid cursor');
});

test('SCAN on the cluster port ends immediately if the node leads none of many slots', async () => {
  const ownTable = table(0, 'default', 16384);
  const harness = new SessionHarness(ownTable);
  for (const { groupId } of ownTable.groups) harness.routing.setLeader(2, 2, groupId);
  await harness.routing.clock.pass(STABLE_MS);
  assert.equal(await harness.connect('cluster').send('SCAN 0'), '*2|$1|0|*0');
});

test('CLUSTER COUNTKEYSINSLOT counts one hash slot, even if the table has fewer slots', async () => {
  const client = new SessionHarness(table(0, 'default', 2)).connect('cluster');
  await client.send('SET {a}1 v', 'SET {a}2 v', 'SET b v');
  assert.equal(await client.send(`CLUSTER COUNTKEYSINSLOT ${hash14(Buffer.from('a'))}`), ':2');
});

test('rejections and unknown outcomes map to error codes that a client can act on', async () => {
  const ownTable = table(0, 'default', 1);
  const harness = new SessionHarness(ownTable);
  const [{ groupId } = assert.fail()] = ownTable.groups;
  harness.routing.setLeader(2, 2, groupId);
  const client = harness.connect();
  const replied = async (line: string, settle: (harness: SessionHarness) => void): Promise<string> => {
    const before = harness.routing.sent.length;
    const pending = client.send(line);
    while (harness.routing.sent.length === before) await turn();
    settle(harness);
    return pending;
  };
  const rejecting = (reason: 'busy' | 'tooLarge' | 'diskFull' | 'timeout') => (one: SessionHarness) =>
    one.routing.rejected(one.routing.sent.at(-1)!, reason);
  assert.match(await replied('SET a 1', rejecting('busy')), /^-TRYAGAIN /);
  assert.match(await replied('SET a 1', rejecting('timeout')), /^-TRYAGAIN .* not executed/);
  assert.match(await replied('SET a 1', rejecting('tooLarge')), /^-ERR .*proposal-bytes-max/);
  assert.match(await replied('SET a 1', rejecting('diskFull')), /^-MISCONF the disk is nearly full/);
  assert.match(await replied('SET a 1', (one) => one.routing.down(2)), /^-UNCERTAIN /);
  const waiting = client.send('GET a');
  await harness.routing.clock.pass(2500);
  assert.match(await waiting, /^-CLUSTERDOWN /);
});

test('a read that shares a lost cross-slot transaction with a write gets a definite error', async () => {
  const ownTable = table(0, 'default', 2);
  const harness = new SessionHarness(ownTable);
  const { routing } = harness;
  for (const { groupId } of ownTable.groups) routing.setLeader(2, 2, groupId);
  const keys = 'a b c d e f g h';
  const replies = harness.connect().send(`SUNIONSTORE ${keys}`, `SUNION ${keys}`);
  while (routing.sent.length === 0) await turn();
  routing.down(2);
  assert.match(await routing.clock.settle(replies), /^-UNCERTAIN [^|]*\|-TRYAGAIN /);
});

test('EXEC runs the whole transaction, even if single commands fail', async () => {
  const client = new SessionHarness(table(0, 'default', 1)).connect();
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

test('a transaction does not run after a queueing error, a cross-slot key, a rejected WATCH or DISCARD', async () => {
  const ownTable = table(0, 'default', 16);
  const client = new SessionHarness(ownTable).connect('cluster');
  const elsewhere = ['a', 'b', 'c'].find((key) => slotOf(ownTable, key) !== slotOf(ownTable, 'm'))!;
  for (const invalid of ['INCR', 'nonsense', `INCR ${elsewhere}`, 'DBSIZE']) {
    assert.match(
      await client.send('MULTI', 'INCR m', invalid, 'EXEC'),
      /^\+OK\|\+QUEUED\|-[^|]*\|-EXECABORT [^|]*$/,
      invalid,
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

test('blocking commands time out immediately after the client closes its sending side', async () => {
  const client = new SessionHarness(table(0, 'default', 1)).connect();
  client.connection.received(Buffer.from('BLPOP none 0\r\nRPUSH l x\r\nBLPOP l 0\r\nBLPOP l 0\r\n'));
  client.connection.ended();
  assert.equal(await client.send(), '*-1|:1|*2|$1|l|$1|x|*-1');
  assert.ok(client.stream.ended);
});

test('a blocking pop with an unknown outcome closes the connection', async () => {
  const ownTable = table(0, 'default', 3);
  const harness = new SessionHarness(ownTable);
  harness.setRemoteLeader(ownTable, 'jobs', 2);
  const client = harness.connect();
  const pending = client.send('SET a 1', 'BLPOP jobs 1', 'GET a');
  while (harness.routing.sent.length === 0) await turn();
  await harness.routing.clock.pass(10_000);
  assert.equal(await pending, '+OK');
  assert.ok(client.stream.ended);
});

test('QUIT closes the connection after all earlier replies and its own', async () => {
  const client = new SessionHarness(table(0, 'default', 1)).connect();
  assert.equal(await client.send('SET a 1', 'QUIT', 'GET a'), '+OK|+OK');
  assert.ok(client.stream.ended);
});

test('CLIENT INFO reports the connection, its table and its name', async () => {
  const client = new SessionHarness(table(0, 'default', 1), table(4, 'orders', 1)).connect();
  const info = await client.send('CLIENT SETNAME me', 'SELECT orders', 'CLIENT INFO');
  assert.match(info, /id=1 addr=127\.0\.0\.1:50001 .*name=me .*db=4 .*cmd=client\|info user=orders/);
});

async function scanAll(client: Client, count: number): Promise<string[]> {
  const found: string[] = [];
  let cursor = '0';
  do {
    const [, , next, , ...items] = (await client.send(`SCAN ${cursor} COUNT ${count}`)).split('|');
    found.push(...items.filter((_, i) => i % 2 === 1));
    cursor = next!;
  } while (cursor !== '0');
  return found;
}
