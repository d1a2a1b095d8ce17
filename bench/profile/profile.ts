/**
 * `npm run bench -- profile --load set50`: shows where each node spends its time under load.
 *
 * The first run measures CPU time without a profiler. The second records a CPU profile along with the nodes'
 * counters for syncs, batches and messages. The third records allocations. Profiling slows the nodes, so use
 * other benchmarks for throughput. The raw profiles are saved in `bench/out/`.
 */
import { existsSync, mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from '../arguments.js';
import { parseMix } from '../load/commands.js';
import type { LoadPlan, LoadResult } from '../load/plan.js';
import { runLoad } from '../load/run.js';
import { threadTimes } from '../probes/cpu.js';
import { Report, type Verdict } from '../report.js';
import { outDirectory } from '../results.js';
import { scrapeMetrics } from '../servers/cluster-queries.js';
import type { System, Via } from '../servers/system.js';
import { TalusServers } from '../servers/talus.js';
import { fill } from '../throughput/comparison.js';
import type { CpuWindow, HeapWindow } from './agent.js';
import { agentEnvironment, readWindow, toggleWindow } from './control.js';
import { type Cost, cpuCosts, heapCosts, largest } from './stages.js';

const KEYS = 100_000;
const WARM_UP_SECONDS = 5;
const SETTLE_MS = 500;
const FUNCTIONS = 25;
const COUNTERS = [
  'talus_requests_total',
  'talus_binlog_batches_total',
  'talus_binlog_records_total',
  'talus_binlog_entries_total',
  'talus_binlog_written_bytes_total',
  'talus_peer_messages_sent_total',
  'talus_peer_frames_sent_total',
  'talus_peer_sent_bytes_total',
] as const;

type Counts = Readonly<Record<(typeof COUNTERS)[number], number>>;

interface Sample {
  readonly atMs: number;
  readonly counts: Counts;
}

interface Options {
  readonly load: string;
  readonly seconds: number;
  readonly slots: number;
  readonly via: Via;
  readonly value: number;
}

export async function runProfile(args: readonly string[]): Promise<Verdict> {
  const options = parseOptions(args);
  const directory = join(outDirectory(), `profile-${options.load}`);
  // Files from an earlier run would be mistaken for new results.
  rmSync(directory, { recursive: true, force: true });
  mkdirSync(directory, { recursive: true });
  const environment = agentEnvironment(directory, 'cpu,heap');
  const leaders = options.via === 'one' ? 'one' : 'spread';
  const servers = new TalusServers({ slots: options.slots, leaders, environment });
  const report = new Report(`profile-${options.load}`);
  try {
    const system = (await servers.system('talus'))!;
    const plan = await createPlan(options, system);
    if (plan.mix !== 'set') await fill(system, KEYS, plan.valueBytes);
    await runLoad({ ...plan, seconds: WARM_UP_SECONDS });
    await reportCpuTime(report, servers, plan);
    await profileOnce(report, servers, plan, directory);
  } finally {
    await servers.stop();
  }
  report.line(`raw profiles in ${directory}`);
  return report.finish();
}

function parseOptions(args: readonly string[]): Options {
  const { values } = parseArgs({
    args: [...args],
    options: {
      load: { type: 'string', default: 'set50' },
      seconds: { type: 'string', default: '5' },
      slots: { type: 'string', default: '1' },
      via: { type: 'string', default: 'one' },
      value: { type: 'string', default: '64' },
    },
  });
  const numbers = {
    seconds: Number(values.seconds),
    slots: Number(values.slots),
    value: Number(values.value),
  };
  return { load: values.load, via: values.via as Via, ...numbers };
}

/** Parses a name such as `set50` or `set50x16`: a mix, a number of connections and a pipeline depth. */
async function createPlan({ load, seconds, via, value }: Options, system: System): Promise<LoadPlan> {
  const [, mix = '', connections, pipeline = '1'] = /^([a-z]+|\d+\/\d+)-?(\d+)(?:x(\d+))?$/.exec(load) ?? [];
  if (mix === '')
    throw new Error(`--load: ${JSON.stringify(load)} is not valid, expected set50, get200, set50x16`);
  parseMix(mix);
  return {
    ...{ protocol: 'resp', mix, wait: false, keys: KEYS, valueBytes: value, warmSeconds: 1, seconds },
    targets: await system.targets(via),
    connections: Number(connections),
    pipeline: Number(pipeline),
  };
}

async function reportCpuTime(report: Report, { cluster }: TalusServers, plan: LoadPlan): Promise<void> {
  if (!existsSync('/proc/self/stat')) return report.skipped('CPU time: this system has no /proc');
  const nodes = cluster.addresses.map((_, at) => at + 1);
  const sample = () =>
    Promise.all(
      nodes.map(async (node) => ({
        ...threadTimes(cluster.pidOf(`node-${node}`)),
        requests: await cluster.metric(node, 'talus_requests_total'),
        slotsLed: await cluster.metric(node, 'talus_slots_led'),
      })),
    );
  const before = await sample();
  await runLoad({ ...plan, warmSeconds: 0 });
  const after = await sample();
  const commands = after.reduce((sum, { requests }, at) => sum + requests - before[at]!.requests, 0);
  const micros = after.map((now, at) =>
    (['main', 'all'] as const).flatMap((threads) => {
      const systemMs = now[threads].systemMs - before[at]![threads].systemMs;
      const userMs = now[threads].userMs - before[at]![threads].userMs;
      return [userMs + systemMs, systemMs].map((ms) => (ms * 1000) / commands);
    }),
  );
  const row = (name: string, cells: readonly (number | string)[]): void =>
    report.line(
      name.padEnd(30) +
        cells.map((cell) => (typeof cell === 'number' ? cell.toFixed(1) : cell).padStart(14)).join(''),
    );
  row('CPU time, us per command', ['main thread', 'system part', 'all threads', 'system part']);
  for (const [at, cells] of micros.entries())
    row(`node-${at + 1}, ${after[at]!.slotsLed > 0 ? 'leader' : 'follower'}`, cells);
  row(
    'all nodes',
    micros.reduce((sums, cells) => sums.map((sum, column) => sum + cells[column]!)),
  );
}

async function profileOnce(
  report: Report,
  servers: TalusServers,
  plan: LoadPlan,
  directory: string,
): Promise<void> {
  const nodes = servers.cluster.addresses.map((_, at) => at + 1);
  const before = new Map<number, Sample>();
  const after = new Map<number, Sample>();
  const load = await runWindow(servers, plan, async (isStart) => {
    for (const node of nodes) (isStart ? before : after).set(node, await sampleCounters(servers, node));
  });
  report.line(
    `${plan.mix.toUpperCase()}, ${plan.connections} connections x ${plan.pipeline}: ${load.perSecond.toFixed(0)}/s`,
  );
  await runWindow(servers, plan, async () => {});
  for (const node of nodes) {
    const counts = rates(before.get(node)!, after.get(node)!);
    const cpu = await readWindow<CpuWindow>(directory, node, 'cpu');
    const heap = await readWindow<HeapWindow>(directory, node, 'heap');
    reportNode(report, node, cpu, heap, counts, load.perSecond);
    writeFileSync(join(directory, `node-${node}.cpuprofile`), JSON.stringify(cpu.profile));
    writeFileSync(join(directory, `node-${node}.heapprofile`), JSON.stringify(heap.profile));
  }
}

/** Runs the load, with a recording window from just after the warm-up until just before the end. */
async function runWindow(
  servers: TalusServers,
  plan: LoadPlan,
  mark: (isStart: boolean) => Promise<void>,
): Promise<LoadResult> {
  const running = runLoad(plan);
  running.catch(() => {});
  await sleep(plan.warmSeconds * 1000 + SETTLE_MS);
  toggleWindow(servers.cluster);
  await mark(true);
  await sleep(plan.seconds * 1000 - 2 * SETTLE_MS);
  await mark(false);
  toggleWindow(servers.cluster);
  return running;
}

async function sampleCounters(servers: TalusServers, node: number): Promise<Sample> {
  const read = await scrapeMetrics(servers.cluster, node);
  const counts = Object.fromEntries(COUNTERS.map((name) => [name, read(name)])) as Counts;
  return { atMs: performance.now(), counts };
}

/** Returns the rate per second of each counter. */
function rates(before: Sample, after: Sample): Counts {
  const seconds = (after.atMs - before.atMs) / 1000;
  const rate = (name: keyof Counts): number => (after.counts[name] - before.counts[name]) / seconds;
  return Object.fromEntries(COUNTERS.map((name) => [name, rate(name)])) as Counts;
}

function reportNode(
  report: Report,
  node: number,
  cpu: CpuWindow,
  heap: HeapWindow,
  counts: Counts,
  perSecond: number,
): void {
  const { elapsedMs, lagMs } = cpu;
  const share = (ms: number): string => `${((ms / elapsedMs) * 100).toFixed(0)} %`;
  const costs = cpuCosts(cpu.profile);
  const commands = (perSecond * elapsedMs) / 1000;
  report.line(
    `\nnode-${node}: user ${share(cpu.userMs)}, system ${share(cpu.systemMs)} of a core, over all threads`,
  );
  report.line(
    `  event loop delay: p50 ${lagMs.p50.toFixed(1)}, p99 ${lagMs.p99.toFixed(1)}, p99.9 ${lagMs.p999.toFixed(1)}, max ${lagMs.max.toFixed(1)} ms (sampled every 2 ms)`,
  );
  report.line(`  garbage collections: ${cpu.collections}, ${share(cpu.collectionMs)} of the time`);
  reportCounters(report, counts, perSecond);
  report.line('  the main thread, by stage:               share   us/command');
  const row = ({ name, amount }: Cost): string =>
    `    ${name.padEnd(36)} ${share(amount / 1000).padStart(6)} ${(amount / commands).toFixed(2).padStart(10)}`;
  for (const cost of largest(costs.stages)) report.line(row(cost));
  report.line('  by function, self time:');
  for (const cost of largest(costs.functions, FUNCTIONS)) report.line(row(cost));
  const allocated = heapCosts(heap.profile);
  const commandsThen = (perSecond * heap.elapsedMs) / 1000;
  report.line('  allocated, by stage:                     bytes/command');
  for (const { name, amount } of largest(allocated.stages))
    report.line(`    ${name.padEnd(36)} ${(amount / commandsThen).toFixed(0).padStart(8)}`);
  for (const { name, amount } of largest(allocated.functions, FUNCTIONS))
    report.detail(`    allocated in ${name.padEnd(40)} ${(amount / commandsThen).toFixed(0).padStart(8)}`);
}

function reportCounters(report: Report, counts: Counts, perSecond: number): void {
  const batches = counts.talus_binlog_batches_total;
  const entries = counts.talus_binlog_entries_total;
  const messages = counts.talus_peer_messages_sent_total;
  const of = (value: number, each: number): string => (value / each).toFixed(1);
  report.line(
    `  binlog: ${batches.toFixed(0)} syncs/s, ${of(entries, batches)} entries and ${of(counts.talus_binlog_written_bytes_total, batches)} bytes each, ${of(perSecond, entries)} commands per entry`,
  );
  report.line(
    `  to peers: ${messages.toFixed(0)} messages/s, ${of(counts.talus_peer_frames_sent_total, messages)} frames and ${of(counts.talus_peer_sent_bytes_total, messages)} bytes each`,
  );
}
