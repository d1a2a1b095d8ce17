/**
 * `npm run bench -- large-vectors`: recall with filters on more vectors than fit in memory, and how soon queries succeed
 * after a failover, a restart and a split. With `--algorithm FLAT` and `--other-build`, it times exact search in another build.
 */

import { resolve } from 'node:path';
import { Redis } from 'ioredis';
import { memoryLimits } from '../../src/runtime/memory-limit.js';
import { seededRandom } from '../../src/runtime/random.js';
import { TopItems } from '../../src/search/storage/sorting.js';
import { plural } from '../../src/util/plural.js';
import { TALUS } from '../../testkit/admin.js';
import { run } from '../../testkit/child.js';
import { busiestOf, leadersBySlot } from '../../testkit/leaders.js';
import { waitUntil } from '../../testkit/processes.js';
import { TalusCluster } from '../../testkit/talus-cluster.js';
import { retry } from '../../testkit/wait.js';
import { OptionValues, parseArgs } from '../arguments.js';
import { exitOnSignals } from '../capacity/servers.js';
import type { Argument } from '../load/pipelined-client.js';
import { formatMib, MemoryMonitor } from '../probes/memory-monitor.js';
import { quantile, Report, type Verdict } from '../report.js';
import { startTable } from '../results.js';
import { dot } from './clustered-vectors.js';
import { sendWrites, waitForMerges } from './load.js';

const K = 10;
const [MAIN_TOPICS, MINOR_TOPICS] = [1000, 500];
const SHARES = [0.001, 0.01, 0.1, 0.5];
const OPTIONS = {
  count: { type: 'string', default: '500000' },
  dimensions: { type: 'string', default: '768' },
  queries: { type: 'string', default: '20' },
  nodes: { type: 'string', default: '3' },
  algorithm: { type: 'string', default: 'HNSW' },
  'memory-bytes': { type: 'string', default: '1GiB' },
  'other-build': { type: 'string' },
} as const;

interface Filter {
  readonly name: string;
  readonly text: string;
  passes(at: number): boolean;
}

const topicOf = (at: number): number => at % MAIN_TOPICS;
/** Unrelated to the vector. */
const lotOf = (at: number): number => (Math.imul(at, 0x9e3779b1) >>> 0) / 2 ** 32;

/** The queries have topics in the upper half, so the filters on topics exclude their neighborhoods. */
const FILTERS: readonly Filter[] = [
  { name: 'None', text: '*', passes: () => true },
  ...SHARES.map((share) => ({
    name: `${100 * share}% at random`,
    text: `@lot:[0 (${share}]`,
    passes: (at: number) => lotOf(at) < share,
  })),
  ...SHARES.map((share) => ({
    name: `${100 * share}% from other topics`,
    text: `@topic:[0 (${share * MAIN_TOPICS}]`,
    passes: (at: number) => topicOf(at) < share * MAIN_TOPICS,
  })),
];

/** Each unit vector mixes one main topic, two minor ones and noise. */
class TopicVectors {
  readonly queries: readonly Float32Array[];
  private readonly random = seededRandom(1);
  private readonly topics: readonly Float32Array[];
  /** For each query, its cosine with every document. */
  private readonly cosines: readonly Float32Array[];

  constructor(count: number, dimensions: number, queries: number) {
    this.topics = Array.from({ length: MAIN_TOPICS + MINOR_TOPICS }, () =>
      Float32Array.from({ length: dimensions }, () => this.random.float() - 0.5),
    );
    this.queries = Array.from({ length: queries }, () =>
      this.vector(MAIN_TOPICS - 1 - this.random.below(MAIN_TOPICS / 2)),
    );
    this.cosines = this.queries.map(() => new Float32Array(count));
  }

  document(at: number): readonly Argument[] {
    const vector = this.vector(topicOf(at));
    for (const [number, query] of this.queries.entries()) this.cosines[number]![at] = dot(vector, query);
    return ['HSET', `${at}`, 'topic', topicOf(at), 'lot', lotOf(at), 'v', Buffer.from(vector.buffer)];
  }

  neighbors(query: number, { passes }: Filter): readonly string[] {
    const cosines = this.cosines[query]!;
    const top = new TopItems<number>(K, (a, b) => cosines[b]! - cosines[a]!);
    for (let at = 0; at < cosines.length; at++) if (passes(at)) top.add(at);
    return top.items.map(String);
  }

  private vector(topic: number): Float32Array {
    const { random, topics } = this;
    const [a, b] = [0, 1].map(() => topics[MAIN_TOPICS + random.below(MINOR_TOPICS)]!) as [
      Float32Array,
      Float32Array,
    ];
    const [vector, x, y] = [topics[topic]!.slice(), random.float(), random.float()];
    for (let at = 0; at < vector.length; at++)
      vector[at]! += x * a[at]! + y * b[at]! + 0.5 * (random.u32() / 2 ** 32 - 0.5);
    const norm = Math.sqrt(dot(vector, vector));
    for (let at = 0; at < vector.length; at++) vector[at]! /= norm;
    return vector;
  }
}

export async function runLargeVectors(args: readonly string[]): Promise<Verdict> {
  const { values } = parseArgs({ args: [...args], options: OPTIONS });
  const options = new OptionValues(values);
  const [count, dimensions, nodes, memoryBytes] = [
    options.count('count'),
    options.count('dimensions'),
    options.count('nodes'),
    options.bytes('memory-bytes'),
  ];
  const algorithm = options.choice('algorithm', ['HNSW', 'FLAT']);
  const report = new Report('large-vectors');
  const environment = { TALUS_MEMORY_PERCENT: `${(100 * memoryBytes) / memoryLimits().totalBytes}` };
  const programs = [
    TALUS,
    ...(values['other-build'] ? [resolve(values['other-build'], 'bin', 'talus.js')] : []),
  ];
  const clusters: TalusCluster[] = [];
  let data!: TopicVectors;
  exitOnSignals();
  try {
    for (const program of programs) {
      data = new TopicVectors(count, dimensions, options.count('queries'));
      clusters.push(await TalusCluster.start({ nodes, environment, program }));
      const [cluster, startMs] = [clusters.at(-1)!, performance.now()];
      const create = `FT.CREATE i SCHEMA topic NUMERIC lot NUMERIC v VECTOR ${algorithm} 6 TYPE FLOAT32 DIM ${dimensions} DISTANCE_METRIC COSINE`;
      const pids = cluster.numbers.map((node) => cluster.pidOf(`node-${node}`));
      const memory = new MemoryMonitor(() => pids);
      await sendWrites(cluster.port, 0, 1, () => create.split(' '));
      await sendWrites(cluster.port, 0, count, (at) => data.document(at))
        .then(() => waitForMerges(pids))
        .finally(() => memory.stop());
      report.line(`loaded and merged in ${((performance.now() - startMs) / 1000).toFixed(0)} s`);
      if (program === TALUS)
        report.below(
          'anonymous memory of a node',
          memory.peak.anonymousBytes / 2 ** 20,
          memoryBytes / 2 ** 20,
          'MiB',
        );
    }
    const notes = [
      `${count} vectors of ${dimensions} dimensions, ${algorithm}, ${plural(nodes, 'node')} of ${formatMib(memoryBytes)}. Median time of ${data.queries.length} queries.`,
    ];
    const addRow = startTable(report, {
      name: `large-vectors-${algorithm.toLowerCase()}`,
      notes,
      columns: ['Filter', `Recall@${K}`, 'ms', ...clusters.slice(1).map(() => 'Other build, ms')],
    });
    for (const filter of algorithm === 'FLAT' ? FILTERS.slice(0, 1) : FILTERS) {
      const { recall, times } = await measure(clusters, data, filter);
      addRow([filter.name, recall.toFixed(3), ...times.map((ms) => ms.toFixed(0))]);
      report.atLeast(
        `recall with the filter "${filter.name}"`,
        100 * recall,
        filter === FILTERS[0] ? 95 : 90,
        '%',
      );
    }
    if (nodes >= 3) await measureEvents(report, clusters[0]!, data);
  } finally {
    await Promise.all(clusters.map((cluster) => cluster.stop()));
  }
  return report.finish();
}

async function search(
  port: number,
  query: Float32Array,
  filter = '*',
): Promise<{ readonly keys: readonly unknown[]; readonly ms: number }> {
  const client = new Redis(port, '127.0.0.1', {
    protocol: 2,
    lazyConnect: true,
    retryStrategy: () => null,
  }).on('error', () => {});
  try {
    await client.connect();
    const startMs = performance.now();
    const reply = await client.call(
      'FT.SEARCH',
      'i',
      `${filter}=>[KNN ${K} @v $q]`,
      'PARAMS',
      2,
      'q',
      Buffer.from(query.buffer),
      'NOCONTENT',
      'DIALECT',
      2,
    );
    return { keys: (reply as unknown[]).slice(1), ms: performance.now() - startMs };
  } finally {
    client.disconnect();
  }
}

/** The clusters take turns. The recall is that of the first. */
async function measure(
  clusters: readonly TalusCluster[],
  data: TopicVectors,
  filter: Filter,
): Promise<{ readonly recall: number; readonly times: readonly number[] }> {
  const times = clusters.map((): number[] => []);
  let found = 0;
  for (const [number, query] of data.queries.entries())
    for (const [at, { port }] of clusters.entries()) {
      const { keys, ms } = await search(port, query, filter.text);
      times[at]!.push(ms);
      if (at === 0) found += data.neighbors(number, filter).filter((key) => keys.includes(key)).length;
    }
  return { recall: found / (K * data.queries.length), times: times.map((all) => quantile(all, 0.5)) };
}

/** Each event follows some writes, so that the new leader has a journal to read. */
async function measureEvents(report: Report, cluster: TalusCluster, data: TopicVectors): Promise<void> {
  const timeUntilAnswer = async (name: string, event: () => Promise<number>): Promise<void> => {
    await sendWrites(cluster.port, 0, 1000, (at) => data.document(at));
    const [port, startMs] = [await event(), performance.now()];
    const logFailure = (error: Error): never => {
      report.detail(`${(performance.now() - startMs).toFixed(0)} ms after ${name}: ${error.message}`);
      throw error;
    };
    await retry(() => search(port, data.queries[0]!).catch(logFailure), 60_000, 10);
    report.below(`first answer after ${name}`, performance.now() - startMs, 2000, 'ms');
  };
  const leader = busiestOf(await leadersBySlot(cluster.addresses[0]!, 1), cluster.clusterAddresses);
  await timeUntilAnswer('the leader was killed', () =>
    cluster.kill(`node-${leader}`).then(() => cluster.respPort((leader % cluster.nodes) + 1)),
  );
  cluster.startAgain(`node-${leader}`);
  await waitUntil(() => cluster.isReady(leader), 60_000);
  await timeUntilAnswer('a restart', () =>
    cluster
      .halt()
      .then(() => cluster.launch())
      .then(() => cluster.port),
  );
  await timeUntilAnswer('a split', async () => {
    const startMs = performance.now();
    const { code } = await run(
      process.execPath,
      [TALUS, 'slot', 'split', 'default', '0', '--wait', '--pm', cluster.pmAddress],
      { timeoutMs: 3_600_000 },
    );
    report.check(
      `the split completed, in ${((performance.now() - startMs) / 1000).toFixed(0)} s`,
      code === 0,
    );
    return cluster.port;
  });
  report.atLeast(
    'recall after these events',
    100 * (await measure([cluster], data, FILTERS[0]!)).recall,
    95,
    '%',
  );
}
