/**
 * `npm run bench -- eviction`: uses a table with a size limit as a cache for Zipfian traffic, next to a table without
 * one. Redis then serves the same requests with `allkeys-lru` and room for the same number of keys.
 */
import { randomBytes } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { Redis } from 'ioredis';
import { seededRandom } from '../../src/runtime/random.js';
import { OptionValues, parseArgs } from '../arguments.js';
import { formatMb } from '../probes/disk-usage.js';
import { Report, type Verdict } from '../report.js';
import { startTable } from '../results.js';
import { startRedis } from '../servers/standalone-redis.js';
import { zipfianKeys } from './distributions.js';
import { exitOnSignals, TalusServer } from './servers.js';

const REQUESTS_IN_FLIGHT = 128;
const SAMPLE_MS = 200;
const SIZE_RATIO_MAX = 1.1;
const HIT_RATE_POINTS_MAX = 5;

const OPTIONS = {
  limit: { type: 'string', default: '500MB' },
  traffic: { type: 'string', default: '5GB' },
  'value-bytes': { type: 'string', default: '4000' },
  'pool-bytes': { type: 'string', default: '256MiB' },
  slots: { type: 'string', default: '3' },
} as const;

interface Plan {
  readonly limitBytes: number;
  readonly requests: number;
  readonly value: Buffer;
}

export async function runEviction(args: readonly string[]): Promise<Verdict> {
  const options = new OptionValues(parseArgs({ args: [...args], options: OPTIONS }).values);
  const value = randomBytes(options.bytes('value-bytes'));
  const plan = {
    limitBytes: options.bytes('limit'),
    requests: Math.ceil(options.bytes('traffic') / value.length),
    value,
  };
  const report = new Report('eviction');
  exitOnSignals();
  const clusterArgs = ['--manager', '--slots', `${options.count('slots')}`];
  const server = await TalusServer.start({ poolBytes: options.bytes('pool-bytes') }, { args: clusterArgs });
  const talus = await measureTalus(server, plan, report).finally(() => server.stop());
  const redis = await measureRedis(plan, talus.keys);
  const addRow = startTable(report, {
    name: 'eviction',
    notes: [
      `A limit of ${formatMb(plan.limitBytes)} MB, and ${plan.requests} requests for as many keys of ${value.length} bytes.`,
    ],
    columns: ['Server', 'Keys at the end', 'Hit rate in the second half, %', 'Largest size, % of the limit'],
  });
  const peakRatio = (talus.peakKeys * value.length) / plan.limitBytes;
  addRow(['Talus', talus.keys, talus.hitPercent.toFixed(1), (100 * peakRatio).toFixed(1)]);
  addRow(['Redis', redis.keys, redis.hitPercent.toFixed(1), '']);
  report.ratioAtMost('largest size relative to the limit', peakRatio, SIZE_RATIO_MAX);
  report.below(
    'difference in the hit rate',
    Math.abs(redis.hitPercent - talus.hitPercent),
    HIT_RATE_POINTS_MAX,
    'points',
  );
  return report.finish();
}

/** The size is computed from the number of keys, so that it does not depend on the server's own accounting. */
async function measureTalus(
  { cluster }: TalusServer,
  plan: Plan,
  report: Report,
): Promise<{ keys: number; peakKeys: number; hitPercent: number }> {
  await cluster.talusOutput('table', 'create', 'neighbor');
  await cluster.talusOutput(
    'table',
    'limit',
    'default',
    '--size',
    `${Math.round(plan.limitBytes / 1024)}kb`,
    '--policy',
    'allkeys-lru',
  );
  const [client, monitor] = [connect(cluster.respPort(1)), connect(cluster.respPort(2))];
  const neighbor = await cluster.connect(3);
  await neighbor.query('SELECT', 'neighbor');
  const seen = { peakKeys: 0, increments: 0, errors: 0, isOver: false };
  const watching = (async () => {
    for (; !seen.isOver; await sleep(SAMPLE_MS)) {
      seen.peakKeys = Math.max(seen.peakKeys, await monitor.dbsize());
      if ((await neighbor.valueOrError('INCR', 'counter')) !== ++seen.increments) seen.errors++;
    }
  })();
  const hitPercent = await runCacheTraffic(client, plan);
  seen.isOver = true;
  await watching;
  const keys = await monitor.dbsize();
  report.check(
    `the neighboring table had ${seen.errors} errors in ${seen.increments} writes`,
    seen.errors === 0,
  );
  report.check('the replicas are equal', (await cluster.talus('verify')).code === 0);
  for (const connection of [client, monitor]) connection.disconnect();
  neighbor.close();
  return { keys, peakKeys: seen.peakKeys, hitPercent };
}

async function measureRedis(plan: Plan, keys: number): Promise<{ keys: number; hitPercent: number }> {
  const server = await startRedis();
  const client = connect(server.port);
  try {
    await client.config('SET', 'appendfsync', 'no');
    await repeat(keys, (at) => client.set(`key:${at}`, plan.value));
    const [, usedBytes] = /used_memory:(\d+)/.exec(await client.info('memory'))!;
    await client.flushall();
    await client.config('SET', 'maxmemory', usedBytes!);
    await client.config('SET', 'maxmemory-policy', 'allkeys-lru');
    const hitPercent = await runCacheTraffic(client, plan);
    return { keys: await client.dbsize(), hitPercent };
  } finally {
    client.disconnect();
    await server.stop();
  }
}

/** Reads each key, and writes it after a miss. Returns the hit rate of the second half, when the cache is full. */
async function runCacheTraffic(client: Redis, { requests, value }: Plan): Promise<number> {
  const random = seededRandom(1, 1);
  const nextKey = zipfianKeys(requests, () => random.float());
  let hits = 0;
  await repeat(requests, async (at) => {
    const key = `key:${nextKey()}`;
    if ((await client.getBuffer(key)) === null) await client.set(key, value);
    else if (at >= requests / 2) hits++;
  });
  return (100 * hits) / (requests / 2);
}

async function repeat(count: number, request: (at: number) => Promise<unknown>): Promise<void> {
  let next = 0;
  const work = async (): Promise<void> => {
    while (next < count) await request(next++);
  };
  await Promise.all(Array.from({ length: REQUESTS_IN_FLIGHT }, work));
}

function connect(port: number): Redis {
  return new Redis({ port, enableAutoPipelining: true });
}
