/**
 * Paces the storage engine's background work, which frees the disk space of overwritten and deleted rows: the
 * garbage collection of the value log, and the compaction of deleted ranges (`Engine.reclaimSpace`).
 *
 * The work runs in small steps, with pauses that leave most of the time to clients. The pauses shrink as
 * garbage builds up under heavy writes, and are skipped while disk space is low or an operator is waiting for
 * a full compaction.
 */
import type { Env } from '../../runtime/env.js';
import type { Engine, ReclaimScope } from '../../storage/engine/engine.js';
import { EngineReopened } from '../../storage/engine/reopening-engine.js';

/** A step is followed by a pause that is this many times as long. */
const PAUSE_RATIO = 1.5;
const PAUSE_MS_MAX = 2000;
/** At this garbage pressure, steps run without pauses. */
const UNPACED_PRESSURE = 0.1;

export class SpaceReclaimer {
  isDiskLow = false;
  /** The engine does not know what an earlier process deleted, so a node that starts with low disk space compacts everything. */
  private hasDiskSample = false;
  private mustCompactAll = false;
  /** The callers of `compactAll` whose compaction has not started yet, and those whose compaction is running. */
  private requested: (() => void)[] = [];
  private started: (() => void)[] = [];
  private nextReviewMs = 0;
  private running: Promise<void> | undefined;
  private endPause: (() => void) | undefined;
  private closed = false;

  /** The engine is asked to look for new work once per `reviewIntervalMs`. */
  constructor(
    private readonly env: Pick<Env, 'monotonicMs' | 'after'>,
    private readonly engine: Engine,
    private readonly reviewIntervalMs: number,
    private readonly fatal: (error: unknown) => void,
  ) {}

  setDiskLow(isLow: boolean): void {
    if (!this.hasDiskSample && isLow) this.mustCompactAll = true;
    this.hasDiskSample = true;
    this.isDiskLow = isLow;
  }

  /** Runs steps until the engine has no more work. Called after each checkpoint round. */
  wake(): void {
    if (this.closed || this.engine.reclaimSpace === undefined) return;
    this.running ??= this.runSteps().then(
      () => {
        this.running = undefined;
        if (this.requested.length > 0) this.wake();
      },
      (error) => this.fatal(error),
    );
  }

  /** Frees all the space that can be freed now. Resolves when that is done, or the node shuts down. */
  compactAll(): Promise<void> {
    if (this.closed || this.engine.reclaimSpace === undefined) return Promise.resolve();
    this.mustCompactAll = true;
    const done = new Promise<void>((resolve) => this.requested.push(resolve));
    this.endPause?.();
    this.wake();
    return done;
  }

  async close(): Promise<void> {
    this.closed = true;
    this.endPause?.();
    await this.running;
    for (const resolve of [...this.requested.splice(0), ...this.started.splice(0)]) resolve();
  }

  private async runSteps(): Promise<void> {
    for (let hasMore = true; hasMore && !this.closed; ) {
      const startedMs = this.env.monotonicMs();
      hasMore = await this.engine.reclaimSpace!(this.takeScope(startedMs)).catch(ignoreReopening);
      const stats = this.engine.stats?.();
      if (!stats?.isFullCompactionRunning) for (const resolve of this.started.splice(0)) resolve();
      const isUrgent = this.isDiskLow || this.requested.length + this.started.length > 0;
      const ratio = isUrgent ? 0 : PAUSE_RATIO * (1 - (stats?.garbagePressure ?? 0) / UNPACED_PRESSURE);
      if (hasMore && ratio > 0 && !this.closed)
        await this.pause(ratio * (this.env.monotonicMs() - startedMs));
    }
  }

  private takeScope(nowMs: number): ReclaimScope {
    if (this.mustCompactAll) {
      this.mustCompactAll = false;
      this.started = this.started.concat(this.requested.splice(0));
      return 'all';
    }
    if (this.isDiskLow) return 'deleted';
    if (nowMs < this.nextReviewMs) return 'scheduled';
    this.nextReviewMs = nowMs + this.reviewIntervalMs;
    return 'worthwhile';
  }

  private pause(delayMs: number): Promise<void> {
    return new Promise((resolve) => {
      const timer = this.env.after(Math.min(delayMs, PAUSE_MS_MAX), resolve);
      this.endPause = () => {
        timer.cancel();
        resolve();
      };
    });
  }
}

/** The engine was reopened after the disk filled up. The next round resumes the work. */
function ignoreReopening(error: unknown): false {
  if (error instanceof EngineReopened) return false;
  throw error;
}
