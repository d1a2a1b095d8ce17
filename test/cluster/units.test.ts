/**
 * Commands and transactions over several slots, as a client of one Redis server uses them: any keys, at once or not at all, also while
 * a node dies.
 */
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { signal } from '../../testkit/processes.js';
import type { Outcome, RespClient } from '../../testkit/resp-client.js';
import { TalusCluster } from '../../testkit/talus-cluster.js';
import { within } from '../../testkit/wait.js';

const ACCOUNTS = 12;
const FORTUNE = 100;
const TELLERS = 6;
const BUSY_MS = 8000;

let cluster: TalusCluster;
let client: RespClient;

before(async () => {
  cluster = await TalusCluster.start({ args: ['--slots', '8'] });
  client = await cluster.connect(1, 20_000);
});

after(async () => {
  client?.close();
  await cluster?.stop();
});

/** As redis-cli shows it, nested replies in brackets. */
async function say(line: string, on = client): Promise<string> {
  return shown(await on.call(...line.split(' ')));
}

function shown(outcome: Outcome): string {
  if (outcome.kind !== 'ok') return outcome.error;
  const text = (reply: typeof outcome.reply | { kind: 'error'; text: string }): string => {
    if (reply.kind === 'null') return '-';
    if (reply.kind === 'array') return `[${reply.items.map(text).join(' ')}]`;
    return 'text' in reply ? reply.text : String(reply.value);
  };
  return text(outcome.reply);
}

async function transaction(on: RespClient, ...lines: readonly string[]): Promise<string> {
  const replies = await Promise.all(['MULTI', ...lines, 'EXEC'].map((line) => say(line, on)));
  return replies.at(-1)!;
}

test('commands with keys in several slots do what they do in one', async () => {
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
  for (const [line, reply] of steps) assert.equal(await say(line), reply, line);
});

test('a large value moves to another slot whole, and leaves nothing behind', async () => {
  const members = Array.from({ length: 3000 }, (_, i) => `member-${i}`);
  await client.call('SADD', 'large', ...members);
  assert.equal(await say('RENAME large larger'), 'OK');
  assert.equal(await say('SCARD larger'), '3000');
  assert.equal(await say('SINTERCARD 2 larger s2'), '0');
  assert.equal(await transaction(client, 'SADD larger more', 'SREM larger member-7', 'INCR a'), '[1 1 2]');
  assert.equal(await say('SISMEMBER larger member-7'), '0');
  assert.equal(await say('EXISTS large'), '0');
});

test('a key moves to another database, or is copied there, whole or not at all', async () => {
  const other = await cluster.connect(2, 20_000);
  const members = Array.from({ length: 3000 }, (_, i) => `member-${i}`);
  await client.call('SADD', 'big', ...members);
  await say('SELECT 3', other);
  const waiting = say('BLPOP queue 20', other);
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
  for (const [line, reply] of steps) assert.equal(await say(line), reply, line);
  assert.equal(await waiting, '[queue job]');
  assert.equal(await say('SCARD big', other), '3000');
  assert.equal(await say('GET text', other), 'one');
  assert.ok(Number(await say('PTTL text', other)) > 0);
  assert.equal(await say('COPY big big DB 3 REPLACE'), '1');
  assert.equal(await say('SMEMBERS big', other), '[new]');
  other.close();
});

test('a large value of any type is the same in another database', async () => {
  const other = await cluster.connect(2, 20_000);
  await say('SELECT 3', other);
  const words = Array.from({ length: 2000 }, (_, i) => `${i}`);
  const commands = [
    ['SET', 'of:string', words.join('')],
    ['RPUSH', 'of:list', ...words],
    ['HSET', 'of:hash', ...words],
    ['ZADD', 'of:zset', ...words],
  ];
  for (const command of commands) {
    const key = command[1]!;
    await client.call(...command);
    const dump = await say(`DUMP ${key}`);
    assert.equal(await say(`MOVE ${key} 3`), '1');
    assert.equal(await say(`DUMP ${key}`, other), dump, key);
  }
  other.close();
});

test('a transaction spans databases, and so does what it has watched', async () => {
  const other = await cluster.connect(2, 20_000);
  const own = await cluster.connect(1, 20_000);
  const lines = ['SET d 0', 'SELECT 3', 'SET d 3', 'SET moved 3', 'MOVE moved 0', 'GET d', 'GET moved'];
  assert.equal(await transaction(own, ...lines), '[OK OK OK OK 1 3 -]');
  assert.equal(await say('GET d', own), '3');
  assert.equal(await say('GET d', other), '0');
  assert.equal(await say('GET moved', other), '3');
  await say('WATCH d', own);
  await say('SELECT 0', own);
  await say('INCR d', other);
  assert.equal(await transaction(own, 'INCR d'), '[2]');
  await say('WATCH d', own);
  await say('SELECT 3', own);
  await say('INCR d', other);
  assert.equal(await transaction(own, 'INCR d'), '-');
  other.close();
  own.close();
});

test('a transaction over slots is refused when a watched key was changed, in whatever slot', async () => {
  const other = await cluster.connect(2, 20_000);
  await say('WATCH a b');
  assert.equal(await transaction(client, 'SET a 10', 'SET c 10'), '[OK OK]');
  await say('WATCH a b');
  await say('INCR b', other);
  assert.equal(await transaction(client, 'SET a 20', 'SET c 20'), '-');
  assert.equal(await say('GET a'), '10');
  // What a connection sends behind a unit sees it.
  const replies = await Promise.all(
    ['MSETNX f 1 g 1 h 1', 'GET h', 'SUNIONSTORE s9 s1 s2', 'SCARD s9'].map((line) => say(line)),
  );
  assert.deepEqual(replies, ['1', '1', '4', '4']);
  other.close();
});

test('a transaction of thousands of commands is done whole, and a script finds and removes what it made', async () => {
  const keys = Array.from({ length: 5000 }, (_, i) => `bulk:${i}`);
  const replies = await Promise.all([
    client.call('MULTI'),
    ...keys.map((key) => client.call('SET', key, 'v')),
    client.call('EXEC'),
  ]);
  const exec = replies.at(-1)!;
  assert.ok(exec.kind === 'ok' && exec.reply.kind === 'array' && exec.reply.items.length === keys.length);
  const reset = `local keys = redis.call('KEYS', ARGV[1]) return redis.call('DEL', unpack(keys))`;
  assert.equal(shown(await client.call('EVAL', reset, '0', 'bulk:*')), '5000');
  assert.equal(await transaction(client, 'KEYS bulk:*', 'EXISTS bulk:7'), '[[] 0]');
});

test('money that moves between slots is neither lost nor made, while a node is killed', async () => {
  const accounts = Array.from({ length: ACCOUNTS }, (_, i) => `account:${i}`);
  for (const account of accounts) await say(`SET ${account} ${FORTUNE}`);
  const endMs = performance.now() + BUSY_MS;
  const sums = new Set<number>();
  let moved = 0;
  const work = async (teller: number): Promise<void> => {
    let own = await cluster.connect(1 + (teller % 2), 20_000);
    for (let round = teller; performance.now() < endMs; round++) {
      if (!own.isOpen) own = await cluster.connect(1 + (teller % 2), 20_000);
      const [from, to] = [accounts[round % ACCOUNTS], accounts[(round * 5 + 1) % ACCOUNTS]];
      if ((await transaction(own, `DECRBY ${from} 3`, `INCRBY ${to} 3`)).startsWith('[')) moved++;
      const seen = await transaction(own, ...accounts.map((account) => `GET ${account}`));
      if (seen.startsWith('[')) sums.add(sumOf(seen));
    }
    own.close();
  };
  const working = Promise.all(Array.from({ length: TELLERS }, (_, teller) => work(teller)));
  setTimeout(() => signal(cluster.pidOf('node-3'), 'SIGKILL'), BUSY_MS / 3);
  await working;
  assert.ok(moved > 0, 'nothing was moved');
  assert.deepEqual([...sums], [ACCOUNTS * FORTUNE]);
  await within('no key stays locked', async () => {
    const replies = await Promise.all(accounts.map((account) => say(`INCRBY ${account} 0`)));
    return replies.reduce((sum, reply) => sum + Number(reply), 0) === ACCOUNTS * FORTUNE;
  });
});

function sumOf(list: string): number {
  return list
    .slice(1, -1)
    .split(' ')
    .reduce((sum, word) => sum + Number(word), 0);
}
