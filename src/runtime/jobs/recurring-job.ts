/** A job that is started whenever there may be work for it, and of which at most one instance runs. */
import type { Env, Timer } from '../env.js';
import type { Job, JobSpec } from './job.js';

export class RecurringJob {
  /** Resolves when the current run, and any that was requested during it, has ended. */
  finished: Promise<void> = Promise.resolve();
  private job: Job | undefined;
  private isRequested = false;
  private isClosed = false;
  private timer: Timer | undefined;

  constructor(
    private readonly env: Pick<Env, 'jobs' | 'after'>,
    private readonly spec: JobSpec,
    private readonly body: (job: Job) => Promise<void>,
    private readonly onError: (error: unknown) => void,
  ) {}

  get isRunning(): boolean {
    return this.job !== undefined;
  }

  /** Starts the job. If it is running, it runs once more afterward. */
  wake(): void {
    this.timer?.cancel();
    this.isRequested = true;
    if (!this.isRunning) this.finished = this.runWhileRequested();
  }

  /** Wakes the job after a delay, unless it is woken earlier. Replaces the previous delay. */
  wakeAfter(delayMs: number): void {
    this.timer?.cancel();
    if (!this.isClosed) this.timer = this.env.after(delayMs, () => this.wake());
  }

  /** Cancels the job permanently, and resolves when its last step has ended. */
  close(): Promise<void> {
    this.isClosed = true;
    this.timer?.cancel();
    this.job?.cancel();
    return this.finished;
  }

  private async runWhileRequested(): Promise<void> {
    while (this.isRequested && !this.isClosed) {
      this.isRequested = false;
      this.job = this.env.jobs.open(this.spec);
      await this.job.run(this.body).catch(this.onError);
      this.job = undefined;
    }
  }
}
