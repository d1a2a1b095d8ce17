/**
 * The `drop` scenario: deletes a set of 10 million members and measures the latency of bystander clients
 * until its pages have been reclaimed. Redis frees the set synchronously on its main thread.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { waitUntil } from '../../testkit/processes.js';
import { BYSTANDER_RATE, type BystanderStats, Bystanders, formatBystanderStats } from '../load/bystanders.js';
import { command, type PipelinedClient } from '../load/pipelined-client.js';
import { waitUntilIdle } from '../probes/cpu.js';
import { worstDelayMs } from '../probes/probe-client.js';
import { ProbedCluster } from '../servers/probed-cluster.js';
import { startRedis } from '../servers/standalone-redis.js';
import { fillSet } from './large-set.js';
import type { StorageBench } from './runner.js';

const MEMBERS = 10_000_000;
const SLOTS = 16;
const KEY = 'large';
const BEFORE_MS = 10_000;
/** The JIT compiler needs this long: p99 is above 40 ms in the first two seconds and falls for twenty. */
const WARM_MS = 30_000;
const RECLAIMED_MS_MAX = 600_000;
/** Each poll renders all metrics on every node, so poll rarely. */
const POLL_MS = 1000;
const BYSTANDER_P99_MS_MAX = 20;
const CONNECTIONS = 9;
/** Redis may be rewriting its append-only file after the load. */
const IDLE_POLL_MS = 2000;
const IDLE_TIMEOUT_MS = 60_000;

interface DropResult {
  readonly before: BystanderStats;
  readonly during: BystanderStats;
  readonly repliedMs: number;
  readonly reclaimedMs: number;
  readonly loopP999Ms: number | undefined;
}

export async function runDrop(bench: StorageBench): Promise<void> {
  const members = Math.round(MEMBERS * bench.scale);
  const { report } = bench;
  const talusResult = await measureTalus(bench, members);
  const baselineResult = await measureRedis(members);
  report.line(`event loop p99.9 during reclaiming: ${talusResult.loopP999Ms} ms`);
  report.below('bystander p99 during reclaiming', talusResult.during.p99Ms, BYSTANDER_P99_MS_MAX, 'ms');
  const addRow = bench.table(
    [
      `A set of ${members} members, three nodes, ${SLOTS} slots. Bystanders send ${BYSTANDER_RATE} requests/s.`,
    ],
    ['Server', 'DEL ms', 'Reclaimed after s', 'Bystander p99 before, ms', 'p99 during, ms', 'Max during, ms'],
  );
  for (const [name, { before, during, repliedMs, reclaimedMs }] of Object.entries({
    Talus: talusResult,
    Redis: baselineResult,
  })) {
    addRow([
      name,
      ...[repliedMs, reclaimedMs / 1000, before.p99Ms, during.p99Ms, during.maxMs].map((n) => n.toFixed(1)),
    ]);
    report.line(
      `  bystanders before: ${formatBystanderStats(before)}; during: ${formatBystanderStats(during)}`,
    );
  }
}

async function measureTalus(bench: StorageBench, members: number): Promise<DropResult> {
  const cluster = await ProbedCluster.start({ slots: SLOTS, environment: {} });
  try {
    const client = await cluster.client(cluster.leaderOf(KEY));
    const startMs = performance.now();
    await fillSet(cluster.talus.respPort(cluster.leaderOf(KEY)), KEY, members);
    bench.report.line(`built in ${((performance.now() - startMs) / 1000).toFixed(0)} s`);
    await cluster.waitUntilFlushed();
    const isReclaimed = async (): Promise<boolean> => {
      const left = await Promise.all(
        cluster.nodes.map((node) => cluster.talus.metric(node, 'talus_reclaiming')),
      );
      return left.every((count) => count === 0);
    };
    const clients = await Promise.all(
      Array.from({ length: CONNECTIONS }, (_, at) => cluster.client(1 + (at % cluster.nodes.length))),
    );
    await cluster.probeAll();
    const dropped = await drop(client, clients, isReclaimed, async () => {
      await cluster.probeAll();
    });
    const probes = await cluster.probeAll();
    client.close();
    return {
      ...dropped,
      loopP999Ms: worstDelayMs(probes, 0.999),
    };
  } finally {
    await cluster.stop();
  }
}

async function measureRedis(members: number): Promise<DropResult> {
  const system = await startRedis();
  try {
    const client = await system.client();
    await fillSet(system.port, KEY, members);
    await waitUntilIdle([system.pid], IDLE_POLL_MS, IDLE_TIMEOUT_MS);
    const clients = await Promise.all(Array.from({ length: CONNECTIONS }, () => system.client()));
    const dropped = await drop(
      client,
      clients,
      async () => true,
      async () => {},
    );
    client.close();
    return { ...dropped, loopP999Ms: undefined };
  } finally {
    await system.stop();
  }
}

async function drop(
  client: PipelinedClient,
  clients: readonly PipelinedClient[],
  isReclaimed: () => Promise<boolean>,
  onStart: () => Promise<void>,
): Promise<Omit<DropResult, 'loopP999Ms'>> {
  const bystanders = new Bystanders(clients);
  await sleep(WARM_MS);
  bystanders.take();
  await sleep(BEFORE_MS);
  const before = bystanders.take();
  await onStart();
  const startMs = performance.now();
  const repliedMs = await client.send(command('DEL', KEY));
  // Reclaiming starts only after a checkpoint has marked the pages as garbage.
  await sleep(BEFORE_MS / 10);
  if (!(await waitUntil(isReclaimed, RECLAIMED_MS_MAX, POLL_MS)))
    throw new Error('timed out waiting for the pages to be reclaimed');
  const reclaimedMs = performance.now() - startMs;
  await sleep(BEFORE_MS / 10);
  const during = bystanders.take();
  await bystanders.stop();
  return { before, during, repliedMs, reclaimedMs };
}
