/**
 * The `one-server` suite: a table of many slots compared with a table of one, and one slot compared with
 * Redis and the previous release. All servers keep running, and take turns in each round.
 */
import { OptionValues } from '../arguments.js';
import { MULTI_KEY_COUNT } from '../load/commands.js';
import { quantile, type Report } from '../report.js';
import type { Row } from '../results.js';
import { ServerPool } from '../servers/server-pool.js';
import type { System } from '../servers/system.js';
import type { TalusOptions } from '../servers/talus.js';
import {
  type Comparison,
  compare,
  cpuUsPerCommand,
  fill,
  isLowerBound,
  type LoadSpec,
  STANDARD_LOAD,
} from '../throughput/comparison.js';
import { JOB_CONCURRENCY, type JobResults, runJobs } from './bullmq.js';
import { type Case, type Context, type Suite, times } from './suite.js';

const DEFAULTS = {
  systems: 'home,spread,redis',
  slots: 16,
  seconds: 3,
  'warm-seconds': 3,
  rounds: 3,
  jobs: 3000,
};
type Options = typeof DEFAULTS;

const SYSTEMS = ['one', 'home', 'spread', 'redis', 'previous', 'previous-split'] as const;
type SystemName = (typeof SYSTEMS)[number];

export interface Workload extends Case {
  /** Undefined for BullMQ. */
  readonly load?: Partial<LoadSpec>;
  /** The system that the others are compared with. The default is `one`. */
  readonly base?: SystemName;
  /** The other systems that it runs on, each with the lowest acceptable ratio. */
  readonly ratiosMin: Partial<Record<SystemName, number>>;
}

/** The medians of one system over the rounds. */
interface Result {
  readonly name: string;
  readonly perSecond: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
  readonly cpuUs: number;
  readonly isLowerBound: boolean;
}

const NODES = 3;
/** The first warm-up and that of BullMQ are this many times as long, because they run much code for the first time. */
const FIRST_WARM_UP_FACTOR = 5;
const ratiosMin = { home: 0.7, spread: 0.35, previous: 0.95 };
const WORKLOADS: readonly Workload[] = [
  { selector: 'set', name: 'SET', load: {}, ratiosMin },
  { selector: 'set-pipeline', name: 'SET in pipelines of 16', load: { pipeline: 16 }, ratiosMin },
  { selector: 'get-pipeline', name: 'GET in pipelines of 16', load: { mix: 'get', pipeline: 16 }, ratiosMin },
  { selector: 'mset', name: `MSET of ${MULTI_KEY_COUNT} keys`, load: { mix: 'mset' }, ratiosMin },
  { selector: 'mget', name: `MGET of ${MULTI_KEY_COUNT} keys`, load: { mix: 'mget' }, ratiosMin },
  { selector: 'multi', name: 'MULTI of 3 keys', load: { mix: 'multi' }, ratiosMin },
  { selector: 'script', name: 'Script of 2 keys', load: { mix: 'transfer' }, ratiosMin },
  { selector: 'bullmq', name: 'BullMQ', ratiosMin: { ...ratiosMin, redis: 0.35 } },
  {
    selector: 'quorum',
    name: 'Quorum SET on the leader',
    load: { via: 'leader' },
    ratiosMin: { redis: 0.8, previous: ratiosMin.previous },
  },
  {
    selector: 'load',
    name: 'Bulk load in pipelines of 1,000',
    load: { keys: 5_000_000, connections: 4, pipeline: 1000, via: 'one' },
    base: 'home',
    ratiosMin: { 'previous-split': 0.8 },
  },
];

export const oneServer: Suite<Workload, Options> = {
  defaults: DEFAULTS,
  columns: ['Workload, system', 'Operations/s', 'Ratio', 'p50 ms', 'p99 ms', 'Server CPU µs per operation'],
  notes: ({ rounds, seconds, jobs }) => [
    `Three nodes with default settings, ${STANDARD_LOAD.connections} connections spread over all nodes, ${STANDARD_LOAD.keys} random keys, median of ${rounds} rounds of ${seconds} s.`,
    `BullMQ runs ${jobs} jobs with its default prefix and a concurrency of ${JOB_CONCURRENCY}.`,
    'Redis has two replicas and `appendfsync always`. Each of its SETs is followed by `WAIT 1`.',
  ],
  cases: () => WORKLOADS,
  async *measure(workloads, context) {
    const { options, report } = context;
    const chosen = new OptionValues({ systems: options.systems }).list('systems', SYSTEMS);
    const othersOf = (workload: Workload): SystemName[] =>
      chosen.filter((name) => name in workload.ratiosMin);
    const namesOf = (workload: Workload): SystemName[] => [workload.base ?? 'one', ...othersOf(workload)];
    const selected = workloads.filter(
      (workload) => workload.base === undefined || othersOf(workload).length > 0,
    );
    const { systems, checkLayouts } = await startSystems([...new Set(selected.flatMap(namesOf))], context);
    if (workloads.some(({ load }) => load?.mix?.endsWith('get'))) await fillKeys(systems, report);
    await warmUp(WORKLOADS[0]!, systems, FIRST_WARM_UP_FACTOR * options['warm-seconds'], report);
    for (const workload of selected) {
      const compared = namesOf(workload).flatMap((wanted) => systems.filter(({ name }) => name === wanted));
      const tables = await (workload.load ? measureLoad : measureJobs)(workload, compared, context);
      for (const [title, results] of Object.entries(tables))
        for (const result of results) yield judge(title, workload, result, results[0]!, context);
    }
    await checkLayouts();
  },
};

async function startSystems(names: readonly SystemName[], { options, report, manage }: Context<Options>) {
  const createPool = (slots: number, leaders: TalusOptions['leaders']): ServerPool => {
    // The notice only delays the shutdown.
    const environment = { TALUS_DRAIN_NOTICE_MS: '0', TALUS_SPREAD_LEADERS: `${leaders === 'spread'}` };
    return manage(new ServerPool({ nodes: NODES, slots, leaders, useDefaultSettings: true, environment }));
  };
  const oneSlot = createPool(1, 'home');
  const sources: Record<SystemName, readonly [ServerPool, system: string]> = {
    one: [oneSlot, 'talus'],
    home: [createPool(options.slots, 'home'), 'talus'],
    spread: [createPool(options.slots, 'spread'), 'talus'],
    redis: [oneSlot, 'redis-wait'],
    previous: [oneSlot, '0.3.0'],
    'previous-split': [createPool(options.slots, 'spread'), '0.3.0'],
  };
  const systems: System[] = [];
  const layouts = new Map<SystemName, string>();
  const slotsLed = async (name: SystemName): Promise<string> =>
    (await sources[name][0].talus.cluster.metrics('talus_slots_led')).sort((a, b) => b - a).join(', ');
  for (const name of names) {
    const [pool, source] = sources[name];
    for (const system of await pool.systems([source])) systems.push({ ...system, name });
    if (source === 'talus') layouts.set(name, await slotsLed(name));
  }
  for (const reason of oneSlot.skipped) report.skipped(reason);
  // With default settings, PM may split a busy slot or spread a busy table.
  const checkLayouts = async (): Promise<void> => {
    for (const [name, before] of layouts)
      report.check(`${name}: the nodes still lead ${before} slots`, (await slotsLed(name)) === before);
  };
  return { systems, checkLayouts };
}

async function fillKeys(systems: readonly System[], report: Report): Promise<void> {
  const errors: string[] = [];
  for (const system of systems) {
    const { firstError } = await fill(system, STANDARD_LOAD.keys, STANDARD_LOAD.valueBytes);
    if (firstError !== undefined) errors.push(`${system.name}: ${firstError}`);
  }
  checkErrors(report, 'Writing all keys', errors);
}

function loadOf(workload: Workload, seconds: number): LoadSpec {
  return { ...STANDARD_LOAD, via: 'all', generator: 'own', seconds, ...workload.load };
}

function errorsOf({ systems }: Comparison): string[] {
  return systems.flatMap(({ name, rounds }) =>
    rounds.flatMap(({ errors, firstError }) => (errors > 0 ? [`${name}: ${firstError}`] : [])),
  );
}

async function warmUp(workload: Workload, systems: readonly System[], seconds: number, report: Report) {
  const errors = seconds > 0 ? errorsOf(await compare(loadOf(workload, seconds), systems, 1)) : [];
  if (errors.length > 0) checkErrors(report, `${workload.name}, warm-up`, errors);
}

async function measureLoad(workload: Workload, systems: readonly System[], context: Context<Options>) {
  const { seconds, rounds, 'warm-seconds': warmSeconds } = context.options;
  await warmUp(workload, systems, warmSeconds, context.report);
  const measured = await compare(loadOf(workload, seconds), systems, rounds);
  checkErrors(context.report, workload.name, errorsOf(measured));
  const results = measured.systems.map((stats): Result => {
    reportRounds(context.report, `${workload.name}, ${stats.name}`, stats.rounds);
    return { ...stats, cpuUs: cpuUsPerCommand(stats), isLowerBound: isLowerBound(stats) };
  });
  return { [workload.name]: results };
}

async function measureJobs(workload: Workload, systems: readonly System[], context: Context<Options>) {
  const { rounds, jobs, 'warm-seconds': warmSeconds } = context.options;
  const turns = new Map(systems.map(({ name }) => [name, [] as JobResults[]]));
  const errors: string[] = [];
  const takeTurn = async (system: System): Promise<JobResults> => {
    const targets = await system.targets('all');
    const ports = times(NODES, (at) => targets[at % targets.length]!.port);
    const turn = await runJobs(ports, jobs, 'bull', system.pids());
    if (turn.errors.length > 0) errors.push(`${system.name}: ${turn.errors[0]}`);
    return turn;
  };
  for (const system of systems) {
    const endMs = performance.now() + 1000 * FIRST_WARM_UP_FACTOR * warmSeconds;
    while (performance.now() < endMs) await takeTurn(system);
  }
  for (let round = 0; round < rounds; round++)
    for (const system of systems) turns.get(system.name)!.push(await takeTurn(system));
  checkErrors(context.report, workload.name, errors);
  const resultsOf = (phase: 'added' | 'processed') =>
    [...turns].map(([name, all]): Result => {
      const phases = all.map((turn) => turn[phase]);
      reportRounds(context.report, `BullMQ jobs ${phase}, ${name}`, phases);
      const median = (field: keyof JobResults[typeof phase]): number =>
        quantile(
          phases.map((one) => one[field]),
          0.5,
        );
      const latencies = { p50Ms: median('p50Ms'), p99Ms: median('p99Ms') };
      return {
        name,
        perSecond: median('perSecond'),
        ...latencies,
        cpuUs: median('cpuUs'),
        isLowerBound: false,
      };
    });
  return { 'BullMQ jobs added': resultsOf('added'), 'BullMQ jobs processed': resultsOf('processed') };
}

function checkErrors(report: Report, what: string, errors: readonly string[]): void {
  report.check(`${what}: ${errors[0] ?? 'no errors'}`, errors.length === 0);
}

function reportRounds(report: Report, what: string, rounds: readonly { readonly perSecond: number }[]): void {
  report.detail(`${what}, by round: ${rounds.map(({ perSecond }) => perSecond.toFixed(0)).join(' ')}`);
}

/** Checks a result's ratio and returns its row. Many slots are divided by one, and one by Redis or a release. */
function judge(
  title: string,
  workload: Workload,
  result: Result,
  base: Result,
  context: Context<Options>,
): Row {
  const labels: Readonly<Record<string, string>> = {
    one: '1 slot',
    home: `${context.options.slots} slots`,
    spread: `${context.options.slots} slots with leaders apart`,
    redis: 'Redis',
    previous: 'the previous release',
    'previous-split': `the previous release with ${context.options.slots} slots`,
  } satisfies Record<SystemName, string>;
  const { name, perSecond, p50Ms, p99Ms, cpuUs } = result;
  const [of, to] = name === 'home' || name === 'spread' ? [result, base] : [base, result];
  const ratio = { value: of.perSecond / to.perSecond, isUpperBound: to.isLowerBound };
  const min = workload.ratiosMin[name as SystemName];
  if (min !== undefined)
    context.report.ratioAtLeast(`${title}, ${labels[of.name]} to ${labels[to.name]}`, ratio, min);
  const shown = of === to ? '' : `${of === result ? '' : `${labels[of.name]}: `}${ratio.value.toFixed(2)}x`;
  return [
    `${title}, ${labels[name]}`,
    perSecond.toFixed(0),
    shown,
    p50Ms.toFixed(1),
    p99Ms.toFixed(1),
    cpuUs.toFixed(1),
  ];
}
