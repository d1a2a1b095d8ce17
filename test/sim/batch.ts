/**
 * Runs many simulation seeds on a pool of worker threads, and delivers their reports in seed order.
 *
 * An infinite loop does not advance virtual time, so a run that exceeds a real-time limit is terminated with
 * its worker and reported as a failure.
 */
import { availableParallelism } from 'node:os';
import { Worker } from 'node:worker_threads';
import type { RunOptions, RunResult } from './simulate.js';

export interface Job {
  readonly seed: number;
  /** Must be serializable, because it is sent to a worker. */
  readonly options: Omit<RunOptions, 'logLine'>;
  /** Runs the seed twice and requires identical traces. */
  readonly twice: boolean;
}

export type Report = { readonly seed: number } & (
  | { readonly kind: 'ran'; readonly result: RunResult }
  | {
      readonly kind: 'failed';
      readonly message: string;
      readonly report: string;
      readonly faults: readonly string[];
    }
);

export interface BatchOptions {
  readonly jobs: Iterable<Job>;
  readonly workers?: number;
  /** Compiled worker script. Can be overridden to run another build of the program. */
  readonly workerFile?: URL;
  /** Called in job order. Returning true stops the batch. */
  readonly onReport: (report: Report) => boolean;
}

/** Real-time limit. A run takes a second or two, and much longer on a busy machine. */
const RUN_MS_MAX = 600_000;
/** A larger young generation avoids most of the simulator's garbage collections. */
const WORKER_LIMITS = { maxYoungGenerationSizeMb: 192 };
const WORKER = new URL('./worker.js', import.meta.url);

export function runBatch(options: BatchOptions): Promise<void> {
  return new Batch(options).run();
}

class Batch {
  private readonly jobs: Iterator<Job>;
  private readonly reports = new Map<number, Report>();
  private started = 0;
  private delivered = 0;
  private isStopped = false;
  private readonly workers = new Set<Worker>();

  constructor(private readonly options: BatchOptions) {
    this.jobs = options.jobs[Symbol.iterator]();
  }

  async run(): Promise<void> {
    const count = Math.max(1, this.options.workers ?? availableParallelism());
    try {
      await Promise.all(Array.from({ length: count }, () => this.work()));
    } finally {
      for (const worker of this.workers) await worker.terminate();
    }
  }

  private async work(): Promise<void> {
    let worker: Worker | undefined;
    for (let next = this.jobs.next(); !next.done && !this.isStopped; next = this.jobs.next()) {
      const position = this.started++;
      worker ??= this.spawnWorker();
      const report = await this.runJob(worker, next.value);
      if (report === undefined) {
        await this.stopWorker(worker);
        worker = undefined;
      }
      this.reports.set(position, report ?? timeoutReport(next.value.seed));
      this.deliverReports();
    }
    if (worker !== undefined) await this.stopWorker(worker);
  }

  /** Resolves with undefined on timeout. */
  private runJob(worker: Worker, job: Job): Promise<Report | undefined> {
    return new Promise((resolve, reject) => {
      const timer = setTimeout(() => resolve(undefined), RUN_MS_MAX);
      worker.removeAllListeners();
      worker.once('message', (report: Report) => {
        clearTimeout(timer);
        resolve(report);
      });
      worker.once('error', reject);
      worker.postMessage(job);
    });
  }

  private spawnWorker(): Worker {
    const worker = new Worker(this.options.workerFile ?? WORKER, { resourceLimits: WORKER_LIMITS });
    this.workers.add(worker);
    return worker;
  }

  private async stopWorker(worker: Worker): Promise<void> {
    this.workers.delete(worker);
    await worker.terminate();
  }

  private deliverReports(): void {
    for (let report = this.reports.get(this.delivered); report !== undefined;) {
      this.reports.delete(this.delivered++);
      if (!this.isStopped && this.options.onReport(report)) this.isStopped = true;
      report = this.reports.get(this.delivered);
    }
  }
}

function timeoutReport(seed: number): Report {
  return {
    seed,
    kind: 'failed',
    message: 'the run timed out',
    report: '',
    faults: [],
  };
}

/** Yields one job per seed. One in `twiceEvery` seeds runs twice; 0 disables that. */
export function* createJobs(
  first: number,
  count: number,
  options: Job['options'],
  twiceEvery = 1,
): Generator<Job> {
  for (let seed = first; seed < first + count; seed++)
    yield { seed, options, twice: twiceEvery > 0 && seed % twiceEvery === 0 };
}
