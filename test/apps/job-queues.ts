/**
 * Job queue libraries. A producer adds numbered jobs through one node, and two workers process them through
 * two nodes. Each job appends a line to a file. Every job must run exactly once, and no worker may exit.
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
  /** The command that adds the jobs from FIRST to JOBS - 1. It does not retry after an error. */
  readonly producer: readonly string[];
  /** The command of a worker, which appends the number of each processed job to the file DONE. */
  readonly worker: readonly string[];
}

const JOBS = 24;
/** A job that has not run after this much inactivity is considered lost. */
const QUIET_MS = 30_000;
/** Some workers log an error and continue. */
const FAILOVER_ERROR = /UNCERTAIN|TRYAGAIN|CLUSTERDOWN|Connection (?:closed|lost|reset)|Error fetching job/i;

export const QUEUES: readonly JobQueue[] = [
  { name: 'BullMQ', producer: [...compiled('bullmq'), 'add'], worker: [...compiled('bullmq'), 'work'] },
  {
    name: 'Bull',
    producer: [...compiled('bull'), 'add'],
    worker: [...compiled('bull'), 'work'],
  },
  {
    name: 'Resque for Node',
    producer: [...compiled('resque'), 'add'],
    worker: [...compiled('resque'), 'work'],
  },
  {
    name: 'Celery',
    library: 'python3-celery',
    producer: ['/usr/bin/python3', 'celery_jobs.py'],
    worker: ['/usr/bin/python3', '-m', 'celery', '-A', 'celery_jobs', 'worker'],
  },
  {
    name: 'RQ',
    library: 'python3-rq',
    producer: ['/usr/bin/python3', 'rq_jobs.py'],
    worker: ['rq', 'worker', '--path', '.'],
  },
  {
    name: 'Sidekiq',
    library: 'ruby-sidekiq',
    producer: ['ruby', 'sidekiq_jobs.rb'],
    worker: ['sidekiq', '-r', './sidekiq_jobs.rb'],
  },
  {
    name: "Laravel's queue",
    library: 'php-laravel',
    producer: ['php', 'laravel_jobs.php', 'add'],
    worker: ['php', 'laravel_jobs.php', 'work'],
  },
];

export const JOB_QUEUES: readonly Application[] = QUEUES.map((queue) => ({
  ...queue,
  start: (target) => {
    const running = new RunningQueue(queue, target);
    running.addJobs(JOBS);
    return running;
  },
}));

export class RunningQueue implements RunningApplication {
  private readonly producers: Program[] = [];
  private readonly workers: readonly Program[];
  private readonly file: string;
  private jobs = 0;
  private addedAtMs = 0;

  constructor(
    private readonly queue: JobQueue,
    private readonly target: Target,
  ) {
    this.file = join(target.directory, `${queue.name}.done`);
    writeFileSync(this.file, '');
    this.workers = target.urls.map((url) => new Program(queue.worker, this.environmentFor(url)));
  }

  /** Starts a producer that adds `count` more jobs. */
  addJobs(count: number): void {
    const range = { FIRST: `${this.jobs}`, JOBS: `${this.jobs + count}` };
    this.jobs += count;
    this.addedAtMs = Date.now();
    this.producers.push(
      new Program(this.queue.producer, { ...this.environmentFor(this.target.urls[0]), ...range }),
    );
  }

  get remaining(): number {
    return this.jobs - new Set(this.done).size;
  }

  get isInProgress(): boolean {
    return this.done.length >= this.jobs / 8;
  }

  get hasEnded(): boolean {
    if (this.workers.some(({ code }) => code !== undefined)) return true;
    if (this.producers.some(({ hasFailed }) => hasFailed)) return true;
    if (this.producers.some(({ code }) => code === undefined)) return false;
    const activeAtMs = Math.max(this.addedAtMs, statSync(this.file).mtimeMs);
    return this.remaining === 0 || Date.now() - activeAtMs > QUIET_MS;
  }

  check(context: TestContext): void {
    context.diagnostic(`${this.jobs} jobs, ${this.done.length} runs`);

    for (const { code, lines, stderrTail } of this.workers) {
      assert.equal(code, undefined, `a worker exited: ${stderrTail}`);
      const errors = [...lines, ...stderrTail.split('\n')].filter((line) => FAILOVER_ERROR.test(line));
      assert.deepEqual(errors, []);
    }
    for (const { code, stderrTail } of this.producers)
      assert.equal(code, 0, `the producer failed or is still running: ${stderrTail}`);
    this.checkJobs();
  }

  /** Asserts that every job ran exactly once. */
  checkJobs(): void {
    const expected = Array.from({ length: this.jobs }, (_, number) => number);
    assert.deepEqual(
      this.done.sort((a, b) => a - b),
      expected,
    );
  }

  async stop(): Promise<void> {
    await Promise.all([...this.producers, ...this.workers].map((program) => program.stop()));
  }

  /** The job numbers, one entry per execution. */
  private get done(): number[] {
    return readFileSync(this.file, 'utf8').split('\n').slice(0, -1).map(Number);
  }

  private environmentFor(url: string): Readonly<Record<string, string>> {
    return { REDIS_URL: url, RQ_REDIS_URL: url, DONE: this.file };
  }
}
