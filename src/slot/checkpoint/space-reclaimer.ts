/**
 * Decides when the storage engine compacts ranges of deleted rows to free their disk space
 * (`storage/engine/level-reclaim.ts`).
 *
 * LevelDB frees the space of a deleted row (key-value pair) only in a compaction, which normally only new
 * writes trigger. The engine therefore compacts on request, one *slice* (a key range of limited size) per
 * call.
 *
 * Compactions are scheduled only while disk space is low. Once there is enough space again, the compactions
 * that are already scheduled continue at one slice per checkpoint round.
 */
import type { Env } from '../../runtime/env.js';
import type { Engine, ReclaimScope } from '../../storage/engine/engine.js';

/** A round starts no further slice after this long, so that the next checkpoint can write new deletions. */
const ROUND_MS_MAX = 1000;

export class SpaceReclaimer {
  isDiskLow = false;
  /**
   * Undefined until the first free space sample. The engine does not know what an earlier process deleted, so
   * a node that starts with low disk space compacts everything.
   */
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

  /**
   * Compacts at least one slice if any is scheduled, and more while disk space is low and `mayContinue`
   * allows.
   */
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
