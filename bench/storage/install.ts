/**
 * The `install` scenario: a node catches up through snapshots while the leaders serve requests.
 *
 * Node 3 is killed, a million keys are written with a short log retention, and node 3 is restarted. The time
 * is measured from the start of the first transfer until the node has as many keys as the bystanders.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { isAlive, signal, waitUntil } from '../../testkit/processes.js';
import { BYSTANDER_RATE, Bystanders, formatBystanderStats } from '../load/bystanders.js';
import { command, summarizeErrors } from '../load/pipelined-client.js';
import { benchmarkKey } from '../load/redis-benchmark.js';
import { worstDelayMs } from '../probes/probe-client.js';
import { ProbedCluster } from '../servers/probed-cluster.js';
import type { StorageBench } from './runner.js';

const KEYS = 1_000_000;
const VALUE_BYTES = 200;
const SLOTS = 16;
const OFFLINE_NODE = 3;
const KEYS_PER_SECOND_MIN = 50_000;
const LOG_TAIL_BYTES = 1 << 20;
const INSTALLED_MS_MAX = 600_000;
/** Each poll renders all metrics. Polling every 20 ms used a tenth of the event loop. */
const POLL_MS = 200;
const DEPTH = 64;
const BEFORE_MS = 10_000;

export async function runInstall(bench: StorageBench): Promise<void> {
  const keys = Math.round(KEYS * bench.scale);
  const environment = { TALUS_LOG_TAIL_BYTES: `${LOG_TAIL_BYTES}` };
  const cluster = await ProbedCluster.start({ slots: SLOTS, environment });
  try {
    await kill(cluster);
    const startMs = performance.now();
    await load(cluster, keys);
    bench.report.line(`${keys} keys loaded in ${((performance.now() - startMs) / 1000).toFixed(0)} s`);
    await install(bench, cluster, keys);
  } finally {
    await cluster.stop();
  }
}

async function kill(cluster: ProbedCluster): Promise<void> {
  const pid = cluster.pid(OFFLINE_NODE);
  signal(pid, 'SIGKILL');
  await waitUntil(() => !isAlive(pid), INSTALLED_MS_MAX);
}

async function load(cluster: ProbedCluster, keys: number): Promise<void> {
  const client = await cluster.client(1);
  const value = 'v'.repeat(VALUE_BYTES);
  let number = 0;
  await client.run(DEPTH, () => (number < keys ? command('SET', benchmarkKey(number++), value) : undefined));
  const failed = summarizeErrors([client]);
  // Some writes may be rejected while new leaders are elected. That only reduces the number of keys.
  if (failed !== '') process.stdout.write(`while loading: ${failed}\n`);
  client.close();
  await cluster.waitUntilFlushed([1, 2]);
}

async function install(bench: StorageBench, cluster: ProbedCluster, keys: number): Promise<void> {
  const { report } = bench;
  const metric = (node: number, name: string): Promise<number> =>
    cluster.talus.metric(node, name).catch(() => Number.NaN);
  const bystanders = new Bystanders(await Promise.all([1, 2, 1, 2].map((node) => cluster.client(node))));
  // Wait until the bystanders have created all of their keys.
  await sleep(BEFORE_MS);
  bystanders.take();
  await sleep(BEFORE_MS);
  const before = bystanders.take();
  const expected = await metric(1, 'talus_keys');
  await Promise.all([1, 2].map((node) => cluster.probe(node)));
  cluster.talus.startAgain(`node-${OFFLINE_NODE}`);
  const hasStarted = async (): Promise<boolean> => (await metric(OFFLINE_NODE, 'talus_snapshots_active')) > 0;
  if (!(await waitUntil(hasStarted, INSTALLED_MS_MAX, POLL_MS)))
    throw new Error('timed out waiting for a snapshot transfer');
  const startMs = performance.now();
  bystanders.take();
  const hasAllKeys = async (): Promise<boolean> => (await metric(OFFLINE_NODE, 'talus_keys')) === expected;
  if (!(await waitUntil(hasAllKeys, INSTALLED_MS_MAX, POLL_MS)))
    throw new Error('timed out waiting for the node to catch up');
  const seconds = (performance.now() - startMs) / 1000;
  const during = bystanders.take();
  const probes = await Promise.all([1, 2].map((node) => cluster.probe(node)));
  await bystanders.stop();
  const received = await metric(OFFLINE_NODE, 'talus_snapshots_received_total');
  const bytes = await metric(OFFLINE_NODE, 'talus_snapshot_received_bytes_total');
  const rate = expected / seconds;
  report.line(
    `${received} snapshots; bystanders before: ${formatBystanderStats(before)}; during: ${formatBystanderStats(during)}`,
  );
  report.atLeast('snapshot install', rate, KEYS_PER_SECOND_MIN, 'keys/s');
  const addRow = bench.table(
    [`${keys} keys of ${VALUE_BYTES} bytes, ${SLOTS} slots. Bystanders send ${BYSTANDER_RATE} requests/s.`],
    ['Keys/s', 'MiB/s', 'Seconds', 'Bystander p99 before, ms', 'p99 during, ms', 'Event loop p99.9 ms'],
  );
  const times = [seconds, before.p99Ms, during.p99Ms].map((n) => n.toFixed(1));
  addRow([rate.toFixed(0), (bytes / seconds / 2 ** 20).toFixed(0), ...times, worstDelayMs(probes, 0.999)]);
}
