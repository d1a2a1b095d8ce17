/**
 * `npm run bench -- soak`: runs a cluster as a user would, through an upgrade, failures and a restore.
 *
 *     --minutes      duration of the load; a very short run takes longer, because no event is left out
 *     --pool-bytes   buffer pool size of each node; the data is ten times as large
 *     --rate         operations per second; one operation reads and writes a key, or adds a job
 *     --directory    keep the data and the logs in this new directory, even if the test passes
 *
 * `bench/out/soak.csv` and `bench/out/soak.svg` are updated during the run, so an interrupted run keeps them.
 */
import { mkdirSync } from 'node:fs';
import { removeDirectory, temporaryDirectory } from '../../testkit/directories.js';
import { buildReleased, NO_RELEASES, PREVIOUS_RELEASE } from '../../testkit/released-build.js';
import { Report, type Verdict } from '../report.js';
import { Cluster } from './cluster.js';
import { parseSoakOptions } from './options.js';
import { killAll } from './process.js';
import { SoakRun } from './run.js';

const PROGRESS_SECONDS = 30;
/** Clients have no timeouts by default, so a run that is this late is taken to hang. */
const OVERTIME_SECONDS_MAX = 2 * 3600;

export async function runSoak(args: readonly string[]): Promise<Verdict> {
  const options = parseSoakOptions(args);
  const report = new Report('soak');
  const released = buildReleased(PREVIOUS_RELEASE);
  if (released === undefined) {
    report.skipped(NO_RELEASES);
    return report.finish();
  }
  process.once('exit', () => {
    void killAll();
    released.remove();
  });
  const directory = options.directory ?? temporaryDirectory();
  mkdirSync(directory, { recursive: true });
  let hasEnded = false;
  // The time is in UTC, as in the logs of the nodes.
  const log = (text: string): void => {
    if (!hasEnded) report.line(`${new Date().toISOString().slice(11, 19)} ${text}`);
  };
  log(`data and logs are in ${directory}`);
  const run = new SoakRun(new Cluster(directory, options), report, log);
  let signal: string | undefined;
  try {
    signal = (await Promise.race([run.run(released.program), supervise(run, options.seconds)])) ?? undefined;
  } catch (error) {
    report.check(`the run ended early: ${error instanceof Error ? error.stack : error}`, false);
  }
  hasEnded = true;
  if (signal !== undefined) {
    report.skipped(`the remaining checks: interrupted by ${signal}`);
    if (run.problems > 0) report.check(`clients saw ${run.problems} problems`, false);
  }
  const verdict = report.finish();
  await killAll();
  if (verdict === 'fail' || signal !== undefined || options.directory !== undefined)
    report.line(`The data and the logs are kept in ${directory}`);
  else removeDirectory(directory);
  return verdict;
}

/** Prints progress. Resolves with the name of a signal, and rejects if a process crashes or the run hangs. */
function supervise(run: SoakRun, plannedSeconds: number): Promise<string> {
  return new Promise((resolve, reject) => {
    for (const name of ['SIGINT', 'SIGTERM'] as const) process.once(name, () => resolve(name));
    process.on('uncaughtException', reject);
    let seconds = 0;
    setInterval(() => {
      try {
        run.assertNoCrash();
        if (++seconds % PROGRESS_SECONDS === 0) run.printProgress();
        if (seconds > plannedSeconds + OVERTIME_SECONDS_MAX)
          throw new Error('the run did not finish in time');
      } catch (error) {
        reject(error);
      }
    }, 1000).unref();
  });
}
