/**
 * The `bulk` suite: mass insertion, long pipelines, full reads of large collections and large values, on a
 * three-node cluster and on Redis. A bystander client measures how much each workload delays other clients.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { command, PipelinedClient, summarizeErrors } from '../load/pipelined-client.js';
import { quantileOfCounts } from '../probes/probe-client.js';
import { ProbedCluster } from '../servers/probed-cluster.js';
import { startRedis } from '../servers/standalone-redis.js';
import { adding, type Case, type Command, type Suite, times, VALUE } from './suite.js';

/** A series of commands, given by their number and a function that creates each one. */
type Series = readonly [count: number, create: (index: number) => Command];

export interface BulkCase extends Case {
  /** Runs first, and is not measured. */
  readonly fill?: Series;
  /** The commands that each client sends. */
  readonly series: Series;
  readonly clients?: number;
  /** The number of commands in flight per client. */
  readonly depth?: number;
  /** A single command blocks the event loop, so the stall is reported but has no threshold. */
  readonly isLongRunning?: boolean;
}

const SLOTS = 16;
const DEFAULT_DEPTH = 10_000;
const FILL_DEPTH = 4;
const FILL_BATCH = 500;
const WARM_UP_SHARE = 0.1;
const BYSTANDER_INTERVAL_MS = 20;
const STALL_MS_MAX = 100;
const RELATIVE_TO_SET_MAX = 3;

/** Both numbers are prime, so the results are unordered and never repeat. */
const shuffle = (n: number): number => (n * 7_919) % 10_000_019;
const field = (n: number): Command => [`f${n}`, VALUE];
const member = (n: number): Command => [`m${shuffle(n)}`];
const scored = (n: number): Command => [shuffle(n), `m${n}`];
const item = (n: number): Command => [`item${n}`];

const PIPELINES: readonly [name: string, ...Series][] = [
  [
    'Alternating SET and GET',
    100_000,
    (i) => (i % 2 ? ['GET', `pair:${i - 1}`] : ['SET', `pair:${i}`, VALUE]),
  ],
  ['HSET of 50 fields into many keys', 10_000, (i) => adding(['HSET', `h:${i}`], 50, field)(i)],
  ['HSET of 50 fields into one key', 10_000, adding(['HSET', 'h'], 50, field)],
  ['ZADD of 100 members into one key', 2_000, adding(['ZADD', 'z'], 100, scored)],
  ['SADD of 100 members into one key', 2_000, adding(['SADD', 's'], 100, member)],
  ['RPUSH of 1,000 items into one key', 500, adding(['RPUSH', 'l'], 1000, item)],
  ['RPUSH into one key', 100_000, (i) => ['RPUSH', 'l', ...item(i)]],
  ['SADD into one key', 100_000, (i) => ['SADD', 's', ...member(i)]],
  ['ZADD into one key', 100_000, (i) => ['ZADD', 'z', ...scored(i)]],
  ['INCR of one key', 100_000, () => ['INCR', 'counter']],
  ['MSET of 10,000 keys', 50, adding(['MSET'], 10_000, (n) => [`m:${n}`, VALUE])],
];

const FULL_READS: readonly [name: string, read: Command, fill: Series[1]][] = [
  ['HGETALL of', ['HGETALL', 'h'], adding(['HSET', 'h'], FILL_BATCH, (n) => [`f${n}`, `v${n}`])],
  ['SMEMBERS of', ['SMEMBERS', 's'], adding(['SADD', 's'], FILL_BATCH, member)],
  ['LRANGE of', ['LRANGE', 'l', 0, -1], adding(['RPUSH', 'l'], FILL_BATCH, item)],
  ['KEYS * on', ['KEYS', '*'], adding(['MSET'], FILL_BATCH, (n) => [`key:${n}`, 'v'])],
];

function bulkCases(scale: number): readonly BulkCase[] {
  const scaled = (count: number): number => Math.max(1, Math.round(count * scale));
  const size = scaled(1_000_000);
  const large = (name: string, ...series: Series): BulkCase => ({
    name,
    series,
    depth: 1,
    isLongRunning: true,
  });
  const sets: Series = [Math.min(scaled(200_000), 20_000), (i) => ['SET', `key:${i}`, VALUE]];
  return [
    { name: 'SET', isReference: true, series: sets },
    ...PIPELINES.map(([name, count, create]): BulkCase => ({ name, series: [scaled(count), create] })),
    large(
      'SADD of 100,000 members',
      1,
      adding(['SADD', 's'], 100_000, (n) => [`m${n}`]),
    ),
    ...[1, 10].flatMap((clients) =>
      FULL_READS.map(([name, read, fill]): BulkCase => {
        const title = `${name} ${size}, ${clients} client${clients === 1 ? '' : 's'}`;
        return { ...large(title, 2, () => read), clients, fill: [size / FILL_BATCH, fill] };
      }),
    ),
    large('SET of 10 MB', scaled(10), (i) => ['SET', `big:${i}`, Buffer.alloc(10_000_000, 'x')]),
    {
      name: 'GET of 1 MB, pipelined',
      fill: [1, () => ['SET', 'big', Buffer.alloc(1_000_000, 'x')]],
      series: [scaled(500), () => ['GET', 'big']],
      depth: 500,
    },
  ];
}

export const bulk: Suite<BulkCase, { scale: number }> = {
  defaults: { scale: 0.1 },
  columns: [
    ...['Workload', 'Talus s', 'Redis s', 'Relative to SET', 'Bystander ms, Talus / Redis'],
    ...['Event loop ms, stall / delay', 'Elections', 'Errors'],
  ],
  notes: ({ scale }) => [
    `Three nodes, ${SLOTS} slots, all clients on node 1, scale ${scale}. Redis uses \`appendfsync always\`.`,
  ],
  cases: ({ scale }) => bulkCases(scale),
  async *measure(cases, { report, manage }) {
    const cluster = manage(await ProbedCluster.start({ slots: SLOTS, environment: {} }));
    const server = manage(await startRedis());
    let setRatio = Number.NaN;
    for (const one of cases) {
      const talus = await runWorkload(cluster.talus.port, one, () => sampleNodes(cluster));
      const redis = await runWorkload(server.port, one, async () => {});
      const { stallMs, delayMs } = talus.after;
      const elections = talus.after.elections - talus.before.elections;
      if (one.isReference) setRatio = talus.seconds / redis.seconds;
      const relative = talus.seconds / redis.seconds / setRatio;
      report.check(`${one.name}: no errors`, talus.errors === '');
      report.check(`${one.name}: no elections`, elections === 0);
      if (!one.isLongRunning)
        report.below(`${one.name}: longest event loop stall`, stallMs, STALL_MS_MAX, 'ms');
      if (!one.isReference)
        report.below(`${one.name}: relative to SET`, relative, RELATIVE_TO_SET_MAX, 'times');
      const pair = (...values: number[]): string => values.map(Math.round).join(' / ');
      yield [
        ...[one.name, talus.seconds.toFixed(2), redis.seconds.toFixed(2), relative.toFixed(1)],
        ...[
          pair(talus.bystanderMs, redis.bystanderMs),
          pair(stallMs, delayMs),
          elections,
          talus.errors || 'none',
        ],
      ];
    }
  },
};

/** Returns the total number of elections, and the worst event loop figures since the previous call. */
async function sampleNodes(cluster: ProbedCluster) {
  const counts = await Promise.all(
    cluster.nodes.map((node) => cluster.talus.metric(node, 'talus_elections_total')),
  );
  const probes = await cluster.probeAll();
  return {
    elections: counts.reduce((sum, count) => sum + count),
    stallMs: Math.max(...probes.map((probe) => probe.stallMs)),
    delayMs: Math.max(...probes.map(({ delays }) => quantileOfCounts(delays, 1) || 0)),
  };
}

/** Runs one case. `sample` is called immediately before and after the measured part. */
async function runWorkload<Sample>(port: number, one: BulkCase, sample: () => Promise<Sample>) {
  const { fill, series, clients = 1, depth = DEFAULT_DEPTH } = one;
  const send = (client: PipelinedClient, inFlight: number, [count, create]: Series): Promise<unknown> => {
    let index = 0;
    return client.run(inFlight, () => (index < count ? command(...create(index++)) : undefined));
  };
  const [setup, bystander] = [await PipelinedClient.open(port), await PipelinedClient.open(port)];
  if (fill) await send(setup, FILL_DEPTH, fill);
  await send(setup, depth, [series[0] * WARM_UP_SHARE, series[1]]);
  const workers = await Promise.all(times(clients, () => PipelinedClient.open(port)));
  const before = await sample();
  const startMs = performance.now();
  let seconds: number | undefined;
  let bystanderMs = 0;
  const work = async (): Promise<void> => {
    await Promise.all(workers.map((client) => send(client, depth, series)));
    seconds = (performance.now() - startMs) / 1000;
  };
  const observe = async (): Promise<void> => {
    for (let i = 0; seconds === undefined; i++) {
      bystanderMs = Math.max(bystanderMs, await bystander.send(command('SET', `bystander:${i % 64}`, i)));
      await sleep(BYSTANDER_INTERVAL_MS);
    }
  };
  await Promise.all([observe(), work()]);
  const after = await sample();
  await setup.send(command('FLUSHALL'));
  const all = [...workers, setup, bystander];
  for (const client of all) client.close();
  return { seconds: seconds!, bystanderMs, errors: summarizeErrors(all), before, after };
}
