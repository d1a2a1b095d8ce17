/**
 * `npm run bench -- capacity`: compares one Talus node with Kvrocks on ten times more data than fits in
 * their caches. Only one system runs at a time, and every round starts with empty directories.
 */
import { existsSync } from 'node:fs';
import { resolve } from 'node:path';
import { findProgram } from '../../testkit/child.js';
import { invalidOption, OptionValues, parseArgs } from '../arguments.js';
import { formatMb } from '../probes/disk-usage.js';
import { formatMib } from '../probes/memory-monitor.js';
import { quantile, Report, type Verdict } from '../report.js';
import { saveRawResults, startTable } from '../results.js';
import {
  type Contender,
  EVENTS,
  type Phase,
  type PhaseResult,
  type RoundPlan,
  type RoundResult,
  runRound,
  WORKLOADS,
  type Workload,
} from './capacity-round.js';
import { BULK_CONNECTIONS, BULK_KEYS, Clients, Failures, RANDOM_CONNECTIONS } from './clients.js';
import { Dataset, KILOBYTE_STRINGS, type Shape } from './dataset.js';
import { exitOnSignals, type Server, startKvrocks, TalusServer } from './servers.js';

const SHAPES = ['1kb', '100b', 'hash'] as const;
type ShapeName = (typeof SHAPES)[number];
const SYSTEMS = ['talus', 'other', 'kvrocks'] as const;
type SystemName = (typeof SYSTEMS)[number];
const TITLES: Readonly<Record<SystemName, string>> = {
  talus: 'Talus',
  other: 'Other build',
  kvrocks: 'Kvrocks',
};

const SHAPE_TITLES: Readonly<Record<ShapeName, string>> = {
  '1kb': '1 KB values',
  '100b': '100-byte values',
  hash: 'hashes',
};
const HEADLINE_PHASES = { load: 'Bulk load', read: 'Random reads', write: 'Random writes' } as const;

const HASH_FIELDS = 10;
const DATA_TO_POOL_RATIO = 10;
/** The minimum throughput relative to Kvrocks. */
const STRING_RATIOS_MIN = { load: 1, read: 0.65, 'uncached-read': 0.65, write: 3, mix: 1.8 };
const RATIOS_MIN: Readonly<Record<ShapeName, { readonly [name in Phase]?: number }>> = {
  '1kb': STRING_RATIOS_MIN,
  '100b': STRING_RATIOS_MIN,
  hash: { load: 1, read: 0.65, write: 1 },
};
const LONGEST_READ_MS_MAX = 250;
const BEYOND_POOL_MB_MAX = 200;

const OPTIONS = {
  systems: { type: 'string', default: 'talus,kvrocks' },
  'other-build': { type: 'string' },
  shapes: { type: 'string', default: SHAPES.join() },
  workloads: { type: 'string', default: 'read,write,mix,zipf-read,zipf-write,zipf-mix' },
  rounds: { type: 'string', default: '3' },
  'pool-bytes': { type: 'string', default: '256MiB' },
  'page-cache-bytes': { type: 'string' },
  after: { type: 'string', default: '' },
  keys: { type: 'string' },
  'field-bytes': { type: 'string', default: '100' },
  seconds: { type: 'string', default: '15' },
  'warm-seconds': { type: 'string', default: '2' },
  'settle-seconds': { type: 'string', default: '30' },
} as const;

/** The rounds of all systems on one shape. */
interface Comparison {
  readonly shape: ShapeName;
  readonly dataset: Dataset;
  readonly plan: RoundPlan;
  readonly poolBytes: number;
  readonly results: ReadonlyMap<SystemName, RoundResult[]>;
}

export async function runCapacity(args: readonly string[]): Promise<Verdict> {
  const { values } = parseArgs({ args: [...args], options: OPTIONS });
  const options = new OptionValues(values);
  const [poolBytes, rounds] = [options.bytes('pool-bytes'), options.count('rounds')];
  const shapes: Record<ShapeName, Shape> = {
    '1kb': KILOBYTE_STRINGS,
    '100b': { valueBytes: 100 },
    hash: { valueBytes: options.bytes('field-bytes'), fields: HASH_FIELDS },
  };
  const phases = {
    workloads: options.list('workloads', Object.keys(WORKLOADS) as Workload[]),
    events: options.list('after', EVENTS),
    pageCacheBytes: options.optionalBytes('page-cache-bytes'),
    seconds: options.number('seconds', 0.1),
    warmSeconds: options.number('warm-seconds'),
    settleSeconds: options.number('settle-seconds'),
  };
  const selected = options.list('systems', ['talus', 'kvrocks']);
  const otherProgram = values['other-build'] === undefined ? undefined : findBuild(values['other-build']);
  const report = new Report('capacity');
  const starters = new Map<SystemName, () => Promise<Server>>();
  if (selected.includes('talus')) starters.set('talus', () => TalusServer.startSingle({ poolBytes }));
  if (otherProgram !== undefined)
    starters.set('other', () => TalusServer.startSingle({ poolBytes, program: otherProgram }));
  if (selected.includes('kvrocks')) {
    if (findProgram('kvrocks') === undefined) report.skipped('kvrocks is not on the PATH');
    else starters.set('kvrocks', () => startKvrocks(poolBytes));
  }
  exitOnSignals();
  for (const shape of options.list('shapes', SHAPES)) {
    const dataset = new Dataset(shapes[shape]);
    const keys =
      values.keys === undefined ? dataset.countKeys(DATA_TO_POOL_RATIO * poolBytes) : options.count('keys');
    const results = new Map([...starters.keys()].map((system) => [system, []]));
    const comparison: Comparison = {
      shape,
      dataset,
      plan: { keys, poolBytes, ...phases },
      poolBytes,
      results,
    };
    await runRounds(report, comparison, starters, rounds);
    if (results.size > 0) await writeResults(report, comparison, rounds);
    if (results.has('talus') && results.has('kvrocks')) addHeadlines(report, comparison);
    checkThresholds(report, comparison);
  }
  return report.finish();
}

function findBuild(checkout: string): string {
  if (!existsSync(resolve(checkout, 'dist', 'src', 'cli', 'main.js')))
    throw invalidOption('other-build', checkout, 'a Talus checkout in which `npm run build` has been run');
  return resolve(checkout, 'bin', 'talus.js');
}

async function runRounds(
  report: Report,
  { shape, dataset, plan, results }: Comparison,
  starters: ReadonlyMap<SystemName, () => Promise<Server>>,
  rounds: number,
): Promise<void> {
  const systems = [...starters].map(([name, start]) => ({ name, start, failures: new Failures() }));
  for (let round = 1; round <= rounds; round++) {
    report.line(`${shape}, ${plan.keys} keys, round ${round} of ${rounds}`);
    const order = round % 2 === 1 ? systems : systems.toReversed();
    const contenders: Contender[] = [];
    try {
      for (const { name, start, failures } of order) {
        const server = await start();
        contenders.push({
          title: TITLES[name],
          server,
          clients: new Clients([server.address], dataset, failures),
        });
      }
      for (const [at, result] of (await runRound(report, contenders, plan)).entries())
        results.get(order[at]!.name)!.push(result);
    } finally {
      for (const { server } of contenders) await server.stop();
    }
  }
  for (const { name, failures } of systems) failures.check(report, `${shape}, ${TITLES[name]}`);
}

function median({ results }: Comparison, system: SystemName, read: (round: RoundResult) => number): number {
  return quantile(results.get(system)!.map(read), 0.5);
}

function throughputRatio(
  comparison: Comparison,
  phase: Phase,
  system: SystemName,
  baseline: SystemName,
): number {
  const perSecond = (round: RoundResult): number => round[phase]!.perSecond;
  return median(comparison, system, perSecond) / median(comparison, baseline, perSecond);
}

/** Returns the peak anonymous memory in any phase, less the size of the cache. */
function bytesBeyondPool(comparison: Comparison, system: SystemName): number {
  const peak = (round: RoundResult): number =>
    Math.max(...Object.values(round).map((phase) => phase.peakAnonymousBytes));
  return median(comparison, system, peak) - comparison.poolBytes;
}

async function writeResults(report: Report, comparison: Comparison, rounds: number): Promise<void> {
  const { shape, dataset, plan, poolBytes, results } = comparison;
  const systems = [...results.keys()];
  const pairs = systems.flatMap((system, at) =>
    systems.slice(at + 1).map((baseline) => [system, baseline] as const),
  );
  const titles = systems.map((system) => TITLES[system]);
  const data = `${plan.keys} keys, ${formatMb(plan.keys * dataset.recordBytes)} MB of data, a cache of ${formatMib(poolBytes)}, median of ${rounds} rounds.`;
  const name = ['capacity', shape, ...(plan.pageCacheBytes ? ['uncached'] : []), ...plan.events].join('-');
  const addPhase = startTable(report, {
    name,
    notes: [
      data,
      `The load uses ${BULK_CONNECTIONS} connections. It counts keys, and its p99 is that of a batch of ${BULK_KEYS} keys.`,
      `The other phases use ${RANDOM_CONNECTIONS} connections for ${plan.seconds} s each.`,
    ],
    columns: [
      ...['Phase', ...titles.map((title) => `${title} ops/s`)],
      ...pairs.map(([system, baseline]) => `${TITLES[system]} / ${TITLES[baseline]}`),
      ...[`CPU µs per op, ${titles.join(' / ')}`, `p99 ms, ${titles.join(' / ')}`],
    ],
  });
  for (const phase of ['load', ...plan.workloads] as const) {
    const cells = (metric: keyof PhaseResult, digits: number): string[] =>
      systems.map((system) => median(comparison, system, (round) => round[phase]![metric]).toFixed(digits));
    const ratios = pairs.map((pair) => throughputRatio(comparison, phase, ...pair).toFixed(2));
    addPhase([
      phase,
      ...cells('perSecond', 0),
      ...ratios,
      cells('serverCpuUs', 0).join(' / '),
      cells('p99Ms', 1).join(' / '),
    ]);
  }
  const addSystem = startTable(report, {
    name: `${name}-load`,
    notes: [data],
    columns: [
      ...['System', 'Longest read ms', 'Bytes written per byte', 'Disk MB'],
      ...['Memory beyond the cache during the load, MB', 'In any phase, MB'],
    ],
  });
  for (const system of systems) {
    const load = (metric: keyof RoundResult['load']): number =>
      median(comparison, system, (round) => round.load[metric]);
    addSystem([
      ...[TITLES[system], load('longestReadMs').toFixed(0), load('writeAmplification').toFixed(1)],
      ...[load('diskBytes'), load('peakAnonymousBytes') - poolBytes, bytesBeyondPool(comparison, system)].map(
        formatMb,
      ),
    ]);
  }
  const file = await saveRawResults(name, {
    plan,
    poolBytes,
    rounds: Object.fromEntries(results),
  });
  report.line(`\nraw results: ${file}\n`);
}

function addHeadlines(report: Report, comparison: Comparison): void {
  for (const [phase, title] of Object.entries(HEADLINE_PHASES) as [Phase, string][]) {
    if (phase !== 'load' && !comparison.plan.workloads.includes(phase)) continue;
    const rateOf = (system: SystemName): number =>
      median(comparison, system, (round) => round[phase]!.perSecond);
    const workload = `${title} of ${SHAPE_TITLES[comparison.shape]}`;
    report.headlines.push({
      workload,
      peer: TITLES.kvrocks,
      talusRate: rateOf('talus'),
      peerRate: rateOf('kvrocks'),
    });
  }
}

function checkThresholds(report: Report, comparison: Comparison): void {
  const { shape, dataset, plan, poolBytes, results } = comparison;
  if (plan.keys * dataset.recordBytes < DATA_TO_POOL_RATIO * poolBytes)
    report.skipped(
      `${shape}: the thresholds assume at least ${DATA_TO_POOL_RATIO} times more data than cache`,
    );
  for (const [phase, min] of Object.entries(RATIOS_MIN[shape]) as [Phase, number][]) {
    const subject = `${shape}, ${phase} relative to Kvrocks`;
    if (!results.has('talus') || !results.has('kvrocks')) report.skipped(`${subject}: needs both systems`);
    else if (phase !== 'load' && !plan.workloads.includes(phase)) report.skipped(`${subject}: not selected`);
    else {
      const value = throughputRatio(comparison, phase, 'talus', 'kvrocks');
      report.ratioAtLeast(subject, { value, isUpperBound: false }, min);
    }
  }
  if (!results.has('talus')) return;
  const longestReadMs = median(comparison, 'talus', (round) => round.load.longestReadMs);
  report.below(`${shape}, longest read during the load`, longestReadMs, LONGEST_READ_MS_MAX, 'ms');
  const beyondMb = bytesBeyondPool(comparison, 'talus') / 1e6;
  report.below(`${shape}, anonymous memory beyond the pool`, beyondMb, BEYOND_POOL_MB_MAX, 'MB');
}
