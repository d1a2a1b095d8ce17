/**
 * The `rank` scenario: checks that access by rank or position costs about the same in a collection of a
 * million elements as in one of ten thousand.
 *
 * One client sends one command at a time to the slot's leader. The thresholds apply to the execution time on
 * the server (probes/loop-probe.ts). The round-trip time is reported too, along with PING, SET and Redis for
 * comparison.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { type Argument, command, type PipelinedClient, summarizeErrors } from '../load/pipelined-client.js';
import { mergeCounts, quantileOfCounts } from '../probes/probe-client.js';
import { quantile } from '../report.js';
import { ProbedCluster } from '../servers/probed-cluster.js';
import { startRedis } from '../servers/standalone-redis.js';
import type { StorageBench } from './runner.js';

const SMALL = 10_000;
const LARGE = 1_000_000;
const LARGE_MIN = 20_000;
const SLOTS = 16;
/** Large enough that one slot's share of the pool holds the largest key. */
const POOL_BYTES = 4 * 2 ** 30;
const WARM_CALLS = 500;
const CALLS = 5000;
const CALLS_MIN = 500;
const ELEMENTS_PER_COMMAND = 500;
const BUILDERS = 4;
const SERVER_P99_MS_MAX = 1;
const GROWTH_MAX = 3;

interface Call {
  readonly name: string;
  /** The name under which the probe records the execution time. */
  readonly command: string;
  words(size: number, at: number): readonly Argument[];
}

const spread = (size: number, at: number): number => (at * 7919 + 13) % size;
const inTheMiddle = (size: number, at: number): number => Math.floor(size / 2) + ((at * 31) % 1000) - 500;

const CALLS_BY_RANK: readonly Call[] = [
  {
    name: 'ZADD',
    command: 'ZADD',
    words: (size, at) => ['ZADD', `z:${size}`, spread(size, at * 3) + 0.5, `member:${spread(size, at)}`],
  },
  {
    name: 'ZRANK',
    command: 'ZRANK',
    words: (size, at) => ['ZRANK', `z:${size}`, `member:${spread(size, at)}`],
  },
  {
    name: 'ZRANGE of 10 by index',
    command: 'ZRANGE',
    words: (size, at) => ['ZRANGE', `z:${size}`, spread(size, at), spread(size, at) + 9],
  },
  {
    name: 'LINDEX in the middle',
    command: 'LINDEX',
    words: (size, at) => ['LINDEX', `l:${size}`, inTheMiddle(size, at)],
  },
  {
    name: 'LRANGE of 10 in the middle',
    command: 'LRANGE',
    words: (size, at) => ['LRANGE', `l:${size}`, inTheMiddle(size, at), inTheMiddle(size, at) + 9],
  },
  { name: 'SRANDMEMBER', command: 'SRANDMEMBER', words: (size) => ['SRANDMEMBER', `s:${size}`] },
];

const REFERENCES: readonly Call[] = [
  { name: 'PING', command: 'PING', words: () => ['PING'] },
  { name: 'SET', command: 'SET', words: (size, at) => ['SET', `plain:${size}`, at] },
];

/** The server under test. */
interface Target {
  clientFor(key: string): PipelinedClient;
  /** Returns the command's p99 execution time since the previous call, or undefined if it is not measured. */
  serverP99Us(command: string): Promise<number | undefined>;
  /** Waits until the server has finished its background work. */
  settled(): Promise<void>;
}

interface Timed {
  readonly p50Ms: number;
  readonly p99Ms: number;
  readonly serverP99Us: number | undefined;
}

export async function runRank(bench: StorageBench): Promise<void> {
  const large = Math.max(LARGE_MIN, Math.round(LARGE * bench.scale));
  const calls = Math.max(CALLS_MIN, Math.round(CALLS * bench.scale));
  const startMs = performance.now();
  const talusResult = await measureTalus([SMALL, large], calls);
  bench.report.line(
    `Talus was loaded and measured in ${((performance.now() - startMs) / 1000).toFixed(0)} s`,
  );
  const baselineResult = await measureRedis([SMALL, large], calls);
  const addRow = bench.table(
    [
      `Pairs of figures are for ${SMALL} / ${large} elements, with ${calls} calls each. Redis is measured on the larger size.`,
    ],
    ['Command', 'Server time p99', 'Round trip p50 ms', 'Round trip p99 ms', 'Redis p50 / p99 ms'],
  );
  for (const { name } of [...REFERENCES, ...CALLS_BY_RANK]) {
    const [small, big] = [talusResult.get(`${name} ${SMALL}`)!, talusResult.get(`${name} ${large}`)!];
    const system = baselineResult.get(`${name} ${large}`)!;
    const [us, smallUs] = [big.serverP99Us, small.serverP99Us];
    const server = us === undefined || Number.isNaN(us) ? '-' : `${smallUs} / ${us} us`;
    const trips = `${small.p50Ms.toFixed(2)} / ${big.p50Ms.toFixed(2)}`;
    const slowTrips = `${small.p99Ms.toFixed(2)} / ${big.p99Ms.toFixed(2)}`;
    const redisTrips = `${system.p50Ms.toFixed(2)} / ${system.p99Ms.toFixed(2)}`;
    addRow([name, server, trips, slowTrips, redisTrips]);
    if (us === undefined || REFERENCES.some((one) => one.name === name)) continue;
    bench.report.below(`${name} in ${large}, p99 at the server`, us / 1000, SERVER_P99_MS_MAX, 'ms');
    bench.report.below(`${name}: ${large} relative to ${SMALL}`, us / smallUs!, GROWTH_MAX, 'times');
  }
}

async function measureTalus(sizes: readonly number[], calls: number): Promise<Map<string, Timed>> {
  const environment = { TALUS_POOL_BYTES: `${POOL_BYTES}` };
  const cluster = await ProbedCluster.start({ slots: SLOTS, environment });
  try {
    const clients = await cluster.clients();
    const timed = await measure(sizes, calls, clients, {
      clientFor: (key) => clients[cluster.leaderOf(key) - 1]!,
      serverP99Us: async (name) => {
        // Merge all nodes, because reads run on the current leader and writes on every replica.
        const probes = await cluster.probeAll();
        return quantileOfCounts(mergeCounts(probes.map(({ runs }) => runs[name])), 0.99);
      },
      settled: () => cluster.waitUntilFlushed(),
    });
    for (const client of clients) client.close();
    return timed;
  } finally {
    await cluster.stop();
  }
}

async function measureRedis(sizes: readonly number[], calls: number): Promise<Map<string, Timed>> {
  const system = await startRedis();
  try {
    const client = await system.client();
    const timed = await measure(sizes, calls, [client], {
      clientFor: () => client,
      serverP99Us: async () => undefined,
      settled: () => sleep(1000),
    });
    client.close();
    return timed;
  } finally {
    await system.stop();
  }
}

/** Returns the results, keyed by `<call> <size>`. */
async function measure(
  sizes: readonly number[],
  calls: number,
  clients: readonly PipelinedClient[],
  target: Target,
): Promise<Map<string, Timed>> {
  for (const size of sizes) for (const kind of ['z', 'l', 's'] as const) await build(kind, size, target);
  await target.settled();
  const found = new Map<string, Timed>();
  for (const call of [...REFERENCES, ...CALLS_BY_RANK]) {
    for (const size of sizes) found.set(`${call.name} ${size}`, await time(call, size, calls, target));
  }
  const errors = summarizeErrors(clients);
  if (errors !== '') throw new Error(`calls by rank: ${errors}`);
  return found;
}

async function time(call: Call, size: number, calls: number, target: Target): Promise<Timed> {
  const key = String(call.words(size, 0)[1] ?? '');
  const client = target.clientFor(key);
  for (let at = 0; at < WARM_CALLS; at++) await client.send(command(...call.words(size, at)));
  await target.serverP99Us(call.command);
  const times: number[] = [];
  for (let at = 0; at < calls; at++) times.push(await client.send(command(...call.words(size, at))));
  const serverP99Us = await target.serverP99Us(call.command);
  return { p50Ms: quantile(times, 0.5), p99Ms: quantile(times, 0.99), serverP99Us };
}

async function build(kind: 'z' | 'l' | 's', size: number, target: Target): Promise<void> {
  const key = `${kind}:${size}`;
  let at = 0;
  await target.clientFor(key).run(BUILDERS, () => {
    if (at >= size) return undefined;
    const numbers = Array.from({ length: Math.min(ELEMENTS_PER_COMMAND, size - at) }, (_, i) => at + i);
    at += numbers.length;
    if (kind === 'z') return command('ZADD', key, ...numbers.flatMap((n) => [n, `member:${n}`]));
    if (kind === 'l') return command('RPUSH', key, ...numbers.map((n) => `element:${n}`));
    return command('SADD', key, ...numbers.map((n) => `member:${n}`));
  });
}
