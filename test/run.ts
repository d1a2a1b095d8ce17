/** Runs a suite of compiled tests, records the result of each file, and prints a summary. See `--help`. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { Command, InvalidArgumentError } from 'commander';
import { packageRoot } from '../src/rpc/grpc/package-root.js';
import { runSync } from '../testkit/child.js';
import { Results } from './runner/results.js';
import { runFile } from './runner/run-file.js';
import { type Job, listFiles, planJobs, type Shard, SUITES } from './runner/suites.js';

const TIMING_SENSITIVE_CONCURRENCY = 2;
const SHOWN_LOG_LENGTH_MAX = 30_000;

interface Options extends Partial<Record<keyof typeof SUITES, boolean>> {
  readonly shard?: Shard;
  readonly resume?: boolean;
  readonly summary?: boolean;
  readonly jobs?: number;
  readonly timeout?: number;
  readonly results: string;
}

const command = new Command('node dist/test/run.js')
  .argument('[prefix...]', 'run only the files whose path below test/ starts with one of these')
  .option('--unit', 'run the self-contained tests of the core directories')
  .option('--operations', 'run the *.long.ts files that CI runs on every change')
  .option('--long', 'run the *.long.ts files')
  .option(
    '--release',
    'run all files, including the *.release.ts files, and record the commit of each result',
  )
  .option('--shard <i/n>', 'run the i-th of n disjoint parts of the suite', parseShard)
  .option('--resume', 'leave out the files in which every test has already passed')
  .option('--summary', 'print the recorded results without running anything')
  .option('--jobs <n>', 'how many files to run at a time', parseCount)
  .option('--timeout <minutes>', 'the time limit for each file', parseCount)
  .option('--results <directory>', 'where to keep results and logs', join(packageRoot(), '.out', 'tests'))
  .parse();
const options = command.opts<Options>();
const chosen = (Object.keys(SUITES) as (keyof typeof SUITES)[]).filter((name) => options[name]);
if (chosen.length > 1) command.error(`error: --${chosen.join(' and --')} cannot be combined`);
const suite = SUITES[chosen[0] ?? 'regular'];
const jobs = planJobs(selectFiles(command.args), options.shard ?? { index: 1, count: 1 });
const results = new Results(options.results);
const commit = options.release
  ? runSync('git', ['describe', '--always', '--dirty'], { cwd: packageRoot() }).trim()
  : undefined;
const interrupt = new AbortController();
for (const name of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(name, () => interrupt.abort());

if (!options.summary) {
  const pending = jobs.filter(({ name }) => !(options.resume && results.isComplete(name)));
  for (const { name } of pending) results.reset(name);
  const concurrency = options.jobs ?? suite.concurrency;
  const sensitive = pending.filter((job) => job.isTimingSensitive);
  const others = pending.filter((job) => !job.isTimingSensitive);
  await runAll(others, concurrency);
  await runAll(sensitive, Math.min(concurrency, TIMING_SENSITIVE_CONCURRENCY));
}
const { text, isSuccess, hasSkips } = results.summarize(jobs.map(({ name }) => name));
process.stdout.write(text);
if (!isSuccess) process.exitCode = 1;
else if (options.release && hasSkips) process.exitCode = 2;

function selectFiles(args: readonly string[]): string[] {
  const names = listFiles(suite);
  const prefixes = args.map((arg) => arg.replace(/\.[jt]s$/, ''));
  const unmatched = prefixes.find((prefix) => !names.some((name) => name.startsWith(prefix)));
  if (unmatched !== undefined) command.error(`error: no file of this suite starts with test/${unmatched}`);
  return names.filter((name) => prefixes.length === 0 || prefixes.some((prefix) => name.startsWith(prefix)));
}

/** The first lane prefers self-contained jobs, so that fewer real clusters compete for the cores at a time. */
async function runAll(queue: Job[], concurrency: number): Promise<void> {
  const work = async (_: unknown, lane: number): Promise<void> => {
    while (queue.length > 0 && !interrupt.signal.aborted) {
      const preferred = lane === 0 ? queue.findIndex((job) => job.isSelfContained) : 0;
      await runJob(queue.splice(Math.max(0, preferred), 1)[0]!);
    }
  };
  await Promise.all(Array.from({ length: concurrency }, work));
}

async function runJob({ name, paths }: Job): Promise<void> {
  const logPath = results.logPath(name);
  const timeoutMs = (options.timeout ?? suite.timeoutMinutes) * 60_000;
  const result = await runFile(paths, { logPath, timeoutMs, interrupt: interrupt.signal });
  if (interrupt.signal.aborted) return;
  results.write(name, { ...result, commit });
  console.log(`${result.status.padEnd(7)} ${result.seconds.toFixed(1).padStart(7)} s  ${name}`);
  if (result.status === 'failed') console.log(readFileSync(logPath, 'utf8').slice(-SHOWN_LOG_LENGTH_MAX));
}

function parseCount(text: string): number {
  if (!/^[1-9]\d{0,3}$/.test(text)) throw new InvalidArgumentError('Expected an integer from 1 to 9999.');
  return Number(text);
}

function parseShard(text: string): Shard {
  const [, index = 0, count = 0] = /^(\d+)\/(\d+)$/.exec(text)?.map(Number) ?? [];
  if (index < 1 || index > count) throw new InvalidArgumentError('Expected i/n with 1 <= i <= n, as in 2/8.');
  return { index, count };
}
