/**
 * `drop`: a key with 10 million members is deleted, and what the other clients feel of it until its pages are gone.
 *
 * The others ask at a fixed pace, on every slot, that of the large key included. Redis deletes it in one go, in its only thread.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { waitUntil } from '../testkit/processes.js';
import { BenchCluster } from './bench-cluster.js';
import { untilQuiet } from './cpu.js';
import { fillSet } from './large-set.js';
import { OTHERS_PER_SECOND, Others, type OthersStats, othersLine } from './others.js';
import { startRedis } from './peer-redis.js';
import { command, type PipelinedClient } from './pipeline.js';
import { worstDelayMs } from './probes.js';
import type { StorageBench } from './storage.js';

const MEMBERS = 10_000_000;
const SLOTS = 16;
const KEY = 'large';
const BEFORE_MS = 10_000;
/** Until what nodes run for these requests is compiled: p99 is above 40 ms in the first two seconds, and falls for twenty. */
const WARM_MS = 30_000;
const RECLAIMED_MS_MAX = 600_000;
/** Each look is a whole page of metrics of each node. */
const POLL_MS = 1000;
const OTHERS_P99_MS_MAX = 20;
const CONNECTIONS = 9;
/** Of Redis, which may be writing its log anew. */
const QUIET_LOOK_MS = 2000;
const QUIET_MS_MAX = 60_000;

interface Dropped {
  readonly before: OthersStats;
  readonly during: OthersStats;
  readonly repliedMs: number;
  readonly goneMs: number;
  readonly loopP999Ms: number | undefined;
}

export async function runDrop(bench: StorageBench): Promise<void> {
  const members = Math.round(MEMBERS * bench.scale);
  const { report } = bench;
  const ours = await ofTalus(bench, members);
  const theirs = await ofRedis(members);
  report.line(`event loop p99.9 meanwhile ${ours.loopP999Ms} ms`);
  report.goal("other clients' p99 until the pages are gone", ours.during.p99Ms, OTHERS_P99_MS_MAX, 'ms');
  const addRow = bench.table(
    [
      `A set of ${members} members, three nodes, ${SLOTS} slots. Bystanders send ${OTHERS_PER_SECOND} requests/s.`,
    ],
    ['Server', 'DEL ms', 'Reclaimed after s', 'Bystander p99 before, ms', 'p99 during, ms', 'Max during, ms'],
  );
  for (const [name, { before, during, repliedMs, goneMs }] of Object.entries({
    Talus: ours,
    Redis: theirs,
  })) {
    addRow([
      name,
      ...[repliedMs, goneMs / 1000, before.p99Ms, during.p99Ms, during.maxMs].map((n) => n.toFixed(1)),
    ]);
    report.line(`  bystanders before: ${othersLine(before)}; during: ${othersLine(during)}`);
  }
}

async function ofTalus(bench: StorageBench, members: number): Promise<Dropped> {
  const cluster = await BenchCluster.start({ slots: SLOTS, environment: {} });
  try {
    const client = await cluster.client(cluster.leaderOf(KEY));
    const startMs = performance.now();
    await fillSet(cluster.talus.respPort(cluster.leaderOf(KEY)), KEY, members);
    bench.report.line(`built in ${((performance.now() - startMs) / 1000).toFixed(0)} s`);
    await cluster.written();
    const isGone = async (): Promise<boolean> => {
      const left = await Promise.all(
        cluster.nodes.map((node) => cluster.talus.metric(node, 'talus_reclaiming')),
      );
      return left.every((count) => count === 0);
    };
    const clients = await Promise.all(
      Array.from({ length: CONNECTIONS }, (_, at) => cluster.client(1 + (at % cluster.nodes.length))),
    );
    await cluster.probeAll();
    const dropped = await drop(client, clients, isGone, async () => {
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

async function ofRedis(members: number): Promise<Dropped> {
  const peer = await startRedis();
  try {
    const client = await peer.client();
    await fillSet(peer.port, KEY, members);
    await untilQuiet([peer.pid], QUIET_LOOK_MS, QUIET_MS_MAX);
    const clients = await Promise.all(Array.from({ length: CONNECTIONS }, () => peer.client()));
    const dropped = await drop(
      client,
      clients,
      async () => true,
      async () => {},
    );
    client.close();
    return { ...dropped, loopP999Ms: undefined };
  } finally {
    await peer.stop();
  }
}

async function drop(
  client: PipelinedClient,
  clients: readonly PipelinedClient[],
  isGone: () => Promise<boolean>,
  begins: () => Promise<void>,
): Promise<Omit<Dropped, 'loopP999Ms'>> {
  const others = new Others(clients);
  await sleep(WARM_MS);
  others.take();
  await sleep(BEFORE_MS);
  const before = others.take();
  await begins();
  const startMs = performance.now();
  const repliedMs = await client.send(command('DEL', KEY));
  // Not before the checkpoint that names the pages as garbage.
  await sleep(BEFORE_MS / 10);
  if (!(await waitUntil(isGone, RECLAIMED_MS_MAX, POLL_MS)))
    throw new Error('pages are left of a key that is gone');
  const goneMs = performance.now() - startMs;
  await sleep(BEFORE_MS / 10);
  const during = others.take();
  await others.stop();
  return { before, during, repliedMs, goneMs };
}
