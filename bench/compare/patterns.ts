/**
 * The `patterns` suite: the latency of common client patterns for a single client, on a three-node cluster and
 * on Redis. Commands are sent the way redis-py sends them, and the cases are named after its methods.
 */

import { createHash } from 'node:crypto';
import { RespClient } from '../../src/import-export/client/resp-client.js';
import { parseAddress } from '../../src/import-export/client/server-address.js';
import type { Reply } from '../../src/resp/reply.js';
import { busiestOf, settledLeaders } from '../../testkit/leaders.js';
import { waitUntil } from '../../testkit/processes.js';
import { TalusCluster } from '../../testkit/talus-cluster.js';
import { quantile } from '../report.js';
import { startRedis } from '../servers/standalone-redis.js';
import { adding, type Case, type Command, type Suite, times, VALUE } from './suite.js';

export interface Pattern extends Case {
  /** Runs first, and is not measured. */
  readonly fill: readonly Command[];
  /** If set, Talus first evicts some keys, so that a key that is not cached must be looked up on disk. */
  readonly isCold?: boolean;
  /** Performs call number `call`. `worker` is a second connection. */
  run(client: RespClient, call: number, worker: RespClient): Promise<unknown>;
}

/** The number of keys that are loaded before all cases. */
const USERS = 10_000;
const MEMBERS = 1000;
/** The servers take short turns, so that other activity on the machine affects both alike. */
const TURN_MS = 20;
/** A case stops early after this long, once it has had `ROUNDS_MIN` rounds. */
const CASE_MS_MAX = 3000;
const ROUNDS_MIN = 3;
const MIB = 1 << 20;
const STREAM_ENTRIES = 5000;
/** Keys can be evicted only after a checkpoint has written them. */
const EVICTION_MS_MAX = 30_000;

const RELEASE_LOCK =
  "if redis.call('GET', KEYS[1]) == ARGV[1] then return redis.call('DEL', KEYS[1]) end return 0";
const RATE_LIMIT =
  "local n = redis.call('INCR', KEYS[1]) if n == 1 then redis.call('EXPIRE', KEYS[1], ARGV[1]) end return n";

const sha1 = (script: string): string => createHash('sha1').update(script).digest('hex');
const user = (n: number): string => `user:${n % USERS}`;
const shuffle = (n: number): number => (n * 7919) % MEMBERS;
const multi = (commands: readonly Command[]): readonly Command[] => [['MULTI'], ...commands, ['EXEC']];
const pattern = (name: string, run: Pattern['run'], ...fill: Command[]): Pattern => ({ name, run, fill });

/** Returns the bulk string at `path` in a nested array reply. */
function bulkAt(reply: Reply | undefined, ...path: readonly number[]): string {
  const item = path.reduce((outer, at) => (outer?.kind === 'array' ? outer.items[at] : undefined), reply);
  if (item?.kind !== 'bulk') throw new Error(`the reply has no bulk string at [${path}]`);
  return item.bytes.toString();
}

async function scan(client: RespClient, ...options: Command): Promise<void> {
  let cursor = '0';
  do cursor = bulkAt(await client.send('SCAN', cursor, ...options), 0);
  while (cursor !== '0');
}

/** Sends each command after the reply to the previous one. */
async function inSequence(client: RespClient, ...commands: readonly Command[]): Promise<void> {
  for (const command of commands) await client.send(...command);
}

const lock: Pattern['run'] = async (client, call) => {
  await client.send('SET', 'lock:report', `token-${call}`, 'NX', 'PX', 10_000);
  await client.send('EVALSHA', sha1(RELEASE_LOCK), 1, 'lock:report', `token-${call}`);
};
const rateLimit: Pattern['run'] = (client, call) =>
  client.send('EVALSHA', sha1(RATE_LIMIT), 1, `limit:${call % 100}`, 60);
const consume: Pattern['run'] = async (client, call) => {
  await client.send('XADD', 'events', '*', 'user', call, 'what', 'login');
  const reply = await client.send(
    'XREADGROUP',
    'GROUP',
    'mail',
    'one',
    'COUNT',
    10,
    'STREAMS',
    'events',
    '>',
  );
  await client.send('XACK', 'events', 'mail', bulkAt(reply, 0, 1, 0, 0));
};

/**
 * Adds entries in one pipeline, and then reads and acknowledges them `count` at a time. Each entry has its own
 * millisecond, as in a stream that receives fewer than a thousand entries per second.
 */
const consumeInBatches =
  (count: number): Pattern['run'] =>
  async (client) => {
    const ids = times(STREAM_ENTRIES, (n) => `${n + 1}-0`);
    const replies = await client.sendAll([
      ['DEL', 'backlog'],
      ['XGROUP', 'CREATE', 'backlog', 'mail', '$', 'MKSTREAM'],
      ...ids.map((id, n) => ['XADD', 'backlog', id, 'user', n, 'what', 'login']),
    ]);
    for (let at = 0; at < ids.length; at += count) {
      await client.send('XREADGROUP', 'GROUP', 'mail', 'one', 'COUNT', count, 'STREAMS', 'backlog', '>');
      const reply = await client.send('XACK', 'backlog', 'mail', ...ids.slice(at, at + count));
      if (reply.kind !== 'integer' || Number(reply.value) !== count)
        throw new Error(`XACK did not acknowledge ${count} entries`);
    }
    return replies;
  };
/** The keys have the hash tag of the list, so that SORT can read them in a table with several slots. */
const SORTED_BY_KEYS: readonly Command[] = [
  ['RPUSH', 'ids', ...times(MEMBERS, (n) => n)],
  adding(['MSET'], MEMBERS, (n) => [`{ids}rank:${n}`, shuffle(n), `{ids}name:${n}`, VALUE])(0),
];
const NUMBERS: Command = ['RPUSH', 'numbers', ...times(MEMBERS, shuffle)];
/** Two sorted sets that share half of their members. */
const SCORES = ['a', 'b'].map((key, i) =>
  adding(['ZADD', key], MEMBERS, (n) => [shuffle(n), `player:${n + (i * MEMBERS) / 2}`])(0),
);

const PATTERNS: readonly Pattern[] = [
  pattern(`scan_iter() over ${USERS} keys`, (c) => scan(c)),
  pattern("scan_iter('user:1*', count=1000)", (c) => scan(c, 'MATCH', 'user:1*', 'COUNT', 1000)),
  pattern("keys('user:12*')", (c) => c.send('KEYS', 'user:12*')),
  pattern('randomkey()', (c) => c.send('RANDOMKEY')),
  pattern('dbsize()', (c) => c.send('DBSIZE')),
  pattern(`mget of ${USERS}`, (c) => c.send('MGET', ...times(USERS, user))),
  pattern('msetnx of 100', (c, i) => c.send('MSETNX', ...times(100, (n) => [`new:${i}:${n}`, VALUE]).flat())),
  ...[10, 100, 1000, 10_000].flatMap((count) => {
    const sets = times(count, (n) => ['SET', `cache:${n}`, VALUE]);
    const transaction = multi(sets);
    return [
      pattern(`pipeline(transaction=False) of ${count} SETs`, (c) => c.sendAll(sets)),
      pattern(`pipeline(transaction=True) of ${count} SETs`, (c) => c.sendAll(transaction)),
    ];
  }),
  pattern('lock: acquire, release', lock, ['SCRIPT', 'LOAD', RELEASE_LOCK]),
  pattern('register_script: rate limiter', rateLimit, ['SCRIPT', 'LOAD', RATE_LIMIT]),
  pattern('eval of a GET', (c, i) => c.send('EVAL', "return redis.call('GET', KEYS[1])", 1, user(i))),
  pattern('eval of an INCR', (c) => c.send('EVAL', "return redis.call('INCR', KEYS[1])", 1, 'hits')),
  pattern('transaction(): WATCH, GET, SET', async (c, i) => {
    await inSequence(c, ['WATCH', 'balance'], ['GET', 'balance']);
    return c.sendAll(multi([['SET', 'balance', i]]));
  }),
  pattern('pipeline() of two GETs', (c, i) => c.sendAll(multi(times(2, (n) => ['GET', user(i + n)])))),
  pattern('pipeline() of 300 GETs', (c, i) => c.sendAll(multi(times(300, (n) => ['GET', user(i + n)])))),
  pattern('stream: xadd, xreadgroup, xack', consume, ['XGROUP', 'CREATE', 'events', 'mail', '$', 'MKSTREAM']),
  ...[100, STREAM_ENTRIES].map((count) =>
    pattern(`stream: ${STREAM_ENTRIES} entries through a group, count=${count}`, consumeInBatches(count)),
  ),
  pattern(`sort of ${MEMBERS} numbers`, (c) => c.send('SORT', 'numbers'), NUMBERS),
  pattern(
    `sort(by=, get=) of ${MEMBERS} ids`,
    (c) => c.send('SORT', 'ids', 'BY', '{ids}rank:*', 'GET', '#', 'GET', '{ids}name:*'),
    ...SORTED_BY_KEYS,
  ),
  pattern(
    `zunionstore of two sets of ${MEMBERS}`,
    (c) => c.send('ZUNIONSTORE', 'sum', 2, 'a', 'b'),
    ...SCORES,
  ),
  pattern('queue: lpush, brpop', (c, i) => inSequence(c, ['LPUSH', 'jobs', i], ['BRPOP', 'jobs', 5])),
  pattern('request and response through brpop', (c, i, worker) =>
    Promise.all([
      inSequence(worker, ['BRPOP', 'requests', 5], ['LPUSH', 'responses', i]),
      inSequence(c, ['LPUSH', 'requests', i], ['BRPOP', 'responses', 5]),
    ]),
  ),
  // This case is last, because a slot that has evicted keys stays slower.
  {
    ...pattern('pipeline() of 300 GETs of uncached keys', (c, i) =>
      c.sendAll(multi(times(300, (n) => ['GET', `{absent}${i}:${n}`]))),
    ),
    isCold: true,
  },
];

export const patterns: Suite<Pattern, { slots: number; rounds: number }> = {
  defaults: { slots: 1, rounds: 15 },
  columns: ['Pattern', 'Redis ms', 'Talus ms', 'Ratio'],
  fileSuffix: ({ slots }) => (slots === 1 ? '' : `-${slots}`),
  notes: ({ slots, rounds }) => [
    `Three nodes, ${slots} slot${slots === 1 ? '' : 's'}, median of up to ${rounds} rounds. Redis uses \`appendfsync always\`.`,
  ],
  cases: () => PATTERNS,
  async *measure(cases, { options: { slots, rounds }, report, manage }) {
    const cluster = manage(await TalusCluster.start({ args: ['--slots', `${slots}`] }));
    const leader = busiestOf(await settledLeaders(cluster.addresses[0]!, slots), cluster.clusterAddresses);
    const servers = [await connect(manage(await startRedis()).port), await connect(cluster.respPort(leader))];
    const ratios: number[] = [];
    for (const one of cases) {
      if (one.isCold) await evictKeys(cluster);
      // The first turn is the warm-up.
      for (const runTurn of servers) await runTurn(one, one.fill);
      const samples = servers.map((): number[] => []);
      const endMs = performance.now() + CASE_MS_MAX;
      for (let round = 0; round < rounds && (round < ROUNDS_MIN || performance.now() <= endMs); round++)
        for (const [at, runTurn] of servers.entries()) samples[at]!.push(...(await runTurn(one, [])));
      const [redisMs, talusMs] = samples.map((list) => quantile(list, 0.5)) as [number, number];
      ratios.push(talusMs / redisMs);
      yield [one.name, redisMs.toFixed(3), talusMs.toFixed(3), (talusMs / redisMs).toFixed(1)];
    }
    const [largest, median] = [Math.max(...ratios), quantile(ratios, 0.5)];
    report.below(
      `largest ratio (${cases[ratios.indexOf(largest)]?.name})`,
      largest,
      slots > 1 ? 25 : 10,
      'times',
    );
    if (slots === 1) report.below('median ratio', median, 6, 'times');
    else report.line(`median ratio: ${median.toFixed(1)} times`);
  },
};

/** Lowers `pool-bytes` on every node, and exceeds it, until the node has evicted keys. */
async function evictKeys(cluster: TalusCluster): Promise<void> {
  const filler = times(2000, (n) => ['SET', `{absent}filler:${n}`, 'x'.repeat(MIB / 1024)]);
  for (const node of cluster.numbers) {
    const client = await RespClient.open(parseAddress(`127.0.0.1:${cluster.respPort(node)}`));
    const poolBytes = bulkAt(await client.send('CONFIG', 'GET', 'pool-bytes'), 1);
    throwOnError(await client.sendAll([['CONFIG', 'SET', 'pool-bytes', MIB], ...filler]));
    const hasEvicted = async () => (await cluster.metric(node, 'talus_pool_records_evicted_total')) > 0;
    if (!(await waitUntil(hasEvicted, EVICTION_MS_MAX))) throw new Error(`node-${node} evicted no keys`);
    throwOnError([await client.send('CONFIG', 'SET', 'pool-bytes', poolBytes)]);
    client.close();
  }
}

/** Connects and loads the keys. Returns a function that runs one turn and returns the latency of each call. */
async function connect(port: number) {
  const address = parseAddress(`127.0.0.1:${port}`);
  const [client, worker] = [await RespClient.open(address), await RespClient.open(address)];
  throwOnError(
    await client.sendAll(
      times(
        USERS / 500,
        adding(['MSET'], 500, (n) => [user(n), VALUE]),
      ),
    ),
  );
  let calls = 0;
  return async ({ run }: Pattern, fill: readonly Command[]): Promise<readonly number[]> => {
    throwOnError(await client.sendAll(fill));
    const latencies: number[] = [];
    for (const endMs = performance.now() + TURN_MS; latencies.length === 0 || performance.now() < endMs;) {
      const startMs = performance.now();
      const replies = await run(client, calls++, worker);
      latencies.push(performance.now() - startMs);
      if (Array.isArray(replies)) throwOnError(replies);
    }
    return latencies;
  };
}

function throwOnError(replies: readonly (Reply | undefined)[]): void {
  for (const reply of replies) if (reply?.kind === 'error') throw new Error(reply.text);
}
