/**
 * `npm run bench -- reads`: compares GET with lease reads and with read index reads. Two clusters that differ
 * only in the `reads` setting take turns, and the medians are compared.
 */
import { SEVERAL_SLOTS, TalusCluster } from '../../testkit/talus-cluster.js';
import { parseArgs } from '../arguments.js';
import { type Load, requestsPerSecond } from '../load/redis-benchmark.js';
import { quantile, Report, type Verdict } from '../report.js';

const LOADS: readonly Load[] = [
  { name: 'GET, 1 connection', command: 'get', clients: 1, pipeline: 1, requests: 4_000 },
  { name: 'GET, 50 connections', command: 'get', clients: 50, pipeline: 1, requests: 100_000 },
  { name: 'GET, 50 x 16 pipelined', command: 'get', clients: 50, pipeline: 16, requests: 400_000 },
];
const FILL: Load = { name: 'fill', command: 'set', clients: 50, pipeline: 16, requests: 100_000 };

export async function runReads(args: readonly string[]): Promise<Verdict> {
  const { values } = parseArgs({ args: [...args], options: { rounds: { type: 'string', default: '5' } } });
  const report = new Report('reads');
  const clusters: TalusCluster[] = [];
  try {
    for (const reads of ['index', 'lease']) {
      clusters.push(await TalusCluster.start({ args: SEVERAL_SLOTS, environment: { TALUS_READS: reads } }));
    }
    for (const cluster of clusters) await requestsPerSecond(FILL, cluster.port);
    for (const load of LOADS) await compare(report, load, clusters, Number(values.rounds));
  } finally {
    for (const cluster of clusters) await cluster.stop();
  }
  return report.finish();
}

async function compare(
  report: Report,
  load: Load,
  clusters: readonly TalusCluster[],
  rounds: number,
): Promise<void> {
  const rates = clusters.map((): number[] => []);
  for (let round = 0; round < rounds; round++) {
    for (const [at, { port }] of clusters.entries()) rates[at]!.push(await requestsPerSecond(load, port));
  }
  const [index, lease] = rates.map((list) => quantile(list, 0.5)) as [number, number];
  report.line(
    `${load.name}: read index ${index.toFixed(0)}/s, lease ${lease.toFixed(0)}/s, ratio ${(lease / index).toFixed(2)}`,
  );
  report.detail(
    `  rounds: ${rates.map((list) => list.map((rate) => rate.toFixed(0)).join(' ')).join(' | ')}`,
  );
}
