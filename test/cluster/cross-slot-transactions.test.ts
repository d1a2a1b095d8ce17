/**
 * End-to-end tests of cross-slot commands and transactions. As on a single Redis server, they must accept any
 * keys and be atomic, even while a node fails.
 */
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { signal } from '../../testkit/processes.js';
import type { Outcome, RespClient } from '../../testkit/resp-client.js';
import { TalusCluster } from '../../testkit/talus-cluster.js';
import { within } from '../../testkit/wait.js';

const ACCOUNTS = 12;
const INITIAL_BALANCE = 100;
const CLIENTS = 6;
const BUSY_MS = 8000;
const REPLY_MS_MAX = 120_000;

let cluster: TalusCluster;
let client: RespClient;

before(async () => {
  // On shared cores, a single step of a large transaction takes seconds.
  const environment = { TALUS_REQUEST_TIMEOUT_MS: '15000' };
  cluster = await TalusCluster.start({ args: ['--slots', '8'], environment });
  client = await cluster.connect(1, REPLY_MS_MAX);
});

after(async () => {
  client?.close();
  await cluster?.stop();
});

/** Sends a command and formats its reply like redis-cli, with nested replies in brackets. */
async function send(line: string, connection = client): Promise<string> {
  return formatReply(await connection.call(...line.split(' ')));
}

function formatReply(outcome: Outcome): string {
  if (outcome.kind !== 'ok') return outcome.error;
  const text = (reply: typeof outcome.reply | { kind: 'error'; text: string }): string => {
    if (reply.kind === 'null') return '-';
    if (reply.kind === 'array') return `[${reply.items.map(text).join(' ')}]`;
    return 'text' in reply ? reply.text : String(reply.value);
  };
  return text(outcome.reply);
}

async function transaction(connection: RespClient, ...lines: readonly string[]): Promise<string> {
  const replies = await Promise.all(['MULTI', ...lines, 'EXEC'].map((line) => send(line, connection)));
  return replies.at(-1)!;
}

test('commands with keys in several slots behave as they do in one slot', async () => {
  const steps: readonly (readonly [line: string, reply: string])[] = [
    ['MSETNX a 1 b 2 c 3', '1'],
    ['MSETNX c 4 d 5', '0'],
    ['EXISTS d', '0'],
    ['SADD s1 x y z', '3'],
    ['SADD s2 y z w', '3'],
    ['SINTERSTORE s3 s1 s2', '2'],
    ['SMOVE s1 s2 x', '1'],
    ['SCARD s2', '4'],
    ['RPUSH l1 one two', '2'],
    ['LMOVE l1 l2 LEFT RIGHT', 'one'],
    ['RENAME l1 l3', 'OK'],
    ['LRANGE l3 0 -1', '[two]'],
    ['RENAME nothing l3', 'ERR no such key'],
    ['SUNIONSTORE l1 a s1', 'WRONGTYPE Operation against a key holding the wrong kind of value'],
    ['DBSIZE', '8'],
  ];
  for (const [line, reply] of steps) assert.equal(await send(line), reply, line);
});

test('a large value is renamed to another slot completely and leaves nothing behind', async () => {
  const members = Array.from({ length: 3000 }, (_, i) => `member-${i}`);
  await client.call('SADD', 'large', ...members);
  assert.equal(await send('RENAME large larger'), 'OK');
  assert.equal(await send('SCARD larger'), '3000');
  assert.equal(await send('SINTERCARD 2 larger s2'), '0');
  assert.equal(await transaction(client, 'SADD larger more', 'SREM larger member-7', 'INCR a'), '[1 1 2]');
  assert.equal(await send('SISMEMBER larger member-7'), '0');
  assert.equal(await send('EXISTS large'), '0');
});

test('MOVE and COPY to another database are atomic', async () => {
  const other = await cluster.connect(2, 20_000);
  const members = Array.from({ length: 3000 }, (_, i) => `member-${i}`);
  await client.call('SADD', 'big', ...members);
  await send('SELECT 3', other);
  const waiting = send('BLPOP queue 20', other);
  const steps: readonly (readonly [line: string, reply: string])[] = [
    ['SET text one PX 1000000', 'OK'],
    ['MOVE text 3', '1'],
    ['MOVE text 3', '0'],
    ['EXISTS text', '0'],
    ['MOVE big 3', '1'],
    ['SADD big new', '1'],
    ['MOVE big 3', '0'],
    ['COPY big big DB 3', '0'],
    ['COPY big big DB 0', 'ERR source and destination objects are the same'],
    ['MOVE big 0', 'ERR source and destination objects are the same'],
    ['MOVE big 99', 'ERR DB index is out of range'],
    ['RPUSH queue job', '1'],
    ['MOVE queue 3', '1'],
  ];
  for (const [line, reply] of steps) assert.equal(await send(line), reply, line);
  assert.equal(await waiting, '[queue job]');
  assert.equal(await send('SCARD big', other), '3000');
  assert.equal(await send('GET text', other), 'one');
  assert.ok(Number(await send('PTTL text', other)) > 0);
  assert.equal(await send('COPY big big DB 3 REPLACE'), '1');
  assert.equal(await send('SMEMBERS big', other), '[new]');
  other.close();
});

test('a large value of any type is unchanged after MOVE to another database', async () => {
  const other = await cluster.connect(2, 20_000);
  await send('SELECT 3', other);
  const elements = Array.from({ length: 2000 }, (_, i) => `${i}`);
  const commands = [
    ['SET', 'of:string', elements.join('')],
    ['RPUSH', 'of:list', ...elements],
    ['HSET', 'of:hash', ...elements],
    ['ZADD', 'of:zset', ...elements],
  ];
  for (const command of commands) {
    const key = command[1]!;
    await client.call(...command);
    const dump = await send(`DUMP ${key}`);
    assert.equal(await send(`MOVE ${key} 3`), '1');
    assert.equal(await send(`DUMP ${key}`, other), dump, key);
  }
  other.close();
});

test('a transaction and its watched keys can span databases', async () => {
  const other = await cluster.connect(2, 20_000);
  const session = await cluster.connect(1, 20_000);
  const lines = ['SET d 0', 'SELECT 3', 'SET d 3', 'SET moved 3', 'MOVE moved 0', 'GET d', 'GET moved'];
  assert.equal(await transaction(session, ...lines), '[OK OK OK OK 1 3 -]');
  assert.equal(await send('GET d', session), '3');
  assert.equal(await send('GET d', other), '0');
  assert.equal(await send('GET moved', other), '3');
  await send('WATCH d', session);
  await send('SELECT 0', session);
  await send('INCR d', other);
  assert.equal(await transaction(session, 'INCR d'), '[2]');
  await send('WATCH d', session);
  await send('SELECT 3', session);
  await send('INCR d', other);
  assert.equal(await transaction(session, 'INCR d'), '-');
  other.close();
  session.close();
});

test('a cross-slot transaction is aborted when a watched key in any slot has changed', async () => {
  const other = await cluster.connect(2, 20_000);
  await send('WATCH a b');
  assert.equal(await transaction(client, 'SET a 10', 'SET c 10'), '[OK OK]');
  await send('WATCH a b');
  await send('INCR b', other);
  assert.equal(await transaction(client, 'SET a 20', 'SET c 20'), '-');
  assert.equal(await send('GET a'), '10');
  // Commands pipelined after a cross-slot transaction see its writes.
  const replies = await Promise.all(
    ['MSETNX f 1 g 1 h 1', 'GET h', 'SUNIONSTORE s9 s1 s2', 'SCARD s9'].map((line) => send(line)),
  );
  assert.deepEqual(replies, ['1', '1', '4', '4']);
  other.close();
});

test('a transaction with thousands of commands is applied completely, and a script can find and delete its keys', async () => {
  const keys = Array.from({ length: 5000 }, (_, i) => `bulk:${i}`);
  const replies = await Promise.all([
    client.call('MULTI'),
    ...keys.map((key) => client.call('SET', key, 'v')),
    client.call('EXEC'),
  ]);
  const exec = replies.at(-1)!;
  assert.ok(exec.kind === 'ok' && exec.reply.kind === 'array' && exec.reply.items.length === keys.length);
  const reset = `local keys = redis.call('KEYS', ARGV[1]) return redis.call('DEL', unpack(keys))`;
  assert.equal(formatReply(await client.call('EVAL', reset, '0', 'bulk:*')), '5000');
  assert.equal(await transaction(client, 'KEYS bulk:*', 'EXISTS bulk:7'), '[[] 0]');
});

test('transfers between slots preserve the total balance while a node is killed', async () => {
  const accounts = Array.from({ length: ACCOUNTS }, (_, i) => `account:${i}`);
  for (const account of accounts) await send(`SET ${account} ${INITIAL_BALANCE}`);
  const endMs = performance.now() + BUSY_MS;
  const sums = new Set<number>();
  let moved = 0;
  const work = async (clientIndex: number): Promise<void> => {
    let session = await cluster.connect(1 + (clientIndex % 2), 20_000);
    for (let round = clientIndex; performance.now() < endMs; round++) {
      if (!session.isOpen) session = await cluster.connect(1 + (clientIndex % 2), 20_000);
      const [from, to] = [accounts[round % ACCOUNTS], accounts[(round * 5 + 1) % ACCOUNTS]];
      if ((await transaction(session, `DECRBY ${from} 3`, `INCRBY ${to} 3`)).startsWith('[')) moved++;
      const balances = await transaction(session, ...accounts.map((account) => `GET ${account}`));
      if (balances.startsWith('[')) sums.add(sumOf(balances));
    }
    session.close();
  };
  const working = Promise.all(Array.from({ length: CLIENTS }, (_, clientIndex) => work(clientIndex)));
  setTimeout(() => signal(cluster.pidOf('node-3'), 'SIGKILL'), BUSY_MS / 3);
  await working;
  assert.ok(moved > 0, 'no transfer succeeded');
  assert.deepEqual([...sums], [ACCOUNTS * INITIAL_BALANCE]);
  await within('no key stays locked', async () => {
    const replies = await Promise.all(accounts.map((account) => send(`INCRBY ${account} 0`)));
    return replies.reduce((sum, reply) => sum + Number(reply), 0) === ACCOUNTS * INITIAL_BALANCE;
  });
});

function sumOf(list: string): number {
  return list
    .slice(1, -1)
    .split(' ')
    .reduce((sum, item) => sum + Number(item), 0);
}
