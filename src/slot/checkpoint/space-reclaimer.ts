/**
 * The background jobs that return disk space. Two delete the rows of abandoned states and of deleted large keys. The
 * third frees the space of deleted and overwritten rows: it collects the garbage in the value log, and compacts
 * deleted ranges (`Engine.reclaimSpace`).
 *
 * While disk space is low or an operator is waiting for a full compaction, the jobs run without rest.
 */
import type { Env } from '../../runtime/env.js';
import type { Job, JobKind } from '../../runtime/jobs/job.js';
import { RecurringJob } from '../../runtime/jobs/recurring-job.js';
import {
  EMPTY_ENGINE_STATS,
  type Engine,
  type EngineStats,
  type ReclaimScope,
} from '../../storage/engine/engine.js';
import { EngineReopened } from '../../storage/engine/reopening-engine.js';

interface Collector {
  readonly debt: number;
  collect(job: Job): Promise<void>;
}

export class SpaceReclaimer {
  isDiskLow = false;
  readonly stateJob: RecurringJob;
  readonly pageJob: RecurringJob;
  readonly engineJob: RecurringJob;
  /** Earlier releases kept no record of their deletions, so a node that starts with low disk space compacts everything. */
  private hasDiskSample = false;
  private mustCompactAll = false;
  /** The number of `compactAll` calls in progress, and those of them that are waiting for the engine. */
  private compactions = 0;
  private readonly waiting: (() => void)[] = [];
  private onCaughtUp: (() => void) | undefined;
  private nextReviewMs = 0;
  private closed = false;

  /** The engine is asked to look for new work once per `reviewIntervalMs`. */
  constructor(
    private readonly env: Pick<Env, 'monotonicMs' | 'after' | 'jobs'>,
    private readonly engine: Engine,
    { stateGc, pageGc }: Readonly<Record<'stateGc' | 'pageGc', Collector>>,
    private readonly reviewIntervalMs: number,
    private readonly fatal: (error: unknown) => void,
  ) {
    this.stateJob = this.createJob('state-gc', stateGc);
    this.pageJob = this.createJob('page-gc', pageGc);
    this.engineJob = this.createJob('compaction', {
      get debt() {
        return engine.stats?.().garbageDebt ?? 0;
      },
      collect: (job) => this.reclaim(job),
    });
  }

  /** Called with the result of each free disk space sample. */
  setDiskLow(isLow: boolean): void {
    if (!this.hasDiskSample && isLow) this.mustCompactAll = true;
    this.hasDiskSample = true;
    this.isDiskLow = isLow;
  }

  /** Frees all the space that can be freed now. Resolves when that is done, or the node shuts down. */
  async compactAll(): Promise<void> {
    this.compactions++;
    await Promise.all([this.stateJob.finished, this.pageJob.finished]);
    this.mustCompactAll = true;
    this.engineJob.wake();
    if (!this.closed) await new Promise<void>((resolve) => this.waiting.push(resolve));
    this.compactions--;
  }

  /**
   * Returns a promise if the next checkpoint round must wait, because the value log has reached its maximum debt. This
   * bounds the log where write pressure does not, as on a follower. Only one caller may wait at a time.
   */
  catchUp(): Promise<void> | undefined {
    if (!this.engineJob.isRunning || !this.isOverwhelmed) return undefined;
    return new Promise((resolve) => {
      this.onCaughtUp = resolve;
      void this.engineJob.finished.then(resolve);
    });
  }

  async close(): Promise<void> {
    this.closed = true;
    await Promise.all([this.stateJob, this.pageJob, this.engineJob].map((job) => job.close()));
    for (const resolve of this.waiting.splice(0)) resolve();
  }

  private get stats(): EngineStats {
    return this.engine.stats?.() ?? EMPTY_ENGINE_STATS;
  }

  /** On a nearly full disk, checkpoints free space too. */
  private get isOverwhelmed(): boolean {
    return this.stats.garbageDebt >= 2 && !this.isDiskLow;
  }

  private createJob(kind: JobKind, collector: Collector): RecurringJob {
    const debt = (): number => Math.max(collector.debt, this.isDiskLow || this.compactions > 0 ? 1 : 0);
    const onError = (error: unknown): void => {
      // The engine was reopened after the disk filled up, which ends its iterators.
      if (error instanceof EngineReopened) return recurring.wake();
      void recurring.close();
      this.fatal(error);
    };
    const recurring = new RecurringJob(this.env, { kind, debt }, (job) => collector.collect(job), onError);
    return recurring;
  }

  private async reclaim(job: Job): Promise<void> {
    for (; ; await job.yield()) {
      const [before, scope] = [this.stats, this.takeScope()];
      const hasMore = await this.engine.reclaimSpace?.(scope);
      const { isFullCompactionRunning, garbageBytes, tableBytes } = this.stats;
      if (!isFullCompactionRunning && !this.mustCompactAll)
        for (const resolve of this.waiting.splice(0)) resolve();
      if (!this.isOverwhelmed) this.onCaughtUp?.();
      if (!hasMore) return;
      const freedBytes =
        job.done + Math.max(0, before.garbageBytes - garbageBytes + before.tableBytes - tableBytes);
      job.progress(freedBytes, garbageBytes === 0 ? 0 : freedBytes + garbageBytes);
    }
  }

  private takeScope(): ReclaimScope {
    if (this.mustCompactAll) {
      this.mustCompactAll = false;
      return 'all';
    }
    if (this.isDiskLow) return 'deleted';
    const nowMs = this.env.monotonicMs();
    if (nowMs < this.nextReviewMs) return 'scheduled';
    this.nextReviewMs = nowMs + this.reviewIntervalMs;
    return 'worthwhile';
  }
}
