/** Worker thread of `batch.ts`. Runs each seed that it receives, twice if requested, and posts the result. */
import { parentPort } from 'node:worker_threads';
import type { Job, Report } from './batch.js';
import { runSeed } from './run-seed.js';
import { RunFailure } from './simulate.js';

parentPort!.on('message', (job: Job) => {
  void runJob(job).then((report) => parentPort!.postMessage(report));
});

async function runJob({ seed, options, twice }: Job): Promise<Report> {
  try {
    const result = await runSeed(seed, options);
    if (twice) {
      const again = await runSeed(seed, options);
      if (again.traceHash !== result.traceHash)
        throw new Error(`two runs differ: ${result.traceHash}, ${again.traceHash}`);
    }
    return { seed, kind: 'ran', result };
  } catch (error) {
    const { message, stack } = error as Error;
    const [report, faults] = error instanceof RunFailure ? [error.report, error.faults] : [stack ?? '', []];
    return { seed, kind: 'failed', message, report, faults };
  }
}
