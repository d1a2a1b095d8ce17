/**
 * `npm run bench -- soak`: runs a mixed workload at full speed, and checks that memory, file handles and disk
 * usage do not grow.
 *
 *     --minutes 60   duration; from 60 minutes on, the plot is also saved in docs/img
 *     --pool-bytes   buffer pool size of each node
 *     --directory    keep the nodes' data in this new directory
 *
 * Samples are appended to `bench/out/soak.csv` every few seconds, and `bench/out/soak.svg` is redrawn every
 * minute, so an interrupted run keeps its results. SIGINT and SIGTERM stop the run cleanly.
 */
import { appendFileSync, existsSync, mkdirSync, readdirSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { packageRoot } from '../../src/rpc/grpc/package-root.js';
import { TalusCluster } from '../../testkit/talus-cluster.js';
import { parseArgs } from '../arguments.js';
import { PipelinedClient } from '../load/pipelined-client.js';
import { readMemoryUsage } from '../probes/memory-monitor.js';
import { Report, type Verdict } from '../report.js';
import { outDirectory, startTable } from '../results.js';
import { scrapeMetrics } from '../servers/cluster-queries.js';
import { GROWTH_MAX, relativeGrowth } from './growth.js';
import { type Chart, renderSvg } from './plot.js';
import { SoakLoad } from './workload.js';

const NODES = [1, 2, 3];
const SLOTS = 16;
const POOL_BYTES = 256 << 20;
/** Small enough that the binlog reaches its limit, and stops growing, within minutes. */
const BINLOG_BYTES_MAX = 256 << 20;
const SAMPLE_MS = 5000;
const SUMMARY_EVERY = 12;
const CLIENTS_PER_NODE = 4;
const DEPTH = 16;
const SEED = 4711;
const FULL_MINUTES = 60;

const METRICS = [
  { name: 'resident', unit: 'MiB', scale: 2 ** 20, mustBeFlat: true },
  { name: 'anonymous', unit: 'MiB', scale: 2 ** 20, mustBeFlat: true },
  { name: 'heap', unit: 'MiB', scale: 2 ** 20, mustBeFlat: true },
  { name: 'external', unit: 'MiB', scale: 2 ** 20, mustBeFlat: true },
  { name: 'handles', unit: 'open files', scale: 1, mustBeFlat: true },
  { name: 'binlog', unit: 'MiB', scale: 2 ** 20, mustBeFlat: true },
  { name: 'engine', unit: 'MiB', scale: 2 ** 20, mustBeFlat: true },
  { name: 'disk', unit: 'MiB', scale: 2 ** 20, mustBeFlat: true },
  { name: 'pool', unit: 'MiB', scale: 2 ** 20, mustBeFlat: false },
  { name: 'dirty', unit: 'MiB', scale: 2 ** 20, mustBeFlat: false },
  { name: 'keys', unit: 'keys', scale: 1, mustBeFlat: false },
] as const;
type Metric = (typeof METRICS)[number]['name'];

interface Row {
  readonly atSeconds: number;
  readonly perSecond: number;
  /** The metrics of each node, starting with node 1. */
  readonly nodes: readonly Readonly<Record<Metric, number>>[];
}

export async function runSoak(args: readonly string[]): Promise<Verdict> {
  const { values } = parseArgs({
    args: [...args],
    options: {
      minutes: { type: 'string', default: `${FULL_MINUTES}` },
      'pool-bytes': { type: 'string', default: `${POOL_BYTES}` },
      directory: { type: 'string' },
    },
  });
  const minutes = Number(values.minutes);
  const { directory } = values;
  if (directory !== undefined) mkdirSync(directory, { recursive: true });
  const cluster = await TalusCluster.start({
    args: ['--slots', `${SLOTS}`],
    environment: {
      TALUS_POOL_BYTES: values['pool-bytes'],
      TALUS_BINLOG_BYTES_MAX: `${BINLOG_BYTES_MAX}`,
      TALUS_LOG_TAIL_BYTES: `${BINLOG_BYTES_MAX / 2}`,
    },
    ...(directory !== undefined && { directory }),
  });
  const soak = new Soak(cluster, minutes, Number(values['pool-bytes']));
  for (const name of ['SIGINT', 'SIGTERM'] as const) process.once(name, () => soak.interrupt(name));
  try {
    return await soak.run();
  } finally {
    await cluster.stop();
  }
}

class Soak {
  private readonly report = new Report('soak');
  private readonly rows: Row[] = [];
  private readonly csv = join(outDirectory(), 'soak.csv');
  private interruptedBy: string | undefined;
  private wake: () => void = () => {};

  constructor(
    private readonly cluster: TalusCluster,
    private readonly minutes: number,
    private readonly poolBytes: number,
  ) {}

  interrupt(reason: string): void {
    this.interruptedBy = reason;
    this.wake();
  }

  async run(): Promise<Verdict> {
    const columns = NODES.flatMap((node) => METRICS.map(({ name }) => `node-${node} ${name}`));
    writeFileSync(this.csv, `${['seconds', 'requests/s', ...columns].join(',')}\n`);
    const ports = NODES.map((node) => this.cluster.respPort(node));
    const clients = await Promise.all(
      ports.flatMap((port) => Array.from({ length: CLIENTS_PER_NODE }, () => PipelinedClient.open(port))),
    );
    const load = new SoakLoad(clients, DEPTH, SEED);
    try {
      await this.watch(load);
    } finally {
      await load.stop();
    }
    return this.finish(load);
  }

  private async watch(load: SoakLoad): Promise<void> {
    const startMs = performance.now();
    const endMs = startMs + this.minutes * 60_000;
    let before = { atMs: startMs, done: 0 };
    for (let count = 1; performance.now() < endMs && this.interruptedBy === undefined; count++) {
      await this.wait(startMs + count * SAMPLE_MS - performance.now());
      const nowMs = performance.now();
      const perSecond = ((load.done - before.done) * 1000) / (nowMs - before.atMs);
      before = { atMs: nowMs, done: load.done };
      const nodes = await Promise.all(NODES.map((node) => this.sample(node)));
      this.note({ atSeconds: (nowMs - startMs) / 1000, perSecond, nodes });
      if (count % SUMMARY_EVERY === 0) this.summarize(load.errors);
    }
  }

  private wait(delayMs: number): Promise<void> {
    return new Promise((resolve) => {
      const timer = setTimeout(resolve, Math.max(0, delayMs));
      this.wake = () => {
        clearTimeout(timer);
        resolve();
      };
    });
  }

  private note(row: Row): void {
    this.rows.push(row);
    const stats = row.nodes.flatMap((node) => METRICS.map(({ name }) => Math.round(node[name])));
    appendFileSync(this.csv, `${[row.atSeconds.toFixed(1), row.perSecond.toFixed(0), ...stats].join(',')}\n`);
  }

  private async sample(node: number): Promise<Record<Metric, number>> {
    const pid = this.cluster.pidOf(`node-${node}`);
    const directory = join(this.cluster.dataDir, `node-${node}`);
    const metric = await scrapeMetrics(this.cluster, node);
    const { totalBytes, anonymousBytes } = readMemoryUsage(pid);
    const engine = directorySize(join(directory, 'engine')) + valueLogSize(directory);
    return {
      resident: totalBytes,
      anonymous: anonymousBytes,
      heap: metric('nodejs_heap_size_used_bytes'),
      external: metric('nodejs_external_memory_bytes'),
      handles: readdirSync(`/proc/${pid}/fd`).length,
      binlog: metric('talus_binlog_bytes'),
      engine,
      disk: engine + directorySize(join(directory, 'binlog')) + directorySize(directory),
      pool: metric('talus_pool_bytes'),
      dirty: metric('talus_dirty_bytes'),
      keys: metric('talus_keys'),
    };
  }

  /**
   * Prints a progress line. `errors` is cumulative, so the output shows in which minute an error occurred.
   */
  private summarize(errors: string): void {
    const last = this.rows.at(-1)!;
    const resident = last.nodes.map((node) => (node.resident / 2 ** 20).toFixed(0)).join(', ');
    const at = `${(last.atSeconds / 60).toFixed(0)} min`;
    this.report.line(
      `${at}: ${last.perSecond.toFixed(0)}/s, resident ${resident} MiB, ${last.nodes[0]!.keys} keys; errors: ${errors || 'none'}`,
    );
    this.draw();
  }

  private draw(): void {
    const minutes = ((this.rows.at(-1)?.atSeconds ?? 0) / 60).toFixed(0);
    const heading = `Soak: ${minutes} minutes, 3 nodes, pools of ${(this.poolBytes / 2 ** 20).toFixed(0)} MiB`;
    const svg = renderSvg(heading, [...METRICS.map((stat) => this.chart(stat)), this.rates()]);
    writeFileSync(join(outDirectory(), 'soak.svg'), svg);
    if (this.interruptedBy !== undefined || Number(minutes) < FULL_MINUTES - 1) return;
    const directory = join(packageRoot(), 'docs', 'img');
    mkdirSync(directory, { recursive: true });
    writeFileSync(join(directory, 'soak.svg'), svg);
  }

  private chart({ name, unit, scale }: (typeof METRICS)[number]): Chart {
    const series = NODES.map((node, at) => ({
      name: `node-${node}`,
      points: this.rows.map(({ atSeconds, nodes }) => [atSeconds / 60, nodes[at]![name] / scale] as const),
    }));
    return { title: name, unit, series };
  }

  private rates(): Chart {
    const points = this.rows.map(({ atSeconds, perSecond }) => [atSeconds / 60, perSecond] as const);
    return { title: 'requests', unit: 'per second, all clients', series: [{ name: 'all', points }] };
  }

  private finish(load: SoakLoad): Verdict {
    const { report } = this;
    this.draw();
    const minutes = (this.rows.at(-1)?.atSeconds ?? 0) / 60;
    report.line(`${load.done} requests in ${minutes.toFixed(1)} minutes; errors: ${load.errors || 'none'}`);
    if (this.interruptedBy !== undefined) report.line(`interrupted by ${this.interruptedBy}`);
    const addRow = startTable(report, {
      name: 'soak',
      notes: [
        `${minutes.toFixed(0)} minutes, three nodes, ${SLOTS} slots, \`pool-bytes\` ${this.poolBytes}, ${load.done} requests.`,
      ],
      columns: ['Metric', 'Unit', ...NODES.map((node) => `node-${node}: final (growth)`)],
    });
    for (const stat of METRICS) addRow(this.checkGrowth(stat));
    report.check(`${load.lost} connections lost`, load.lost === 0);
    report.check(`errors: ${load.errors || 'none'}`, load.errors === '');
    return report.finish();
  }

  private checkGrowth({ name, unit, scale, mustBeFlat }: (typeof METRICS)[number]): string[] {
    const cells = NODES.map((node, at) => {
      const samples = this.rows.map(({ atSeconds, nodes }) => ({ atSeconds, value: nodes[at]![name] }));
      const rise = relativeGrowth(samples);
      const percent = `${(rise * 100).toFixed(1)} %`;
      const what = `${name} of node-${node} grew by ${percent} in the second half`;
      if (mustBeFlat && Number.isNaN(rise))
        this.report.skipped(`${name} of node-${node}: the run is too short to measure growth`);
      else if (mustBeFlat) this.report.check(what, rise <= GROWTH_MAX);
      return `${((samples.at(-1)?.value ?? Number.NaN) / scale).toFixed(0)} (${percent})`;
    });
    return [name, unit, ...cells];
  }
}

/** Returns the total size of the files in a directory, excluding subdirectories. */
function directorySize(directory: string): number {
  let bytes = 0;
  for (const name of readdirSync(directory)) {
    try {
      const file = statSync(join(directory, name));
      if (file.isFile()) bytes += file.size;
    } catch {
      // The file was deleted after it was listed.
    }
  }
  return bytes;
}

/** Returns the size of a node's value log, or 0 if it has none. */
function valueLogSize(dataDir: string): number {
  const directory = join(dataDir, 'engine', 'values');
  return existsSync(directory) ? directorySize(directory) : 0;
}
