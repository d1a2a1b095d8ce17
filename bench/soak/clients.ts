/** The ioredis and BullMQ clients of one machine. They stay open while it is down, and reconnect by themselves. */
import { setTimeout as sleep } from 'node:timers/promises';
import { Queue, Worker } from 'bullmq';
import { Redis } from 'ioredis';
import { eventually } from '../../testkit/wait.js';
import type { ClientErrors } from './client-errors.js';
import { type Cluster, TABLES } from './cluster.js';
import { type JobLedger, jobId, jobNumber } from './job-ledger.js';
import type { Machine } from './machine.js';

export const QUEUE = 'orders';
const JOB_MS = 20;
/** A job's ID must outlast an outage, so that BullMQ ignores an `add` that ioredis sends again. */
const KEEP_JOBS_SECONDS = 300;

export class Clients {
  readonly redis: Readonly<Record<(typeof TABLES)[number], Redis>>;
  readonly queue: Queue;
  readonly inFlight = new Set<Promise<unknown>>();
  private readonly worker: Worker;
  private jobsCompleted = 0;

  constructor(
    cluster: Cluster,
    readonly machine: Machine,
    private readonly jobs: JobLedger,
    private readonly errors: ClientErrors,
  ) {
    const report = (client: string) => (error: unknown) => errors.add(machine.name, client, error);
    const connect = (table: (typeof TABLES)[number]): Redis =>
      new Redis(cluster.connection(machine, table))
        .on('error', report(`${table} client`))
        // ioredis would otherwise hide a closed connection.
        .on('reconnecting', () => report(`${table} client`)('the connection was closed'));
    this.redis = {
      default: connect('default'),
      cache: connect('cache'),
      products: connect('products'),
      jobs: connect('jobs'),
    };
    const connection = cluster.connection(machine, 'jobs');
    this.queue = new Queue(QUEUE, { connection }).on('error', report('queue'));
    this.worker = new Worker(QUEUE, ({ id }) => this.runJob(id!), { connection })
      .on('error', report('worker'))
      .on('failed', (job, error) => jobs.wrong.add(`${job?.id} failed: ${error}`))
      .on('completed', ({ id }) => {
        this.jobsCompleted++;
        jobs.complete(jobNumber(id!), 'reply');
      });
  }

  get isConnected(): boolean {
    return TABLES.every((table) => this.redis[table].status === 'ready');
  }

  /** Counts an operation as in flight until it ends, and records its error. */
  track(name: string, operation: Promise<unknown>): void {
    this.inFlight.add(operation);
    void operation
      .catch((error) => this.errors.add(this.machine.name, name, error))
      .finally(() => this.inFlight.delete(operation));
  }

  addJob(): Promise<void> {
    const removeOnComplete = { age: KEEP_JOBS_SECONDS };
    return this.jobs.add((job) => this.queue.add('ship', { job }, { jobId: jobId(job), removeOnComplete }));
  }

  /** Waits until every client works again, and nothing from before the call can still fail. */
  async waitForRecovery(): Promise<void> {
    const { name } = this.machine;
    // The first completion may be that of a job from before the outage.
    const target = this.jobsCompleted + 2;
    await eventually(`the clients of ${name} reconnect`, () => this.isConnected);
    await eventually(`the worker of ${name} completes jobs`, () => this.jobsCompleted >= target);
    this.track('job', this.addJob());
    await this.waitForReplies();
  }

  async waitForReplies(): Promise<void> {
    const pending = [...this.inFlight];
    await eventually(
      `replies from ${this.machine.name}`,
      () => !pending.some((one) => this.inFlight.has(one)),
    );
  }

  async close(): Promise<void> {
    await this.waitForReplies();
    await Promise.all([
      this.worker.close(),
      this.queue.close(),
      ...TABLES.map((table) => this.redis[table].quit()),
    ]);
  }

  private runJob(id: string): Promise<void> {
    this.jobs.start(jobNumber(id), this.errors.watch(this.machine.name));
    return sleep(JOB_MS);
  }
}
