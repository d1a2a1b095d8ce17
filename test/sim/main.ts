/**
 * Entry point of the deterministic simulator.
 *
 * `npm run sim -- --seeds N [--from FIRST] [--workers W] [--twice-every T] [--short]` runs N seeds. Each seed
 * (or one in T) runs twice and must produce the same trace. These flags select a variant:
 * - `--range`: a range-partitioned table.
 * - `--carried`: the built-in PM.
 * - `--members`: many membership changes.
 * - `--routing`: many splits, merges and misrouted requests.
 * - `--strict`: mostly the `strict` workload, with more splits, merges and moves.
 * - `--mixed`: the previous feature level, which rises during the run if the seed is even.
 * - `--growth`: automatic splits and merges under changing load.
 * - `--failover`: leader failures that clients must not notice.
 * - `--everything`: all features at once, compared with a model.
 * - `--focus NAME`: a focused scenario (`focused/scenarios.ts`), or with `--everything`, a feature that all seeds use.
 *
 * `npm run sim -- --seed S [--faults 3,7] [--clients 1] [--commands 40] [--short] [--range]` replays one seed
 * with its log.
 *
 * `npm run sim -- --seed S --shrink [--shrink-seconds N]` searches for a smaller run that fails in the same
 * way.
 *
 * Each failure is printed with the command that replays it. The first failures of a batch are also shrunk.
 */
import { parseArgs } from 'node:util';
import { AUTO_SPLIT_MINIMUMS } from './auto-split-scenario.js';
import { createJobs, type Report, runBatch } from './batch.js';
import { SEEDS_FOR_FULL_COVERAGE, uncoveredPaths } from './coverage.js';
import { EVERYTHING_MINIMUMS } from './everything-scenario.js';
import { FAILOVER_MINIMUMS } from './failover-scenario.js';
import { FOCUSED_MINIMUMS } from './focused/scenarios.js';
import { runSeed } from './run-seed.js';
import { type CoverageMinimums, coverageMinimums } from './scenario.js';
import { type ShrinkOptions, shrink } from './shrink.js';
import { RunFailure, type RunOptions } from './simulate.js';
import { Totals } from './totals.js';

interface Options extends RunOptions {
  readonly first: number;
  readonly count: number;
  readonly workers: number | undefined;
  readonly twiceEvery: number;
  readonly shrink: boolean;
  readonly shrinkSeconds: number;
}

const OPTIONS = {
  seeds: { type: 'string' },
  from: { type: 'string' },
  seed: { type: 'string' },
  workers: { type: 'string' },
  'twice-every': { type: 'string' },
  faults: { type: 'string' },
  clients: { type: 'string' },
  commands: { type: 'string' },
  short: { type: 'boolean' },
  range: { type: 'boolean' },
  carried: { type: 'boolean' },
  members: { type: 'boolean' },
  routing: { type: 'boolean' },
  strict: { type: 'boolean' },
  mixed: { type: 'boolean' },
  growth: { type: 'boolean' },
  failover: { type: 'boolean' },
  everything: { type: 'boolean' },
  focus: { type: 'string' },
  shrink: { type: 'boolean' },
  'shrink-seconds': { type: 'string' },
} as const;

/** An empty list of faults or clients. */
const NONE = 'none';
/** Number of failures per batch that are shrunk. */
const SHRUNK_MAX = 3;
const SHRINK_SECONDS = 40;

function parseOptions(argv: readonly string[]): Options & { readonly single: boolean } {
  const { values } = parseArgs({ args: [...argv], options: OPTIONS });
  const single = values.seed !== undefined;
  return {
    single,
    first: number('from', values.seed ?? values.from ?? '1'),
    count: single ? 1 : number('seeds', values.seeds ?? '100'),
    workers: values.workers === undefined ? undefined : number('workers', values.workers),
    twiceEvery: number('twice-every', values['twice-every'] ?? '1'),
    form: values.short || values.growth ? 'short' : 'long',
    ...(values.range && { by: 'range' }),
    ...(values.carried && { isCarried: true }),
    ...(values.members && { changesMembers: true }),
    ...(values.routing && { misroutes: true }),
    ...(values.strict && { isStrict: true }),
    ...(values.mixed && { isMixed: true }),
    ...(values.growth && { isGrowing: true }),
    ...(values.failover && { failsOver: true }),
    ...(values.everything && { testsEverything: true }),
    ...(values.focus !== undefined && { focus: values.focus }),
    shrink: values.shrink === true,
    shrinkSeconds: number('shrink-seconds', values['shrink-seconds'] ?? String(SHRINK_SECONDS)),
    ...(values.faults !== undefined && { faults: numbers('faults', values.faults) }),
    ...(values.clients !== undefined && { clients: numbers('clients', values.clients) }),
    ...(values.commands !== undefined && { commands: number('commands', values.commands) }),
  };
}

function number(name: string, text: string): number {
  if (!/^\d{1,15}$/.test(text))
    throw new Error(`--${name}: ${JSON.stringify(text)} is not a non-negative integer`);
  return Number(text);
}

function numbers(name: string, list: string): number[] {
  return list === NONE ? [] : list.split(',').map((text) => number(name, text));
}

function listOf(numbers: readonly number[]): string {
  return numbers.length === 0 ? NONE : numbers.join(',');
}

/** Returns the command that replays a run. */
export function replayCommand(seed: number, options: RunOptions): string {
  const args = ['npm run sim --', `--seed ${seed}`];
  if (options.form === 'short' && !options.isGrowing) args.push('--short');
  if (options.by === 'range') args.push('--range');
  if (options.isCarried) args.push('--carried');
  if (options.changesMembers) args.push('--members');
  if (options.misroutes) args.push('--routing');
  if (options.isStrict) args.push('--strict');
  if (options.isMixed) args.push('--mixed');
  if (options.isGrowing) args.push('--growth');
  if (options.failsOver) args.push('--failover');
  if (options.testsEverything) args.push('--everything');
  if (options.focus !== undefined) args.push(`--focus ${options.focus}`);
  if (options.faults !== undefined) args.push(`--faults ${listOf(options.faults)}`);
  if (options.clients !== undefined) args.push(`--clients ${listOf(options.clients)}`);
  if (options.commands !== undefined) args.push(`--commands ${options.commands}`);
  return args.join(' ');
}

async function single(seed: number, options: RunOptions): Promise<number> {
  const logLine = (line: string): void => console.log(line);
  try {
    const first = await runSeed(seed, { ...options, logLine });
    const second = await runSeed(seed, options);
    if (first.traceHash !== second.traceHash)
      throw new Error(`two runs differ: ${first.traceHash}, ${second.traceHash}`);
    for (const line of first.faults) logLine(line);
    logLine(`seed ${seed}: ${first.events} events, ${first.virtualMs} ms, trace ${first.traceHash}, passed`);
    return 0;
  } catch (error) {
    logLine(`${(error as Error).stack}`);
    if (error instanceof RunFailure)
      logLine([...error.faults, (error.cause as Error).stack, error.report].join('\n'));
    logLine(formatFailure(seed, (error as Error).message, options));
    return 1;
  }
}

/** Prints the smallest failing run found. Returns exit code 1 if the seed fails. */
async function shrinkAndPrint(seed: number, options: ShrinkOptions, seconds: number): Promise<number> {
  const shrunk = await shrink(seed, options, seconds);
  if (shrunk === undefined) {
    console.log(`seed ${seed} does not fail`);
    return 0;
  }
  const { options: found, report, runs } = shrunk;
  console.log(`  shrunk in ${runs} runs: ${formatFailure(seed, report.message, found)}`);
  for (const line of report.faults) console.log(`    ${line}`);
  return 1;
}

function minimumsFor(options: RunOptions): CoverageMinimums {
  const { focus, failsOver, isGrowing, testsEverything, form = 'long' } = options;
  if (testsEverything) return EVERYTHING_MINIMUMS;
  if (focus !== undefined) return FOCUSED_MINIMUMS;
  if (failsOver) return FAILOVER_MINIMUMS;
  return isGrowing ? AUTO_SPLIT_MINIMUMS : coverageMinimums(form);
}

async function runSeeds(options: Options): Promise<number> {
  const { first, count, workers, twiceEvery, form = 'long', shrinkSeconds } = options;
  const { by, isCarried, isGrowing, failsOver, changesMembers, misroutes, testsEverything } = options;
  const runOptions = {
    form,
    ...(by && { by }),
    ...(isCarried && { isCarried }),
    ...(isGrowing && { isGrowing }),
    ...(failsOver && { failsOver }),
    ...(changesMembers && { changesMembers }),
    ...(misroutes && { misroutes }),
    ...(options.isStrict && { isStrict: true }),
    ...(options.isMixed && { isMixed: true }),
    ...(testsEverything && { testsEverything }),
    ...(options.focus !== undefined && { focus: options.focus }),
  };
  const isRandom = !isGrowing && !failsOver && !testsEverything && options.focus === undefined;
  const totals = new Totals(minimumsFor(options));
  const failed: number[] = [];
  const startedMs = performance.now();
  const onReport = (report: Report): boolean => {
    totals.add(report);
    if (report.kind === 'failed') {
      failed.push(report.seed);
      console.log(formatFailure(report.seed, report.message, runOptions));
    }
    return false;
  };
  await runBatch({
    jobs: createJobs(first, count, runOptions, twiceEvery),
    ...(workers && { workers }),
    onReport,
  });
  print(totals, (performance.now() - startedMs) / 1000);
  const missed = isRandom && !options.isStrict && !options.isMixed ? uncoveredPaths(totals.counters) : [];
  const requiresFullCoverage = form === 'long' && count >= SEEDS_FOR_FULL_COVERAGE;
  if (missed.length > 0)
    console.log(
      `${requiresFullCoverage ? 'insufficient coverage: ' : ''}paths never reached: ${missed.join('; ')}`,
    );
  for (const seed of isRandom ? failed.slice(0, SHRUNK_MAX) : [])
    await shrinkAndPrint(seed, runOptions, shrinkSeconds);
  const enough = totals.coverageGaps().length === 0 && !(requiresFullCoverage && missed.length > 0);
  return totals.failures === 0 && enough ? 0 : 1;
}

function print(totals: Totals, wallSeconds: number): void {
  const { user, system } = process.cpuUsage();
  for (const line of totals.summary(wallSeconds, (user + system) / 1e6)) console.log(line);
  for (const [what, times] of [...totals.counters].sort()) console.log(`  ${what.padEnd(40)} ${times}`);
  for (const line of totals.coverageGaps()) console.log(`insufficient coverage: ${line}`);
}

function formatFailure(seed: number, message: string, options: RunOptions): string {
  return `seed ${seed} failed: ${firstLine(message)}    ${replayCommand(seed, options)}`;
}

function firstLine(text: string): string {
  return text.split('\n')[0]!;
}

const { single: isSingle, first, ...given } = parseOptions(process.argv.slice(2));
const { workers: _, count: _1, twiceEvery: _2, shrink: shouldShrink, shrinkSeconds, ...run } = given;
if (!isSingle) process.exitCode = await runSeeds({ first, ...given });
else if (shouldShrink) process.exitCode = await shrinkAndPrint(first, run, shrinkSeconds);
else process.exitCode = await single(first, run);
