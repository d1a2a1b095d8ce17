/**
 * A background job: a coroutine that works in *steps* of about a millisecond, and awaits `yield` after each. The
 * scheduler (`runtime/jobs/scheduler.ts`) decides when the next step starts.
 */
import { invariant } from '../../util/assert.js';

/** The kinds of job, and the weights by which they divide the time for background work. */
export const JOB_WEIGHTS = {
  snapshot: 8,
  eviction: 8,
  expiry: 4,
  split: 4,
  backup: 4,
  indexing: 4,
  'index-commit': 4,
  'index-merge': 4,
  'vector-index': 4,
  'page-gc': 2,
  'state-gc': 2,
  'replica-gc': 2,
  'binlog-purge': 2,
  'file-deletion': 2,
  compaction: 2,
  'access-history': 2,
  'key-filter': 2,
  measurement: 1,
  scrub: 1,
  verify: 1,
  digest: 1,
} as const;

export type JobKind = keyof typeof JOB_WEIGHTS;

const STEP_MS = 1;

export interface JobSpec {
  readonly kind: JobKind;
  /** What the job works on, such as `group 7`. It is shown to operators, and must not contain user data. */
  readonly subject?: string;
  /**
   * How far the job has fallen behind. From 0.5 to 1, it takes more and more time from clients. From 1 to 2, it runs
   * without rest, and writes are slowed down more and more.
   */
  readonly debt?: () => number;
  /** For a job that someone is waiting for: the age at which its `urgency` has grown to 1. */
  readonly urgentAfterMs?: number;
  /** An operator's limit on the bytes that all jobs of this kind `charge`. It may change at run time. */
  readonly limit?: { readonly bytesPerSecond: number };
  /** Checked before each step. The job is canceled once this is false, for example after a loss of leadership. */
  readonly isNeeded?: () => boolean;
}

/** Returns the fraction of the time that a debt adds to a job's share. A small debt takes nothing from clients. */
export function shareOfDebt(debt: number): number {
  return Math.max(0, 2 * Math.min(1, debt) - 1) ** 2;
}

/** The inverse of `shareOfDebt`. */
export function debtForShare(share: number): number {
  return (1 + Math.sqrt(Math.min(1, share))) / 2;
}

/** Unwinds a canceled job. */
export class JobCanceled extends Error {
  override readonly name = 'JobCanceled';
}

/** The queue in which a job waits for its steps. */
export interface StepQueue {
  readonly jobs: Set<Job>;
  owedBytes: number;
  shareFor(job: Job): number;
  nextStep(job: Job): Promise<void>;
  /** Ends the job's step, or its wait for one. */
  release(job: Job): void;
}

export class Job {
  done = 0;
  /** In the same unit as `done`, or 0 if it is unknown. */
  total = 0;
  private isCanceled = false;
  private stepAgeMs = 0;

  constructor(
    readonly spec: JobSpec,
    private readonly queue: StepQueue,
    private readonly ageMs: () => number,
  ) {}

  get debt(): number {
    const debt = this.spec.debt?.() ?? 0;
    invariant(!Number.isNaN(debt), 'the debt of a job is not a number', { kind: this.spec.kind });
    return debt;
  }

  get urgency(): number {
    return Math.min(1, this.ageMs() / (this.spec.urgentAfterMs ?? Infinity));
  }

  /** True if the job rests between its steps. Work that it does ahead of a step would then escape its charge. */
  get isPaced(): boolean {
    return this.queue.shareFor(this) < 1;
  }

  progress(done: number, total = this.total): void {
    this.done = done;
    this.total = total;
  }

  /** Counts bytes against `JobSpec.limit`. */
  charge(bytes: number): void {
    this.queue.owedBytes += bytes;
  }

  /** Ends the step, and resolves when the next one may start. Rejects with `JobCanceled` if there is none. */
  readonly yield = async (): Promise<void> => {
    if (!this.isCanceled) await this.queue.nextStep(this);
    this.stepAgeMs = this.ageMs();
    if (this.isCanceled || this.spec.isNeeded?.() === false) throw new JobCanceled('the job was canceled');
  };

  /** For computations, which can pause far more often than they need to. */
  yieldIfDue(stepMs = STEP_MS): Promise<void> | undefined {
    return this.ageMs() - this.stepAgeMs >= stepMs ? this.yield() : undefined;
  }

  /** Like `yield`, but first waits for something that costs this node nothing, such as the reply of a peer. */
  async wait<T>(event: Promise<T>): Promise<T> {
    this.endStep();
    const result = await event;
    await this.yield();
    return result;
  }

  /** The job is not charged for the time from now until its next `yield`. */
  endStep(): void {
    this.queue.release(this);
  }

  cancel(): void {
    this.isCanceled = true;
    this.endStep();
  }

  end(): void {
    this.cancel();
    this.queue.jobs.delete(this);
  }

  /** Runs `body` as the whole job. Resolves to undefined if the job was canceled. */
  async run<T>(body: (job: Job) => Promise<T>): Promise<T | undefined> {
    try {
      await this.yield();
      return await body(this);
    } catch (error) {
      if (error instanceof JobCanceled) return undefined;
      throw error;
    } finally {
      this.end();
    }
  }
}
