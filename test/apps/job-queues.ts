/**
 * Job queue libraries. A producer adds numbered jobs through one node, and two workers process them through
 * two nodes. Each job appends a line to a file, so that lost and duplicated jobs can be counted.
 */
import assert from 'node:assert/strict';
import { readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import type { DebianLibrary } from '../../testkit/debian.js';
import type { Application, RunningApplication, Target } from './application.js';
import { compiled, Program } from './program.js';

interface JobQueue {
  readonly name: string;
  readonly library?: DebianLibrary;
  /**
   * The command that adds jobs 0 to JOBS - 1. It prints `added 7`, or `again 7 REASON` before it retries a
   * failed addition.
   */
  readonly producer: readonly string[];
  /** The command of a worker, which appends the number of each processed job to the file DONE. */
  readonly worker: readonly string[];
  /**
   * Number of jobs that two workers process at a time. The library's documentation allows these to run twice.
   */
  readonly concurrency: number;
  /** Number of jobs that the library's documentation allows to be lost on their way to the workers. */
  readonly lossesMax: number;
}

const JOBS = 24;
/** A job that has not run after this much inactivity is considered lost. */
const QUIET_MS = 10_000;

const QUEUES: readonly JobQueue[] = [
  {
    name: 'Bull',
    producer: [...compiled('bull'), 'add'],
    worker: [...compiled('bull'), 'work'],
    ...{ concurrency: 2, lossesMax: 0 },
  },
  {
    name: 'Resque for Node',
    producer: [...compiled('resque'), 'add'],
    worker: [...compiled('resque'), 'work'],
    ...{ concurrency: 2, lossesMax: 2 },
  },
  {
    name: 'Celery',
    library: 'python3-celery',
    producer: ['/usr/bin/python3', 'celery_jobs.py'],
    worker: ['/usr/bin/python3', '-m', 'celery', '-A', 'celery_jobs', 'worker'],
    ...{ concurrency: 16, lossesMax: 2 },
  },
  {
    name: 'RQ',
    library: 'python3-rq',
    producer: ['/usr/bin/python3', 'rq_jobs.py'],
    worker: ['rq', 'worker', '--path', '.'],
    ...{ concurrency: 2, lossesMax: 2 },
  },
  {
    name: 'Sidekiq',
    library: 'ruby-sidekiq',
    producer: ['ruby', 'sidekiq_jobs.rb'],
    worker: ['sidekiq', '-r', './sidekiq_jobs.rb'],
    ...{ concurrency: 20, lossesMax: 20 },
  },
  {
    name: "Laravel's queue",
    library: 'php-laravel',
    producer: ['php', 'laravel_jobs.php', 'add'],
    worker: ['php', 'laravel_jobs.php', 'work'],
    ...{ concurrency: 2, lossesMax: 2 },
  },
];

export const JOB_QUEUES: readonly Application[] = QUEUES.map((queue) => ({
  ...queue,
  start: (target) => new RunningQueue(queue, target),
}));

class RunningQueue implements RunningApplication {
  private readonly producer: Program;
  private readonly workers: readonly Program[];
  private readonly file: string;

  constructor(
    private readonly queue: JobQueue,
    { urls, directory }: Target,
  ) {
    this.file = join(directory, `${queue.name}.done`);
    writeFileSync(this.file, '');
    const environmentFor = (url: string): Readonly<Record<string, string>> => ({
      ...{ REDIS_URL: url, RQ_REDIS_URL: url },
      ...{ JOBS: `${JOBS}`, DONE: this.file },
    });
    this.workers = urls.map((url) => new Program(queue.worker, environmentFor(url), 'supervised'));
    this.producer = new Program(queue.producer, environmentFor(urls[0]));
  }

  /** The job numbers, one entry per execution. */
  private get done(): readonly string[] {
    return readFileSync(this.file, 'utf8').split('\n').slice(0, -1);
  }

  private get remaining(): number {
    return JOBS - new Set(this.done).size;
  }

  get isInProgress(): boolean {
    return this.done.length >= JOBS / 8;
  }

  get hasEnded(): boolean {
    if (this.producer.code !== 0) return this.producer.hasFailed;
    const isQuiet = Date.now() - statSync(this.file).mtimeMs > QUIET_MS;
    return this.remaining === 0 || (this.remaining <= this.queue.lossesMax && isQuiet);
  }

  check(context: TestContext): void {
    const { producer, done, remaining, queue, workers } = this;
    const retries = producer.lines.filter((line) => line.startsWith('again')).length;
    const starts = workers.reduce((sum, worker) => sum + worker.starts, 0);
    context.diagnostic(
      `${remaining} of ${JOBS} lost, ${done.length} runs, ${retries} added again, ${starts} starts`,
    );
    assert.equal(producer.code, 0, `the adder: ${producer.stderrTail}`);
    assert.ok(
      remaining <= queue.lossesMax,
      `${remaining} are lost: ${workers.map(({ stderrTail }) => stderrTail).join('\n')}`,
    );
    const duplicates = done.length - new Set(done).size;
    assert.ok(duplicates <= queue.concurrency + retries, `${duplicates} were done again: ${done.join(' ')}`);
  }

  async stop(): Promise<void> {
    await Promise.all([this.producer, ...this.workers].map((program) => program.stop()));
  }
}
