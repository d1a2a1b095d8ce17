/**
 * `npm run bench -- vectors`: recall@10 and query rate of KNN on an HNSW field, compared with VSIM on a Redis vector
 * set. Both are measured at several levels of effort, and the fastest levels that reach the recall are compared.
 */

import { loadavg } from 'node:os';
import { Redis } from 'ioredis';
import { TalusCluster } from '../../testkit/talus-cluster.js';
import { OptionValues, parseArgs } from '../arguments.js';
import { type Argument, command, PipelinedClient, summarizeErrors } from '../load/pipelined-client.js';
import { totalCpuMs } from '../probes/cpu.js';
import { quantile, Report, type Verdict } from '../report.js';
import { startTable } from '../results.js';
import { type StandaloneRedis, startRedis } from '../servers/standalone-redis.js';
import { clusteredVectors, DIMENSIONS, exactNeighbors } from './clustered-vectors.js';
import { sendWrites, waitForMerges } from './load.js';

const K = 10;
const RECALL_MIN = 0.95;
const RATIO_MIN = 0.5;
const CLIENTS = 16;
const QUERIES = 2000;
const RECALL_QUERIES = 100;
const ROUNDS = 5;
const WARM_UP_SECONDS = 10;

type Command = readonly [name: string, ...args: Argument[]];

interface Product {
  readonly name: string;
  readonly port: number;
  readonly pid: number;
  readonly efforts: readonly number[];
  add(key: string, vector: Buffer): Command;
  search(vector: Buffer, effort: number): Command;
}

interface Round {
  readonly rate: number;
  readonly cpuUsPerQuery: number;
}

interface Level {
  readonly product: Product;
  readonly effort: number;
  readonly recall: number;
  readonly rounds: Round[];
}

const bytesOf = (vector: Float32Array): Buffer => Buffer.from(vector.buffer);
const keyOf = (at: number): string => `v:${at}`;
const median = ({ rounds }: Level, figure: keyof Round): number =>
  quantile(
    rounds.map((round) => round[figure]),
    0.5,
  );
const rateOf = (level: Level): number => median(level, 'rate');

const talusProduct = (port: number, pid: number): Product => ({
  name: 'Talus',
  port,
  pid,
  efforts: [5, 10, 20],
  add: (key, vector) => ['hset', key, 'v', vector],
  search: (vector, effort) => [
    'ft.search',
    'vectors',
    `*=>[KNN ${K} @v $q EF_RUNTIME ${effort}]`,
    'PARAMS',
    2,
    'q',
    vector,
    'NOCONTENT',
    'DIALECT',
    2,
  ],
});

const redisProduct = ({ port, pid }: StandaloneRedis, quantization: string): Product => ({
  name: 'Redis',
  port,
  pid,
  efforts: [10, 20, 35, 50, 75, 100, 200],
  add: (key, vector) => ['vadd', 'vectors', 'FP32', vector, key, quantization],
  search: (vector, effort) => ['vsim', 'vectors', 'FP32', vector, 'COUNT', K, 'EF', effort],
});

export async function runVectors(args: readonly string[]): Promise<Verdict> {
  const { values } = parseArgs({
    args: [...args],
    options: {
      count: { type: 'string', default: '200000' },
      clusters: { type: 'string', default: '200' },
      seconds: { type: 'string', default: '1' },
      quantization: { type: 'string', default: 'Q8' },
    },
  });
  const options = new OptionValues(values);
  const [count, clusters, seconds] = [
    options.count('count'),
    options.count('clusters'),
    options.number('seconds'),
  ];
  const quantization = options.choice('quantization', ['Q8', 'NOQUANT']);
  const report = new Report('vectors');
  const vectors = clusteredVectors(count, clusters, 1);
  const queries = clusteredVectors(QUERIES, clusters, 2);
  const neighbors = queries
    .slice(0, RECALL_QUERIES)
    .map((query) => exactNeighbors(vectors, query, K).map(keyOf));
  const blobs = queries.map(bytesOf);
  const redis = await startRedis();
  const cluster = await TalusCluster.start({ nodes: 1, args: ['--slots', '1'], useDefaultSettings: true });
  try {
    const products = [
      talusProduct(cluster.respPort(1), cluster.pidOf('node-1')),
      redisProduct(redis, quantization),
    ] as const;
    const client = await cluster.connect();
    await client.query(
      ...`ft.create vectors SCHEMA v VECTOR HNSW 6 TYPE FLOAT32 DIM ${DIMENSIONS} DISTANCE_METRIC COSINE`.split(
        ' ',
      ),
    );
    client.close();
    await Promise.all(products.map((product) => load(report, product, vectors)));
    await waitForMerges([products[0].pid]);
    const levels: Level[] = [];
    for (const product of products)
      for (const effort of product.efforts)
        levels.push({
          product,
          effort,
          recall: await measureRecall(product, effort, blobs, neighbors),
          rounds: [],
        });
    for (const product of products)
      await measureRate(levels.find((level) => level.product === product)!, blobs, WARM_UP_SECONDS);
    for (let round = 0; round < ROUNDS; round++)
      for (const level of levels) level.rounds.push(await measureRate(level, blobs, seconds));
    const data = `${count} vectors of ${DIMENSIONS} dimensions in ${clusters} clusters, cosine distance.`;
    compare(report, levels, `${data} One node with one slot. Redis uses ${quantization}.`);
  } finally {
    await Promise.all([cluster.stop(), redis.stop()]);
  }
  return report.finish();
}

async function load(report: Report, product: Product, vectors: readonly Float32Array[]): Promise<void> {
  const startMs = performance.now();
  await sendWrites(product.port, 0, vectors.length, (at) => product.add(keyOf(at), bytesOf(vectors[at]!)));
  report.line(`${product.name} loaded the vectors in ${((performance.now() - startMs) / 1000).toFixed(1)} s`);
}

async function measureRecall(
  product: Product,
  effort: number,
  queries: readonly Buffer[],
  neighbors: readonly (readonly string[])[],
): Promise<number> {
  const client = new Redis(product.port, '127.0.0.1', { protocol: 2 });
  let found = 0;
  for (const [at, expected] of neighbors.entries()) {
    const [name, ...args] = product.search(queries[at]!, effort);
    const reply = (await client.call(name, ...args)) as readonly unknown[];
    found += expected.filter((key) => reply.includes(key)).length;
  }
  client.disconnect();
  return found / (K * neighbors.length);
}

async function measureRate(
  { product, effort }: Level,
  queries: readonly Buffer[],
  seconds: number,
): Promise<Round> {
  const requests = queries.map((query) => command(...product.search(query, effort)));
  const clients = await Promise.all(
    Array.from({ length: CLIENTS }, () => PipelinedClient.open(product.port)),
  );
  const startMs = performance.now();
  const startCpuMs = totalCpuMs([product.pid]);
  let sent = 0;
  const next = (): Buffer | undefined =>
    performance.now() - startMs < 1000 * seconds ? requests[sent++ % requests.length] : undefined;
  await Promise.all(clients.map((client) => client.run(1, next)));
  const rate = (1000 * sent) / (performance.now() - startMs);
  for (const client of clients) client.close();
  const errors = summarizeErrors(clients);
  if (errors !== '') throw new Error(`${product.name} rejected queries: ${errors}`);
  return { rate, cpuUsPerQuery: (1000 * (totalCpuMs([product.pid]) - startCpuMs)) / sent };
}

function compare(report: Report, levels: readonly Level[], setup: string): void {
  const method = `${CLIENTS} clients, median of ${ROUNDS} rounds after ${WARM_UP_SECONDS} s of warm-up. The load average was ${loadavg()[0]!.toFixed(1)}.`;
  const addRow = startTable(report, {
    name: 'vectors',
    notes: [setup, method],
    columns: ['Search', `Recall@${K}`, 'Queries/s', 'CPU µs per query'],
  });
  for (const level of levels)
    addRow([
      `${level.product.name}, EF ${level.effort}`,
      level.recall.toFixed(3),
      rateOf(level).toFixed(0),
      median(level, 'cpuUsPerQuery').toFixed(0),
    ]);
  const bestRate = (name: string): number =>
    Math.max(
      0,
      ...levels.filter(({ product, recall }) => product.name === name && recall >= RECALL_MIN).map(rateOf),
    );
  const [talus, redis] = [bestRate('Talus'), bestRate('Redis')];
  report.check(`Talus reaches a recall of ${RECALL_MIN}`, talus > 0);
  if (redis === 0)
    report.skipped(`Redis does not reach a recall of ${RECALL_MIN}; try --quantization NOQUANT`);
  else
    report.ratioAtLeast(
      'query rate relative to Redis',
      { value: talus / redis, isUpperBound: false },
      RATIO_MIN,
    );
}
