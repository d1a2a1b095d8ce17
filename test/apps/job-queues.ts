/**
 * Job queues. One program adds numbered jobs through one node, two workers do them through two. A job leaves a line in a file, so that
 * everything is counted: what was lost, and what was done again.
 */
import assert from 'node:assert/strict';
import { readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import type { DebianLibrary } from '../../testkit/debian.js';
import type { Application, Place, Running } from './application.js';
import { compiled, Program } from './program.js';

interface JobQueue {
  readonly name: string;
  readonly library?: DebianLibrary;
  /** Adds the jobs 0 to JOBS - 1 and says `added 7`, or `again 7 WHY` before it repeats one whose addition failed. */
  readonly adder: readonly string[];
  /** Appends the number of each job that it does to the file DONE. */
  readonly worker: readonly string[];
  /** How many jobs two workers have in hand at a time: its docs allow that these are done again. */
  readonly atOnce: number;
  /** How many its docs allow to get lost on their way to the workers. */
  readonly mayLose: number;
}

const JOBS = 24;
/** What hasn't come by then is lost. */
const QUIET_MS = 10_000;

const QUEUES: readonly JobQueue[] = [
  {
    name: 'Bull',
    adder: [...compiled('bull'), 'add'],
    worker: [...compiled('bull'), 'work'],
    ...{ atOnce: 2, mayLose: 0 },
  },
  {
    name: 'Resque for Node',
    adder: [...compiled('resque'), 'add'],
    worker: [...compiled('resque'), 'work'],
    ...{ atOnce: 2, mayLose: 2 },
  },
  {
    name: 'Celery',
    library: 'python3-celery',
    adder: ['/usr/bin/python3', 'celery_jobs.py'],
    worker: ['/usr/bin/python3', '-m', 'celery', '-A', 'celery_jobs', 'worker'],
    ...{ atOnce: 16, mayLose: 2 },
  },
  {
    name: 'RQ',
    library: 'python3-rq',
    adder: ['/usr/bin/python3', 'rq_jobs.py'],
    worker: ['rq', 'worker', '--path', '.'],
    ...{ atOnce: 2, mayLose: 2 },
  },
  {
    name: 'Sidekiq',
    library: 'ruby-sidekiq',
    adder: ['ruby', 'sidekiq_jobs.rb'],
    worker: ['sidekiq', '-r', './sidekiq_jobs.rb'],
    ...{ atOnce: 20, mayLose: 20 },
  },
  {
    name: "Laravel's queue",
    library: 'php-laravel',
    adder: ['php', 'laravel_jobs.php', 'add'],
    worker: ['php', 'laravel_jobs.php', 'work'],
    ...{ atOnce: 2, mayLose: 2 },
  },
];

export const JOB_QUEUES: readonly Application[] = QUEUES.map((queue) => ({
  ...queue,
  begin: (place) => new RunningQueue(queue, place),
}));

class RunningQueue implements Running {
  private readonly adder: Program;
  private readonly workers: readonly Program[];
  private readonly file: string;

  constructor(
    private readonly queue: JobQueue,
    { urls, directory }: Place,
  ) {
    this.file = join(directory, `${queue.name}.done`);
    writeFileSync(this.file, '');
    const around = (url: string): Readonly<Record<string, string>> => ({
      ...{ REDIS_URL: url, RQ_REDIS_URL: url },
      ...{ JOBS: `${JOBS}`, DONE: this.file },
    });
    this.workers = urls.map((url) => new Program(queue.worker, around(url), 'supervised'));
    this.adder = new Program(queue.adder, around(urls[0]));
  }

  /** The number of each job, as often as it was done. */
  private get done(): readonly string[] {
    return readFileSync(this.file, 'utf8').split('\n').slice(0, -1);
  }

  private get left(): number {
    return JOBS - new Set(this.done).size;
  }

  get isUnderWay(): boolean {
    return this.done.length >= JOBS / 8;
  }

  get hasEnded(): boolean {
    if (this.adder.code !== 0) return this.adder.hasFailed;
    const isQuiet = Date.now() - statSync(this.file).mtimeMs > QUIET_MS;
    return this.left === 0 || (this.left <= this.queue.mayLose && isQuiet);
  }

  check(context: TestContext): void {
    const { adder, done, left, queue, workers } = this;
    const again = adder.lines.filter((line) => line.startsWith('again')).length;
    const starts = workers.reduce((sum, worker) => sum + worker.starts, 0);
    context.diagnostic(
      `${left} of ${JOBS} lost, ${done.length} runs, ${again} added again, ${starts} starts`,
    );
    assert.equal(adder.code, 0, `the adder: ${adder.lastWords}`);
    assert.ok(
      left <= queue.mayLose,
      `${left} are lost: ${workers.map(({ lastWords }) => lastWords).join('\n')}`,
    );
    const extra = done.length - new Set(done).size;
    assert.ok(extra <= queue.atOnce + again, `${extra} were done again: ${done.join(' ')}`);
  }

  async stop(): Promise<void> {
    await Promise.all([this.adder, ...this.workers].map((program) => program.stop()));
  }
}
