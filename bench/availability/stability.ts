/**
 * `npm run bench -- stability`: checks that full load without faults causes no elections.
 *
 * `redis-benchmark` runs SET and GET, with and without pipelining, through each node in turn. No slot's term
 * may change. A leader that is too busy to send heartbeats would be replaced, and the longest event loop
 * stall shows how close the nodes came to that.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { settledLeaders } from '../../testkit/leaders.js';
import { TalusCluster } from '../../testkit/talus-cluster.js';
import { parseArgs } from '../arguments.js';
import { type Load, requestsPerSecond } from '../load/redis-benchmark.js';
import { quantile, Report, type Verdict } from '../report.js';
import { fetchSlots } from '../servers/cluster-queries.js';

const LOADS: readonly Load[] = [
  { name: 'SET, 50 connections', command: 'set', clients: 50, pipeline: 1, requests: 20_000 },
  { name: 'GET, 50 connections', command: 'get', clients: 50, pipeline: 1, requests: 40_000 },
  { name: 'SET, 50 x 16 pipelined', command: 'set', clients: 50, pipeline: 16, requests: 80_000 },
  { name: 'GET, 50 x 16 pipelined', command: 'get', clients: 50, pipeline: 16, requests: 150_000 },
];
const LAG_METRIC = 'nodejs_eventloop_lag_max_seconds';
const SLOTS = 16;
const NODES = [1, 2, 3];
/** PM checks every second, and moves a leader only after it has led for ten seconds. */
const STABLE_MS = 15_000;

export async function runStability(args: readonly string[]): Promise<Verdict> {
  const { values } = parseArgs({ args: [...args], options: { minutes: { type: 'string', default: '10' } } });
  const report = new Report('stability');
  const cluster = await TalusCluster.start({ args: ['--slots', `${SLOTS}`] });
  try {
    await settledLeaders(cluster.addresses[0]!, SLOTS);
    const before = await stableTerms(cluster);
    await Promise.all(NODES.map((node) => cluster.metric(node, LAG_METRIC)));
    const lagsMs = await load(cluster, report, Number(values.minutes) * 60_000);
    const after = await terms(cluster);
    const moved = before.filter((term, slot) => after[slot] !== term).length;
    report.line(`longest event loop stall per node: ${lagsMs.map((ms) => ms.toFixed(0)).join(', ')} ms`);
    report.detail(`terms before ${before.join(' ')}\nterms after  ${after.join(' ')}`);
    report.check(
      `${moved} of ${before.length} slots had an election in ${values.minutes} minutes`,
      moved === 0,
    );
  } finally {
    await cluster.stop();
  }
  return report.finish();
}

/** Runs the load and returns each node's longest event loop stall. The metric resets whenever it is read. */
async function load(cluster: TalusCluster, report: Report, forMs: number): Promise<number[]> {
  const lagsMs = NODES.map(() => 0);
  const rates = LOADS.map((): number[] => []);
  const endMs = performance.now() + forMs;
  for (let turn = 0; performance.now() < endMs; turn++) {
    const kind = turn % LOADS.length;
    const node = NODES[Math.floor(turn / LOADS.length) % NODES.length]!;
    rates[kind]!.push(await requestsPerSecond(LOADS[kind]!, cluster.respPort(node)));
    for (const [at, one] of NODES.entries()) {
      lagsMs[at] = Math.max(lagsMs[at]!, (await cluster.metric(one, LAG_METRIC)) * 1000);
    }
  }
  for (const [at, { name }] of LOADS.entries()) {
    const measured = rates[at]!;
    if (measured.length === 0) report.skipped(`${name}: the run ended before this load started`);
    else
      report.line(`${name.padEnd(24)} ${quantile(measured, 0.5).toFixed(0)}/s, median of ${measured.length}`);
  }
  return lagsMs;
}

/** Waits until PM has finished balancing leaders, because those term changes are not caused by load. */
async function stableTerms(cluster: TalusCluster): Promise<number[]> {
  for (let before = await terms(cluster); ;) {
    await sleep(STABLE_MS);
    const after = await terms(cluster);
    if (after.join() === before.join()) return after;
    before = after;
  }
}

async function terms(cluster: TalusCluster): Promise<number[]> {
  return (await fetchSlots(cluster, 'default')).map(({ term }) => term);
}
