/** A worker of batch.ts: runs the seeds it is handed, each twice, and says what came of them. */
import { parentPort } from 'node:worker_threads';
import type { Job, Report } from './batch.js';
import { play } from './play.js';
import { RunFailure } from './simulate.js';

parentPort!.on('message', (job: Job) => {
  void reportOf(job).then((report) => parentPort!.postMessage(report));
});

async function reportOf({ seed, options, twice }: Job): Promise<Report> {
  try {
    const result = await play(seed, options);
    if (twice) {
      const again = await play(seed, options);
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
