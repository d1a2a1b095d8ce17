/**
 * `npm run bench -- targets [--only 1,2]`: checks throughput against the project's numbered thresholds.
 *
 * Unless a target says otherwise, 50 connections send SETs with 64-byte values to the leader of a new cluster
 * with default settings. A target whose baseline is not installed is skipped.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { SECOND_RELEASE } from '../../testkit/released-build.js';
import { parseArgs } from '../arguments.js';
import type { LagWindow } from '../profile/agent.js';
import { agentEnvironment, readWindow, toggleWindow } from '../profile/control.js';
import { Report, type Verdict } from '../report.js';
import { saveRawResults } from '../results.js';
import { ServerPool } from '../servers/server-pool.js';
import { SlowTalus } from '../servers/slow-talus.js';
import type { System, Via } from '../servers/system.js';
import { type TalusOptions, TalusServers } from '../servers/talus.js';
import {
  type Comparison,
  compare,
  cpuUsPerCommand,
  fill,
  type LoadSpec,
  ratio,
  STANDARD_LOAD,
  warmUp,
} from './comparison.js';
import { formatComparison, formatLoad } from './format.js';

const DEFAULTS: TalusOptions = { slots: 1, nodes: 3, leaders: 'one' };
const MANY = { connections: 200 };

/** The throughput of `subject` must be at least `min` times that of `baseline`. */
type Threshold = readonly [subject: string, baseline: string, min: number];

interface Target {
  readonly number: number;
  /** Systems from the server pool, by name. */
  readonly systems?: readonly string[];
  /** Talus clusters with special settings, by name. */
  readonly clusters?: Readonly<Record<string, () => TalusServers>>;
  /** Compares different ways to use the first system, instead of different systems. */
  readonly variants?: (talus: System) => readonly System[];
  readonly loads: readonly (readonly [Partial<LoadSpec>, ...Threshold[]])[];
  /** The limit for the first system's CPU time per command in the first load, as a percentage of the second's. */
  readonly cpuPercentMax?: number;
}

const talus = (options: Partial<TalusOptions>) => () => new TalusServers({ ...DEFAULTS, ...options });
const slow = (linkMs: readonly number[], syncMs: number) => () => new SlowTalus(DEFAULTS, { linkMs, syncMs });
const via =
  (...routes: readonly Via[]) =>
  (system: System) =>
    routes.map((route) => ({ ...system, name: `via ${route}`, targets: () => system.targets(route) }));
const COMMANDS = { incr: 0.7, hset: 0.7, sadd: 0.7, zadd: 0.7, lpush: 0.7, eval: 0.8 };

const TARGETS: readonly Target[] = [
  {
    number: 1,
    systems: ['talus', 'redis-wait'],
    loads: [
      [{ connections: 1 }, ['talus', 'redis-wait', 0.65]],
      [{}, ['talus', 'redis-wait', 0.9]],
      [MANY, ['talus', 'redis-wait', 0.85]],
    ],
  },
  { number: 2, systems: ['talus', 'etcd'], loads: [[MANY, ['talus', 'etcd', 4]]] },
  {
    number: 3,
    systems: ['talus', 'redis-async'],
    loads: [[{ pipeline: 16 }, ['talus', 'redis-async', 0.5]]],
  },
  {
    number: 4,
    systems: ['talus', 'redis-async', 'protocol-only'],
    loads: [
      [{ mix: 'get' }, ['talus', 'redis-async', 0.95]],
      [{ mix: 'get', pipeline: 16 }, ['talus', 'protocol-only', 0.6]],
    ],
  },
  {
    number: 5,
    systems: ['talus-async', 'redis-everysec'],
    loads: [[{}, ['talus-async', 'redis-everysec', 0.45]]],
  },
  {
    number: 6,
    clusters: { talus: talus({ slots: 16, leaders: 'spread' }) },
    variants: via('cluster', 'one'),
    loads: [[MANY, ['via cluster', 'via one', 1.2]]],
  },
  {
    number: 6,
    systems: ['talus'],
    variants: via('other', 'one'),
    loads: [[MANY, ['via other', 'via one', 0.5]]],
  },
  {
    number: 7,
    clusters: { '16 slots': talus({ slots: 16 }), '1024 slots': talus({ slots: 1024 }) },
    loads: [[{}, ['1024 slots', '16 slots', 0.6]]],
  },
  {
    number: 8,
    clusters: { loopback: talus({}), 'slow links and disks': slow([1, 1, 1], 2) },
    loads: [[MANY, ['slow links and disks', 'loopback', 0.5]]],
  },
  {
    number: 8,
    // Both clusters use proxies, because a proxy has a cost even without a delay.
    clusters: { 'no delay': slow([0, 0, 0], 0), 'slow follower': slow([0, 0, 200], 0) },
    loads: [[MANY, ['slow follower', 'no delay', 0.9]]],
  },
  {
    number: 9,
    systems: ['talus'],
    variants: (system) => ['set', ...Object.keys(COMMANDS)].map((mix) => ({ ...system, name: mix, mix })),
    loads: [[{}, ...Object.entries(COMMANDS).map(([mix, min]): Threshold => [mix, 'set', min])]],
  },
  {
    number: 10,
    systems: ['talus', SECOND_RELEASE],
    loads: ['set', 'get'].map((mix) => [{ mix }, ['talus', SECOND_RELEASE, 1.4]]),
    cpuPercentMax: 67,
  },
  { number: 11, systems: ['talus', 'kvrocks'], loads: [[{}], [MANY]] },
  {
    number: 12,
    systems: ['talus', '0.2.0'],
    loads: [1, 16].flatMap((pipeline) =>
      ['set', 'get'].map((mix) => [{ mix, pipeline }, ['talus', '0.2.0', 0.95]] as const),
    ),
  },
];
/** This target also checks latency at half of the peak throughput. */
const LATENCY_TARGET = 7;

interface Run {
  readonly report: Report;
  readonly options: Readonly<Record<'seconds' | 'rounds' | 'minutes', number>>;
  readonly comparisons: Comparison[];
}

export async function runTargets(args: readonly string[]): Promise<Verdict> {
  const { values } = parseArgs({
    args: [...args],
    options: {
      only: { type: 'string', default: '1,2,3,4,5,6,7,8,9,10,11' },
      seconds: { type: 'string', default: '10' },
      rounds: { type: 'string', default: '3' },
      minutes: { type: 'string', default: '10' },
    },
  });
  const options = {
    seconds: Number(values.seconds),
    rounds: Number(values.rounds),
    minutes: Number(values.minutes),
  };
  const run: Run = { report: new Report('targets'), options, comparisons: [] };
  for (const number of values.only.split(',').map(Number)) {
    const targets = TARGETS.filter((target) => target.number === number);
    if (targets.length === 0) throw new Error(`--only: ${number} is not valid, expected 1 to 11`);
    if (number === LATENCY_TARGET) await checkLatency(run);
    for (const target of targets) await checkTarget(run, target);
  }
  const { report, comparisons } = run;
  report.line(`saved ${await saveRawResults('targets', { options, comparisons, checks: report.checks })}`);
  return report.finish();
}

async function checkTarget(run: Run, target: Target): Promise<void> {
  const { number, cpuPercentMax } = target;
  const pool = new ServerPool(DEFAULTS);
  const clusters = Object.entries(target.clusters ?? {}).map(([name, create]) => [name, create()] as const);
  try {
    const started = [...(await pool.systems(target.systems ?? []))];
    if (pool.skipped.length > 0) return run.report.skipped(`${number}. ${pool.skipped.join('; ')}`);
    for (const [name, servers] of clusters) started.push({ ...(await servers.system('talus'))!, name });
    const systems = target.variants?.(started[0]!) ?? started;
    for (const [at, [overrides, ...thresholds]] of target.loads.entries()) {
      const load = { ...STANDARD_LOAD, seconds: run.options.seconds, ...overrides };
      if (load.mix === 'get') for (const system of systems) await fill(system, load.keys, load.valueBytes);
      if (at === 0) await warmUp(load, systems);
      const result = await record(run, load, systems, run.options.rounds);
      for (const [subject, baseline, min] of thresholds) {
        const title = `${number}. ${formatLoad(load)}: ${subject} relative to ${baseline}`;
        run.report.ratioAtLeast(title, ratio(result, subject, baseline), min);
      }
      if (at > 0 || cpuPercentMax === undefined) continue;
      const [talusUs, baselineUs] = result.systems.map(cpuUsPerCommand) as [number, number];
      run.report.below(
        `${number}. relative CPU time per SET`,
        (100 * talusUs) / baselineUs,
        cpuPercentMax,
        '%',
      );
    }
  } finally {
    for (const [, servers] of clusters) await servers.stop();
    await pool.stop();
  }
}

async function checkLatency(run: Run): Promise<void> {
  const { report, options } = run;
  const directory = mkdtempSync(join(tmpdir(), 'talus-lag-'));
  const servers = new TalusServers({ ...DEFAULTS, environment: agentEnvironment(directory, 'lag') });
  try {
    const systems = [(await servers.system('talus'))!];
    const load = { ...STANDARD_LOAD, seconds: options.seconds, generator: 'own' } as const;
    await warmUp(load, systems);
    const rate = Math.floor((await record(run, load, systems, options.rounds)).systems[0]!.perSecond / 2);
    toggleWindow(servers.cluster);
    const paced = await record(run, { ...load, rate, seconds: options.minutes * 60 }, systems, 1);
    toggleWindow(servers.cluster);
    report.below(
      `7. p99 at half of the peak throughput (${rate}/s), open loop`,
      paced.systems[0]!.p99Ms,
      5,
      'ms',
    );
    for (let node = 1; node <= servers.cluster.nodes; node++) {
      const { lagMs } = await readWindow<LagWindow>(directory, node, 'lag');
      report.below(`7. event loop delay of node-${node}, p99.9`, lagMs.p999, 50, 'ms');
    }
  } finally {
    await servers.stop();
    rmSync(directory, { recursive: true, force: true });
  }
}

async function record(
  run: Run,
  load: LoadSpec,
  systems: readonly System[],
  rounds: number,
): Promise<Comparison> {
  const comparison = await compare(load, systems, rounds);
  run.comparisons.push(comparison);
  for (const line of formatComparison(comparison)) run.report.line(line);
  return comparison;
}
