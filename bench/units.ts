/**
 * `npm run bench -- units`: what transactions and scripts cost beside plain commands, and many that want the same keys; jobs of BullMQ a
 * second, beside Redis that syncs its log at every write.
 *
 * Three nodes, clients at all of them. Loads take turns, and medians over the rounds are compared.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { Queue, Worker } from 'bullmq';
import { TalusCluster } from '../testkit/talus-cluster.js';
import { parseArgs } from './arguments.js';
import { PeerRedis } from './peer-redis.js';
import { errorsOf, PipelinedClient } from './pipeline.js';
import { quantile, Report, type Verdict } from './report.js';
import { saveResults } from './results.js';
import { type UnitLoad, unitLoads } from './unit-loads.js';

const WARM_MS = 500;
/** A few hundred jobs are done before the nodes' code is compiled, at less than half the speed. */
const JOBS = 3000;
const JOB_ADDERS = 20;
const JOBS_AT_ONCE = 20;
/** BullMQ's own. In braces it is a hash tag, which puts all of a queue into one slot. */
const PREFIX = 'bull';

interface Measured {
  readonly perSecond: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
  readonly errors: string;
}

interface Options {
  readonly seconds: number;
  readonly rounds: number;
  readonly only: string;
  readonly jobs: number;
  readonly slots: string;
}

export async function runUnits(args: readonly string[]): Promise<Verdict> {
  const { values } = parseArgs({
    args: [...args],
    options: {
      seconds: { type: 'string', default: '3' },
      rounds: { type: 'string', default: '3' },
      only: { type: 'string', default: '' },
      jobs: { type: 'string', default: String(JOBS) },
      slots: { type: 'string', default: '16' },
    },
  });
  const { seconds, rounds, only, jobs, slots } = values;
  const options = { seconds: Number(seconds), rounds: Number(rounds), only, jobs: Number(jobs), slots };
  const report = new Report('units');
  const cluster = await TalusCluster.start({ args: ['--slots', slots] });
  const rows: (readonly string[])[] = [];
  try {
    rows.push(...(await measureLoads(cluster, options, report)));
    if ('bullmq'.includes(only.toLowerCase())) rows.push(...(await measureJobs(cluster, options, report)));
  } finally {
    await cluster.stop();
  }
  saveResults({
    name: 'units',
    settings: [
      `3 nodes, ${slots} slots; 20 clients at all of them, each with one transaction (or as many commands) under way; medians of ${rounds} rounds of ${seconds} s`,
      `BullMQ: ${jobs} jobs, added by ${JOB_ADDERS} callers and done by a worker of ${JOBS_AT_ONCE} at once; redis-server with appendfsync always`,
    ],
    columns: ['load', 'a second', 'to', 'p50 ms', 'p99 ms', 'errors'],
    rows,
    goals: report.goals,
  });
  return report.finish();
}

async function measureLoads(
  cluster: TalusCluster,
  { only, rounds, seconds, slots }: Options,
  report: Report,
): Promise<(readonly string[])[]> {
  const loads = unitLoads(Math.max(2, Number(slots))).filter(({ name }) =>
    name.toLowerCase().includes(only.toLowerCase()),
  );
  const results = new Map(loads.map(({ name }) => [name, [] as Measured[]]));
  for (let round = 0; round < rounds; round++)
    for (const load of loads) results.get(load.name)!.push(await measure(cluster, load, seconds));
  const median = (name: string, figure: 'perSecond' | 'p50Ms' | 'p99Ms'): number =>
    quantile(results.get(name)?.map((one) => one[figure]) ?? [], 0.5);
  return loads.map(({ name, beside }) => {
    const errors = results.get(name)!.flatMap((one) => one.errors || []);
    report.holds(`${name}: no error`, errors.length === 0);
    const perSecond = median(name, 'perSecond');
    const ratio = beside === undefined ? Number.NaN : perSecond / median(beside, 'perSecond');
    const row = [
      name,
      perSecond.toFixed(0),
      Number.isNaN(ratio) ? '' : `${ratio.toFixed(2)}x ${beside}`,
      median(name, 'p50Ms').toFixed(1),
      median(name, 'p99Ms').toFixed(1),
      errors.join('; ') || 'none',
    ];
    report.line(row.join(' | '));
    return row;
  });
}

async function measure(cluster: TalusCluster, load: UnitLoad, seconds: number): Promise<Measured> {
  const clients = await Promise.all(
    Array.from({ length: load.clients }, (_, at) =>
      PipelinedClient.open(cluster.respPort(1 + (at % cluster.nodes))),
    ),
  );
  const random = (below: number): number => Math.floor(Math.random() * below);
  const times: number[] = [];
  let isOver = false;
  let isWarm = false;
  const drive = async (client: PipelinedClient): Promise<void> => {
    while (!isOver) {
      const tookMs = Math.max(...(await Promise.all(load.make(random).map((bytes) => client.send(bytes)))));
      if (isWarm && !isOver) times.push(tookMs);
    }
  };
  const driven = Promise.all(clients.map(drive));
  await sleep(WARM_MS);
  isWarm = true;
  const startMs = performance.now();
  await sleep(seconds * 1000);
  isOver = true;
  const elapsedMs = performance.now() - startMs;
  await driven;
  const errors = errorsOf(clients);
  for (const client of clients) client.close();
  return {
    ...{ perSecond: (times.length * 1000) / elapsedMs, errors },
    ...{ p50Ms: quantile(times, 0.5), p99Ms: quantile(times, 0.99) },
  };
}

async function measureJobs(
  cluster: TalusCluster,
  { jobs }: Options,
  report: Report,
): Promise<(readonly string[])[]> {
  const redis = await PeerRedis.start();
  try {
    const theirs = await jobsThrough(redis.port, jobs, PREFIX);
    const rows: string[][] = [];
    for (const prefix of [PREFIX, `{${PREFIX}}`]) {
      const ours = await jobsThrough(cluster.respPort(1), jobs, prefix);
      const name = prefix === PREFIX ? 'BullMQ' : `BullMQ with prefix ${prefix}`;
      for (const what of ['add', 'do'] as const)
        rows.push([
          `${name}, ${what === 'add' ? 'jobs added' : 'jobs done'}`,
          ours[what].perSecond.toFixed(0),
          `${(ours[what].perSecond / theirs[what].perSecond).toFixed(2)}x Redis (${theirs[what].perSecond.toFixed(0)})`,
          ours[what].p50Ms.toFixed(1),
          ours[what].p99Ms.toFixed(1),
          'none',
        ]);
    }
    for (const row of rows) report.line(row.join(' | '));
    return rows;
  } finally {
    await redis.stop();
  }
}

type Timed = Omit<Measured, 'errors'>;

/** Adds them all, then has them done. */
async function jobsThrough(
  port: number,
  jobs: number,
  prefix: string,
): Promise<{ readonly add: Timed; readonly do: Timed }> {
  const connection = { host: '127.0.0.1', port, maxRetriesPerRequest: null };
  const queue = new Queue('letters', { connection, prefix });
  // The end of its connection, when the servers stop.
  queue.on('error', () => {});
  // A first one loads the scripts.
  await queue.add('first', {});
  let left = jobs;
  const add = await timed(JOB_ADDERS, async (took) => {
    while (left-- > 0) {
      const startMs = performance.now();
      await queue.add('send', { left });
      took(performance.now() - startMs);
    }
  });
  const done = await timed(1, async (took) => {
    await new Promise<void>((resolve) => {
      let open = jobs + 1;
      const worker: Worker = new Worker('letters', async () => {}, {
        ...{ connection, prefix },
        concurrency: JOBS_AT_ONCE,
      });
      worker.on('error', () => {});
      let lastMs = performance.now();
      worker.on('completed', () => {
        took(performance.now() - lastMs);
        lastMs = performance.now();
        if (--open === 0) void worker.disconnect().then(resolve);
      });
    });
  });
  await queue.disconnect();
  return { add, do: done };
}

async function timed(callers: number, run: (took: (ms: number) => void) => Promise<void>): Promise<Timed> {
  const times: number[] = [];
  const startMs = performance.now();
  await Promise.all(Array.from({ length: callers }, () => run((ms) => void times.push(ms))));
  const elapsedMs = performance.now() - startMs;
  return {
    perSecond: (times.length * 1000) / elapsedMs,
    p50Ms: quantile(times, 0.5),
    p99Ms: quantile(times, 0.99),
  };
}
