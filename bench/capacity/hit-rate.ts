/**
 * `npm run bench -- hit-rate`: sends the same cache-aside trace to Talus and to Redis 8, for four layouts of hot and
 * cold keys under LRU and LFU, and kills a leader partway through.
 *
 * Both servers advance in lockstep, slowly enough that an unused key stays for about ten seconds. At a faster pace, the
 * one-second resolution of Redis' LRU clock would put Redis at a disadvantage.
 */

import { setTimeout as sleep } from 'node:timers/promises';
import { Redis } from 'ioredis';
import { seededRandom } from '../../src/runtime/random.js';
import { hash14, slotOfHash } from '../../src/slot/model/hash-slot.js';
import { keySize } from '../../src/slot/state/usage/key-size.js';
import { runCli } from '../../testkit/in-process-cli.js';
import { findServer, RealRedis } from '../../testkit/redis-server.js';
import type { TalusCluster } from '../../testkit/talus-cluster.js';
import { within } from '../../testkit/wait.js';
import { parseArgs } from '../arguments.js';
import { Report, type Verdict } from '../report.js';
import { startTable } from '../results.js';
import { exitOnSignals, TalusServer } from './servers.js';

const KEYS = 50_000;
const CAPACITY = 3000;
const VALUE = 'v'.repeat(400);
const NAME_BYTES = 16;
const BATCH = 200;
const BATCH_MS = 250;
const WARM_UP_BATCHES = 100;
/** About the time in which the cache turns over, so that a loss after the failover is not averaged away. */
const MEASURED_BATCHES = 45;
const POINTS_MAX = 3;
const SLOTS = 8;

const TAGS = Array.from({ length: SLOTS }, (_, slot) => {
  let tag = 0;
  while (slotOfHash(hash14(Buffer.from(`${tag}`)), SLOTS) !== slot) tag++;
  return `{${tag}}`;
});

/** A key's name is the prefix and its rank by popularity. */
const LAYOUTS = [
  { title: 'Plain keys', slots: 1, by: 'hash', prefix: () => 'key' },
  {
    title: 'Hot keys under one hash tag',
    slots: 1,
    by: 'hash',
    prefix: (rank: number) => (rank < CAPACITY / 2 ? '{hot}' : 'key'),
  },
  { title: 'Range table, ordered by heat', slots: 1, by: 'range', prefix: () => 'key' },
  {
    title: 'Eight slots of unequal heat',
    slots: SLOTS,
    by: 'hash',
    prefix: (rank: number) => TAGS[Math.floor(SLOTS * Math.sqrt(rank / KEYS))]!,
  },
] as const;

type Layout = (typeof LAYOUTS)[number];

interface Result {
  hitPercent: number;
  meanKeys: number;
}

class Trial {
  private readonly random = seededRandom(1, 1);

  constructor(
    readonly layout: Layout,
    readonly policy: string,
    readonly talus: Redis,
    readonly redis: Redis,
  ) {}

  /** Redis' memory per key is not known in advance, so its limit is adjusted until it holds as many keys. */
  async warmUp(): Promise<void> {
    const steps = 10;
    await this.redis.config('SET', 'maxmemory-policy', this.policy);
    let limit = 0;
    for (let step = 0; step < steps; step++) {
      const [talus, redis] = await this.run(WARM_UP_BATCHES / steps);
      if (step >= steps / 2) limit += (talus.meanKeys - redis.meanKeys) * VALUE.length;
      else {
        const usedBytes = Number(/used_memory:(\d+)/.exec(await this.redis.info('memory'))![1]);
        limit = usedBytes + (CAPACITY - (await this.redis.dbsize())) * VALUE.length;
      }
      await this.redis.config('SET', 'maxmemory', Math.round(limit));
    }
  }

  async run(batches: number): Promise<[talus: Result, redis: Result]> {
    const [talus, redis] = [
      { hitPercent: 0, meanKeys: 0 },
      { hitPercent: 0, meanKeys: 0 },
    ];
    const serve = async (client: Redis, keys: readonly string[], result: Result): Promise<void> => {
      const byTag = Map.groupBy(keys, (key) => key.slice(0, key.indexOf('}') + 1));
      const hits = await Promise.all([...byTag.values()].map((group) => readThrough(client, group)));
      for (const count of hits) result.hitPercent += (100 * count) / BATCH / batches;
      result.meanKeys += (await client.dbsize()) / batches;
    };
    for (let batch = 0; batch < batches; batch++) {
      const keys = Array.from({ length: BATCH }, () => this.nextKey());
      await Promise.all([serve(this.talus, keys, talus), serve(this.redis, keys, redis), sleep(BATCH_MS)]);
    }
    return [talus, redis];
  }

  /** A key's probability is inversely proportional to its rank. */
  private nextKey(): string {
    const rank = Math.floor(KEYS ** this.random.float());
    const prefix = this.layout.prefix(rank);
    return prefix + `${rank}`.padStart(NAME_BYTES - prefix.length, '0');
  }
}

export async function runHitRate(args: readonly string[]): Promise<Verdict> {
  const { program } = parseArgs({ args: [...args], options: { program: { type: 'string' } } }).values;
  const report = new Report('hit-rate');
  const found = findServer('redis-8');
  if ('reasonMissing' in found) {
    report.skipped(found.reasonMissing);
    return report.finish();
  }
  exitOnSignals();
  const server = await TalusServer.start(
    { poolBytes: 2 ** 27, ...(program && { program }) },
    { environment: { TALUS_BALANCE_LEADERS: 'false' } },
  );
  const servers: { stop(): Promise<void> }[] = [server];
  const trials: Trial[] = [];
  try {
    for (const policy of ['allkeys-lru', 'allkeys-lfu'])
      for (const layout of LAYOUTS) {
        const redis = await RealRedis.start([], found.program);
        servers.push(redis);
        const talus = await createTable(server.cluster, `cache${trials.length}`, layout, policy);
        trials.push(new Trial(layout, policy, talus, connect(redis.port)));
      }
    await compare(server.cluster, trials, report);
  } finally {
    for (const client of trials.flatMap(({ talus, redis }) => [talus, redis])) client.disconnect();
    await Promise.all(servers.map((each) => each.stop()));
  }
  return report.finish();
}

async function compare(cluster: TalusCluster, trials: readonly Trial[], report: Report): Promise<void> {
  await Promise.all(trials.map((trial) => trial.warmUp()));
  const before = await Promise.all(trials.map((trial) => trial.run(MEASURED_BATCHES)));
  report.atLeast('slots that fail over', await cluster.metric(1, 'talus_slots_led'), trials.length, 'slots');
  await cluster.kill('node-1');
  for (const { talus } of trials)
    await within('all slots have leaders', () => talus.dbsize().then(Boolean, () => false));
  const after = await Promise.all(trials.map((trial) => trial.run(MEASURED_BATCHES)));
  const addRow = startTable(report, {
    name: 'hit-rate',
    notes: [
      `Room for ${CAPACITY} of ${KEYS} keys, and ${MEASURED_BATCHES * BATCH} reads per figure. Each cell is Talus / Redis.`,
    ],
    columns: ['Layout and policy', 'Hit rate, %', 'Keys', 'Hit rate after the failover, %', 'Keys'],
  });
  const cells = (pair: readonly Result[]): string[] => [
    pair.map(({ hitPercent }) => hitPercent.toFixed(1)).join(' / '),
    pair.map(({ meanKeys }) => meanKeys.toFixed(0)).join(' / '),
  ];
  for (const [at, { layout, policy }] of trials.entries())
    addRow([`${layout.title}, ${policy}`, ...cells(before[at]!), ...cells(after[at]!)]);
  const gaps = [...before, ...after].map(([talus, redis]) => Math.abs(talus.hitPercent - redis.hitPercent));
  report.below('largest difference in the hit rate', Math.max(...gaps), POINTS_MAX, 'points');
}

/** Node 1 leads the first slot, which has the hottest keys. */
async function createTable(
  cluster: TalusCluster,
  name: string,
  layout: Layout,
  policy: string,
): Promise<Redis> {
  const admin = async (...args: string[]): Promise<void> => {
    const { code, stderr } = await runCli(...args, '--pm', cluster.pmAddress);
    if (code !== 0) throw new Error(stderr);
  };
  await admin(
    'table',
    'create',
    name,
    ...(layout.by === 'range' ? ['--by', 'range'] : ['--slots', `${layout.slots}`]),
  );
  const limitBytes = CAPACITY * keySize('k'.repeat(NAME_BYTES), VALUE);
  await admin('table', 'limit', name, '--size', `${limitBytes}`, '--policy', policy, '--yes');
  for (let slot = 0; slot < layout.slots; slot++)
    await within('the new slot has a leader to transfer', () =>
      admin('slot', 'transfer', name, `${slot}`, `node-${(slot % 3) + 1}`).then(
        () => true,
        () => false,
      ),
    );
  const client = connect(cluster.respPort(2));
  await client.select(name);
  return client;
}

/** Reads keys of one slot, writes the missing ones, and returns the number of hits. */
async function readThrough(client: Redis, keys: readonly string[]): Promise<number> {
  const values = await client.mget([...keys]);
  const missing = keys.filter((_, at) => values[at] === null);
  if (missing.length > 0) await client.mset(missing.flatMap((key) => [key, VALUE]));
  return keys.length - missing.length;
}

function connect(port: number): Redis {
  return new Redis({ port, enableAutoPipelining: true });
}
