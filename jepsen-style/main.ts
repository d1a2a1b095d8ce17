/**
 * Entry point of `npm run jepsen`. Parses the options, runs each workload, and prints one line per check. The
 * exit code is 0 (passed), 1 (failed) or 2 (invalid).
 *
 * The recorder and all clients run on one thread, so that they share one clock and one order of events.
 */
import { resolve } from 'node:path';
import { disksUnavailableReason } from './disks.js';
import { readHistory } from './history.js';
import { OptionError, type Options, parseOptions, USAGE } from './options.js';
import { type CheckResult, EXIT_CODES, formatResult, overallVerdict } from './report.js';
import { checkHistory, newWorkload, Run } from './run.js';

const print = (line: string): void => console.log(line);

async function main(args: readonly string[]): Promise<number> {
  const options = parseOptions(args, Date.now() % 1_000_000);
  if (options.help) {
    print(USAGE);
    return EXIT_CODES.pass;
  }
  const noDisks =
    options.nemesis === 'power' && options.check === undefined ? disksUnavailableReason() : undefined;
  if (noDisks !== undefined) {
    print(`SKIPPED: cannot simulate power failures on this machine: ${noDisks}`);
    return EXIT_CODES.invalid;
  }
  const results =
    options.check === undefined ? await runAll(options) : await checkRecordedHistory(options, options.check);
  const verdict = overallVerdict(results);
  print(verdict === 'pass' ? 'passed' : verdict === 'fail' ? 'FAILED' : 'INVALID: the run was inconclusive');
  return EXIT_CODES[verdict];
}

async function runAll(options: Options): Promise<CheckResult[]> {
  const results: CheckResult[] = [];
  const stamp = new Date().toISOString().replace(/\D/g, '').slice(0, 14);
  for (const name of options.workloads) {
    const directory = resolve(options.directory, `${stamp}-${name}-seed-${options.seed}`);
    const run = new Run(options, newWorkload(name), directory, print);
    const release = stopOnSignal(run);
    const found = await run.runAndCheck();
    release();
    printResults(found);
    if (overallVerdict(found) !== 'pass' || options.keep) print(`history, logs and data: ${directory}`);
    results.push(...found);
  }
  return results;
}

async function checkRecordedHistory(options: Options, path: string): Promise<CheckResult[]> {
  const history = await readHistory(path);
  const has = (f: string): boolean => history.operations.some((operation) => operation.f === f);
  const guess = has('call') ? 'strict' : has('increment') ? 'set-counter' : 'register';
  const name = options.workloads.length === 1 ? options.workloads[0]! : guess;
  const results = checkHistory(options, newWorkload(name), history);
  printResults(results);
  return results;
}

function printResults(results: readonly CheckResult[]): void {
  for (const result of results) {
    print(formatResult(result));
    if (result.detail) print(result.detail.replace(/^/gm, '        '));
  }
}

/** Stops all child processes on Ctrl-C. The history is kept. */
function stopOnSignal(run: Run): () => void {
  const stop = (): void => {
    void run.stop().finally(() => process.exit(EXIT_CODES.invalid));
  };
  for (const name of ['SIGINT', 'SIGTERM'] as const) process.on(name, stop);
  return () => {
    for (const name of ['SIGINT', 'SIGTERM'] as const) process.off(name, stop);
  };
}

try {
  // Exit explicitly. Otherwise Node.js may spin forever, waiting for connections that were reset.
  process.exit(await main(process.argv.slice(2)));
} catch (error) {
  console.error(error instanceof OptionError ? `${error.message}\n\n${USAGE}` : error);
  process.exit(EXIT_CODES.invalid);
}
