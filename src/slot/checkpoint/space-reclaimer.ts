/**
 * Decides when the engine compacts the ranges of deleted rows to return their disk space (storage/engine/level-reclaim.ts).
 *
 * Compactions are scheduled only while the disk is low. Once it has room again, the scheduled ones continue at one slice per round.
 */
import type { Env } from '../../runtime/env.js';
import type { Engine, ReclaimScope } from '../../storage/engine/engine.js';

/** A round starts no further slice after this time, so that the next checkpoint can bring new deletions. */
const ROUND_MS_MAX = 1000;

export class SpaceReclaimer {
  isDiskLow = false;
  /** Undefined until the first sample. The engine does not know the deletions of an earlier process, so a start on a low disk compacts everything. */
  private mustCompactAll: boolean | undefined;
  private isActive = false;

  constructor(
    private readonly env: Pick<Env, 'monotonicMs'>,
    private readonly engine: Engine,
  ) {}

  setDiskLow(isLow: boolean): void {
    this.isDiskLow = isLow;
    this.mustCompactAll = isLow && (this.mustCompactAll ?? true);
  }

  /** Compacts at least one slice if any is due, and further ones while the disk is low and `mayContinue` allows. */
  async runRound(mayContinue: () => boolean): Promise<void> {
    if (!this.isDiskLow && !this.isActive) return;
    const deadlineMs = this.env.monotonicMs() + ROUND_MS_MAX;
    do {
      this.isActive = (await this.engine.reclaimSpace?.(this.takeScope())) ?? false;
    } while (this.isActive && this.isDiskLow && this.env.monotonicMs() < deadlineMs && mayContinue());
  }

  private takeScope(): ReclaimScope {
    if (!this.mustCompactAll) return this.isDiskLow ? 'deleted' : 'scheduled';
    this.mustCompactAll = false;
    return 'all';
  }
}
