/**
 * What programs ask of Redis on any day, sent as redis-py sends it: a pipeline in one write, a lock's release and registered scripts by their
 * digest, a transaction with WATCH in three round trips, SCAN with the server's own COUNT.
 */
import { createHash } from 'node:crypto';
import type { Argv } from '../src/import-export/client/command-encoding.js';
import type { RespClient } from '../src/import-export/client/resp-client.js';
import type { Reply } from '../src/resp/reply.js';

export interface Idiom {
  readonly name: string;
  /** What must be there first; not measured. */
  readonly fill?: readonly Argv[];
  /** Resolves when the program has what it asked for; `at` counts the calls. */
  run(client: RespClient, at: number, other: RespClient): Promise<unknown>;
}

/** In the table before all others, so that none runs on an empty one. */
export const USERS = 10_000;
const VALUE = 'value-xxxxxxxxxxxxxxxxxxxxxxxx';
const MEMBERS = 1000;
/** Prime: numbers that come in no order. */
const SCATTER = 7919;

const RELEASE =
  "if redis.call('GET', KEYS[1]) == ARGV[1] then return redis.call('DEL', KEYS[1]) end return 0";
const LIMIT =
  "local n = redis.call('INCR', KEYS[1]) if n == 1 then redis.call('EXPIRE', KEYS[1], ARGV[1]) end return n";

const digestOf = (script: string): string => createHash('sha1').update(script).digest('hex');
const times = <T>(count: number, make: (at: number) => T): T[] =>
  Array.from({ length: count }, (_, at) => make(at));

export function usersFill(): readonly Argv[] {
  return times(USERS / 500, (part) => [
    'MSET',
    ...times(500, (at) => [`user:${part * 500 + at}`, VALUE]).flat(),
  ]);
}

function pipeline(count: number, isTransaction: boolean): Idiom {
  const [first, last]: readonly Argv[][] = isTransaction ? [[['MULTI']], [['EXEC']]] : [[], []];
  const commands = [...first!, ...times(count, (at) => ['SET', `cache:${at}`, VALUE]), ...last!];
  return {
    name: `${isTransaction ? 'pipeline(), a transaction' : 'pipeline(transaction=False)'} of ${count} SETs`,
    run: (client) => client.sendAll(commands),
  };
}

async function scanAll(client: RespClient, ...options: Argv): Promise<void> {
  let cursor = '0';
  do {
    const reply = await client.send('SCAN', cursor, ...options);
    const next: Reply | undefined = reply.kind === 'array' ? reply.items[0] : undefined;
    cursor = next?.kind === 'bulk' ? next.bytes.toString() : '0';
  } while (cursor !== '0');
}

const walks: readonly Idiom[] = [
  { name: `scan_iter() over ${USERS} keys`, run: (client) => scanAll(client) },
  {
    name: `scan_iter('user:1*', count=1000)`,
    run: (client) => scanAll(client, 'MATCH', 'user:1*', 'COUNT', 1000),
  },
  { name: "keys('user:12*')", run: (client) => client.send('KEYS', 'user:12*') },
  { name: 'randomkey()', run: (client) => client.send('RANDOMKEY') },
  { name: 'dbsize()', run: (client) => client.send('DBSIZE') },
];

const many: readonly Idiom[] = [
  {
    name: 'mget of 10000',
    run: (client) => client.send('MGET', ...times(USERS, (at) => `user:${at}`)),
  },
  {
    name: 'msetnx of 100',
    run: (client, at) => client.send('MSETNX', ...times(100, (n) => [`new:${at}:${n}`, VALUE]).flat()),
  },
];

const scripts: readonly Idiom[] = [
  {
    name: 'lock: acquire, release',
    fill: [['SCRIPT', 'LOAD', RELEASE]],
    run: async (client, at) => {
      const token = `token-${at}`;
      await client.send('SET', 'lock:report', token, 'NX', 'PX', 10_000);
      await client.send('EVALSHA', digestOf(RELEASE), 1, 'lock:report', token);
    },
  },
  {
    name: 'register_script: a rate limit',
    fill: [['SCRIPT', 'LOAD', LIMIT]],
    run: (client, at) => client.send('EVALSHA', digestOf(LIMIT), 1, `limit:${at % 100}`, 60),
  },
  {
    name: 'eval of a GET',
    run: (client, at) => client.send('EVAL', "return redis.call('GET', KEYS[1])", 1, `user:${at % USERS}`),
  },
  {
    name: 'eval of an INCR',
    run: (client) => client.send('EVAL', "return redis.call('INCR', KEYS[1])", 1, 'hits'),
  },
];

const transactions: readonly Idiom[] = [
  {
    name: 'transaction(): WATCH, GET, SET',
    run: async (client, at) => {
      await client.send('WATCH', 'balance');
      await client.send('GET', 'balance');
      await client.sendAll([['MULTI'], ['SET', 'balance', at], ['EXEC']]);
    },
  },
  {
    name: 'pipeline() of two GETs',
    run: (client, at) =>
      client.sendAll([
        ['MULTI'],
        ['GET', `user:${at % USERS}`],
        ['GET', `user:${(at + 1) % USERS}`],
        ['EXEC'],
      ]),
  },
];

const collections: readonly Idiom[] = [
  {
    name: 'stream: xadd, xreadgroup, xack',
    fill: [['XGROUP', 'CREATE', 'events', 'mailers', '$', 'MKSTREAM']],
    run: async (client, at) => {
      await client.send('XADD', 'events', '*', 'user', at, 'what', 'login');
      const reply = await client.send(
        ...['XREADGROUP', 'GROUP', 'mailers', 'one', 'COUNT', 10, 'STREAMS', 'events', '>'],
      );
      await client.send('XACK', 'events', 'mailers', entryOf(reply));
    },
  },
  {
    name: `sort of ${MEMBERS} numbers`,
    fill: [['RPUSH', 'numbers', ...times(MEMBERS, (at) => (at * SCATTER) % MEMBERS)]],
    run: (client) => client.send('SORT', 'numbers'),
  },
  {
    name: `zunionstore of two of ${MEMBERS}`,
    fill: ['monday', 'tuesday'].map((day, i) => [
      ...['ZADD', day],
      ...times(MEMBERS, (at) => [(at * SCATTER) % MEMBERS, `player:${at + (i * MEMBERS) / 2}`]).flat(),
    ]),
    run: (client) => client.send('ZUNIONSTORE', 'week', 2, 'monday', 'tuesday'),
  },
  {
    name: 'queue: lpush, brpop',
    run: async (client, at) => {
      await client.send('LPUSH', 'jobs', at);
      await client.send('BRPOP', 'jobs', 5);
    },
  },
  {
    name: 'a job and its answer: both wait in brpop',
    run: (client, at, worker) => {
      const work = async (): Promise<void> => {
        await worker.send('BRPOP', 'letters', 5);
        await worker.send('LPUSH', 'answers', at);
      };
      const order = async (): Promise<void> => {
        await client.send('LPUSH', 'letters', at);
        await client.send('BRPOP', 'answers', 5);
      };
      return Promise.all([work(), order()]);
    },
  },
];

/** [[stream, [[id, fields], ...]]] */
function entryOf(reply: Reply): Buffer {
  let inner: Reply | undefined = reply;
  for (const at of [0, 1, 0, 0]) inner = inner?.kind === 'array' ? inner.items[at] : undefined;
  if (inner?.kind !== 'bulk') throw new Error('no entry came for the group');
  return inner.bytes;
}

export const IDIOMS: readonly Idiom[] = [
  ...walks,
  ...many,
  ...[10, 100, 1000, 10_000].flatMap((count) => [pipeline(count, false), pipeline(count, true)]),
  ...scripts,
  ...transactions,
  ...collections,
];
