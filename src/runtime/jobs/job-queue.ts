/** Runs the jobs of one kind in turn, one step at a time, and limits their share of the time with a token bucket. */
import { invariant } from '../../util/assert.js';
import type { Job, JobKind, StepQueue } from './job.js';

/** The members of `Env` that the scheduler uses. */
export interface JobClock {
  monotonicMs(): number;
  after(delayMs: number, run: () => void): { cancel(): void };
  defer(run: () => void): void;
}

/**
 * How often a paused queue looks at its share again. A step that takes longer is waiting for a disk or a peer, and no
 * longer holds up the other jobs.
 */
export const RECHECK_MS = 100;
/** Unused time is saved up to this limit, because timers have a resolution of one millisecond. */
const CREDIT_MS_MAX = 1;
/** A step that stalled, for example in an election, is not charged more than this. */
const CHARGE_MS_MAX = 1000;
/** However small its share, a queue does not pause for longer. */
const PAUSE_MS_MAX: Partial<Record<JobKind, number>> = {
  // A peer waits for these kinds, and would time out.
  snapshot: 2000,
  backup: 2000,
  digest: 2000,
  measurement: 2000,
  // A single step may take seconds.
  compaction: 120_000,
};
const OTHER_PAUSE_MS_MAX = 20_000;

export class JobQueue implements StepQueue {
  readonly jobs = new Set<Job>();
  /** Totals since startup. */
  readonly stats = { steps: 0, busyMs: 0 };
  /** The bytes that were charged ahead of the rate limit. */
  owedBytes = 0;
  /** The largest debt and urgency of the jobs, as of the scheduler's last sample. */
  debt = 0;
  urgency = 0;
  private readonly waiting = new Map<Job, () => void>();
  /** The start times of the steps in progress. */
  private readonly running = new Map<Job, number>();
  private creditMs = 0;
  private creditedAtMs = 0;
  private isDeferred = false;
  private timer: { cancel(): void } | undefined;

  constructor(
    private readonly clock: JobClock,
    /** Returns the fraction of the time that the queue may use, given the job whose turn it is. */
    readonly shareFor: (job: Job) => number,
  ) {}

  /** False if all jobs are waiting for something other than their turn. */
  get isRunnable(): boolean {
    return this.waiting.size + this.running.size > 0;
  }

  nextStep(job: Job): Promise<void> {
    invariant(!this.waiting.has(job), 'a job yielded twice at the same time', { kind: job.spec.kind });
    this.release(job);
    return new Promise((resume) => {
      this.waiting.set(job, resume);
      this.schedule();
    });
  }

  release(job: Job): void {
    const startMs = this.running.get(job);
    if (startMs !== undefined) {
      const elapsedMs = this.clock.monotonicMs() - startMs;
      this.creditMs -= Math.min(elapsedMs, CHARGE_MS_MAX);
      this.stats.busyMs += elapsedMs;
      this.running.delete(job);
    }
    this.waiting.get(job)?.();
    this.waiting.delete(job);
    this.schedule();
  }

  /** Each step starts in a new event loop iteration, after the requests that have arrived. */
  private schedule(): void {
    this.timer?.cancel();
    if (this.isDeferred || this.waiting.size === 0) return;
    this.isDeferred = true;
    this.clock.defer(() => {
      this.isDeferred = false;
      this.startStep();
    });
  }

  private startStep(): void {
    const [next] = this.waiting;
    if (next === undefined) return;
    const [job, resume] = next;
    const nowMs = this.clock.monotonicMs();
    let delayMs = 0;
    for (const startMs of this.running.values()) delayMs = startMs + RECHECK_MS - nowMs;
    if (delayMs <= 0) delayMs = this.pauseMs(job, nowMs);
    if (delayMs <= 0) {
      this.waiting.delete(job);
      this.running.set(job, nowMs);
      this.stats.steps++;
      resume();
      delayMs = RECHECK_MS;
    }
    if (this.waiting.size > 0)
      this.timer = this.clock.after(Math.min(Math.ceil(delayMs), RECHECK_MS), () => this.startStep());
  }

  /** Refills the bucket, and returns the time until the steps so far are paid for. */
  private pauseMs(job: Job, nowMs: number): number {
    const share = this.shareFor(job);
    const bytesPerMs = (job.spec.limit?.bytesPerSecond ?? 0) / 1000;
    const elapsedMs = nowMs - this.creditedAtMs;
    this.creditedAtMs = nowMs;
    this.creditMs = share >= 1 ? 0 : Math.min(CREDIT_MS_MAX, this.creditMs + share * elapsedMs);
    const pauseMsMax = PAUSE_MS_MAX[job.spec.kind] ?? OTHER_PAUSE_MS_MAX;
    this.creditMs = Math.max(this.creditMs, -share * pauseMsMax);
    this.owedBytes =
      bytesPerMs && Math.max(-bytesPerMs * CREDIT_MS_MAX, this.owedBytes - bytesPerMs * elapsedMs);
    return Math.max(-this.creditMs / share, bytesPerMs && this.owedBytes / bytesPerMs);
  }
}
