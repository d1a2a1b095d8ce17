/**
 * The `cold` and `restart` scenarios: 10 million keys of 200 bytes on three nodes with 256 MiB buffer pools.
 *
 * `cold` measures GET and SET on a small set of hot keys and on all keys. Clients connect to node 1, so two
 * thirds of the requests are forwarded. `restart` measures the time from process start until `/readyz`
 * succeeds, after SIGTERM and after SIGKILL. Each restart follows writes that no checkpoint covers yet.
 */
import { existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { isAlive, signal, waitUntil } from '../../testkit/processes.js';
import { command, type PipelinedClient, summarizeErrors } from '../load/pipelined-client.js';
import { benchmarkKey, type Load, measureLoad } from '../load/redis-benchmark.js';
import { formatMib } from '../probes/memory-monitor.js';
import { quantileOfCounts, worstDelayMs } from '../probes/probe-client.js';
import { quantile } from '../report.js';
import { ProbedCluster } from '../servers/probed-cluster.js';
import type { StorageBench } from './runner.js';

const KEYS = 10_000_000;
const VALUE_BYTES = 200;
const POOL_BYTES = 256 << 20;
const POOL_BYTES_MIN = 16 << 20;
const SLOTS = 16;
const HOT_KEYS = 10_000;
const CLIENTS = 50;
const REQUESTS = 300_000;
const REQUESTS_MIN = 30_000;

const BEYOND_POOL_BYTES_MAX = 400_000_000;
const LOOP_P999_MS_MAX = 50;
const READY_MS_MAX = 5000;
const RESTARTS = 3;
const RESTART_TIMEOUT_MS = 300_000;

const KEYS_PER_COMMAND = 50;
const COMMANDS_IN_FLIGHT = 8;

interface Fixture {
  readonly cluster: ProbedCluster;
  readonly keys: number;
  readonly poolBytes: number;
  readonly requests: number;
}

export function runCold(bench: StorageBench): Promise<void> {
  return withLoadedCluster(bench, (fixture) => measureCold(bench, fixture));
}

export function runRestart(bench: StorageBench): Promise<void> {
  return withLoadedCluster(bench, (fixture) => measureRestart(bench, fixture));
}

/** Starts a cluster, loads the data unless the directory already has it, and runs `measure`. */
async function withLoadedCluster(
  bench: StorageBench,
  measure: (fixture: Fixture) => Promise<void>,
): Promise<void> {
  const keys = Math.round(KEYS * bench.scale);
  const poolBytes = Math.max(POOL_BYTES_MIN, Math.round(POOL_BYTES * bench.scale));
  const requests = Math.max(REQUESTS_MIN, Math.round(REQUESTS * bench.scale));
  const { directory } = bench;
  mkdirSync(directory, { recursive: true });
  const cluster = await ProbedCluster.start({
    slots: SLOTS,
    environment: { TALUS_POOL_BYTES: `${poolBytes}` },
    directory,
  });
  try {
    await load(bench, cluster, keys, join(directory, `loaded-${keys}`));
    await measure({ cluster, keys, poolBytes, requests });
  } finally {
    await cluster.stop();
  }
}

async function load(
  bench: StorageBench,
  cluster: ProbedCluster,
  keys: number,
  marker: string,
): Promise<void> {
  if (existsSync(marker)) return;
  const startMs = performance.now();
  const clients = await cluster.clients();
  const loader = new Loader(cluster, clients, keys);
  await loader.run();
  const errors = summarizeErrors(clients);
  if (errors !== '') throw new Error(`loading: ${errors}`);
  for (const client of clients) client.close();
  const seconds = (performance.now() - startMs) / 1000;
  await cluster.waitUntilFlushed();
  const { totalBytes } = cluster.memory.take();
  const rate = `${(keys / seconds).toFixed(0)}/s`;
  bench.report.line(
    `loaded ${keys} keys in ${seconds.toFixed(0)} s, ${rate}; peak RSS ${formatMib(totalBytes)}`,
  );
  writeFileSync(marker, '');
}

/** Writes every key once, with single-slot MSETs that go directly to the slot's leader. */
class Loader {
  private readonly waiting: string[][];
  private readonly value = 'v'.repeat(VALUE_BYTES);
  private number = 0;

  constructor(
    private readonly cluster: ProbedCluster,
    private readonly clients: readonly PipelinedClient[],
    private readonly keys: number,
  ) {
    this.waiting = Array.from({ length: cluster.slots }, () => []);
  }

  async run(): Promise<void> {
    const drive = async (): Promise<void> => {
      for (let slot = this.nextFull(); slot !== undefined; slot = this.nextFull()) await this.send(slot);
    };
    await Promise.all(Array.from({ length: COMMANDS_IN_FLIGHT * this.clients.length }, drive));
    for (let slot = 0; slot < this.cluster.slots; slot++)
      if (this.waiting[slot]!.length > 0) await this.send(slot);
  }

  /** Generates keys until a slot has enough for one command, and returns that slot. */
  private nextFull(): number | undefined {
    while (this.number < this.keys) {
      const key = benchmarkKey(this.number++);
      const slot = this.cluster.slotOf(key);
      if (this.waiting[slot]!.push(key) === KEYS_PER_COMMAND) return slot;
    }
    return undefined;
  }

  private async send(slot: number): Promise<void> {
    const keys = this.waiting[slot]!;
    this.waiting[slot] = [];
    const words = keys.flatMap((key) => [key, this.value]);
    await this.clients[this.cluster.leaderOfSlot(slot) - 1]!.send(command('MSET', ...words));
  }
}

interface Measurement {
  readonly name: string;
  readonly range: 'hot' | 'cold';
  readonly load: Load;
}

async function measureCold(bench: StorageBench, fixture: Fixture): Promise<void> {
  const { report } = bench;
  const { keys, poolBytes, cluster } = fixture;
  const addRow = bench.table(
    [
      `${keys} keys of ${VALUE_BYTES} bytes, three nodes, ${SLOTS} slots, \`pool-bytes\` ${formatMib(poolBytes)}.`,
      `${CLIENTS} clients on node 1. Hot workloads use ${HOT_KEYS} keys, and cold workloads use all keys.`,
    ],
    [
      'Workload',
      'Requests/s',
      'p50 ms',
      'p99 ms',
      'Event loop p99.9 ms',
      'Machine p99.9 ms',
      'RSS',
      'Anonymous RSS',
    ],
  );
  let peakBytes = 0;
  for (const one of createLoads(fixture)) {
    await cluster.waitUntilFlushed();
    await cluster.probeAll();
    await cluster.machine.take();
    cluster.memory.take();
    const stats = await measureLoad(one.load, cluster.talus.port);
    const probes = await cluster.probeAll();
    const machineDelays = await cluster.machine.take();
    const machineMs = quantileOfCounts(machineDelays, 0.999);
    const peak = cluster.memory.take();
    peakBytes = Math.max(peakBytes, peak.totalBytes);
    const loopMs = worstDelayMs(probes, 0.999);
    const memory = [peak.totalBytes, peak.anonymousBytes].map(formatMib);
    addRow([one.name, stats.perSecond.toFixed(0), stats.p50Ms, stats.p99Ms, loopMs, machineMs, ...memory]);
    const gcMs = Math.max(...probes.map(({ gcMaxMs }) => gcMaxMs)).toFixed(0);
    const delays = `event loop ${worstDelayMs(probes, 1)}, machine ${quantileOfCounts(machineDelays, 1)}`;
    report.detail(`  maximums in ms: latency ${stats.maxMs}, ${delays}, GC pause ${gcMs}`);
    if (one.range === 'cold')
      report.below(`event-loop delay p99.9, ${one.name}`, loopMs, LOOP_P999_MS_MAX, 'ms');
  }
  const beyond = (peakBytes - poolBytes) / 1e6;
  report.below('RSS of a node in excess of its buffer pool', beyond, BEYOND_POOL_BYTES_MAX / 1e6, 'MB');
}

function createLoads({ keys, requests }: Fixture): readonly Measurement[] {
  const load = (command: 'get' | 'set', range: 'hot' | 'cold', pipeline: number): Measurement => {
    const name = `${command.toUpperCase()} ${range}${pipeline > 1 ? ` x ${pipeline}` : ''}`;
    const drawn = range === 'hot' ? Math.min(HOT_KEYS, keys) : keys;
    const shape = { clients: CLIENTS, pipeline, requests, keys: drawn, valueBytes: VALUE_BYTES };
    return { name, range, load: { name, command, ...shape } };
  };
  return [
    load('get', 'hot', 1),
    load('set', 'hot', 1),
    load('get', 'cold', 1),
    load('set', 'cold', 1),
    load('get', 'cold', 16),
    load('set', 'cold', 16),
  ];
}

async function measureRestart(
  bench: StorageBench,
  { cluster, keys, poolBytes, requests }: Fixture,
): Promise<void> {
  const addRow = bench.table(
    [
      `${keys} keys of ${VALUE_BYTES} bytes, \`pool-bytes\` ${formatMib(poolBytes)}, ${requests} cold SETs before each restart.`,
    ],
    ['Signal', 'Median ms', 'Max ms', 'Binlog size'],
  );
  for (const name of ['SIGTERM', 'SIGKILL'] as const) {
    const times: number[] = [];
    for (let round = 0; round < RESTARTS; round++) {
      const shape = { clients: CLIENTS, pipeline: 16, requests, keys, valueBytes: VALUE_BYTES };
      await measureLoad({ name: 'writes before', command: 'set', ...shape }, cluster.talus.port);
      times.push(await restart(cluster, 3, name));
    }
    const binlogBytes = await cluster.talus.metric(3, 'talus_binlog_bytes');
    bench.report.below(
      `restart after ${name}, slowest of ${RESTARTS}`,
      Math.max(...times),
      READY_MS_MAX,
      'ms',
    );
    addRow([name, quantile(times, 0.5).toFixed(0), quantile(times, 1).toFixed(0), formatMib(binlogBytes)]);
  }
}

async function restart(cluster: ProbedCluster, node: number, name: 'SIGTERM' | 'SIGKILL'): Promise<number> {
  const pid = cluster.pid(node);
  signal(pid, name);
  if (!(await waitUntil(() => !isAlive(pid), RESTART_TIMEOUT_MS)))
    throw new Error(`node-${node} did not stop`);
  const startMs = performance.now();
  cluster.talus.startAgain(`node-${node}`);
  const isRestarted = await waitUntil(() => cluster.talus.isReady(node), RESTART_TIMEOUT_MS, 10);
  if (!isRestarted) throw new Error(`node-${node} was not ready within ${RESTART_TIMEOUT_MS} ms`);
  const tookMs = performance.now() - startMs;
  await cluster.refreshLeaders();
  return tookMs;
}
