/**
 * Decides whether a cache miss may be served by an *inline read*: a synchronous read on the event loop.
 *
 * If the operating system has the data cached, such a read takes a fraction of the time that a trip through the
 * thread pool and a restart of the command would. If the data is on disk, it blocks all other clients. Node.js
 * cannot ask which is the case, so the policy goes by how long recent reads took. The time by which they
 * exceeded the target is a *debt*, which faster reads and the passage of time pay off. Inline reads are
 * suspended while the debt is too high, so waiting for a slow disk takes only a small share of the event
 * loop's time.
 *
 * A read is also slow if the thread loses its core or collects garbage. Suspending inline reads then would add work
 * to a machine that is already short of CPU, so such a read counts only if it was very slow, and only a little.
 */
import type { Env } from '../../../runtime/env.js';

/** Further uncached keys of one request go to the thread pool, where they are read in parallel. */
export const INLINE_KEYS_MAX = 64;
/** The same for the pages of one attempt, which may be much larger. */
export const INLINE_PAGES_MAX = 24;
/** A batch cannot be interrupted, so this limits how long it blocks if its data is no longer cached. */
const BATCH_ROWS_MAX = 16;
const DEBT_MS_MAX = 5;
/** The share of time that may be spent waiting for the disk. */
const WAITING_SHARE = 0.05;
/** The most that a read adds to the debt if no disk was read. It is not 0, because some file systems report no reads. */
const CACHED_EXCESS_MS_MAX = 0.25;
/** Counting the disk reads takes a system call. */
const DISK_SAMPLE_MS = 2;

/** `manyCores` allows for the page cache only. `twoCores` allows for reading both a pointer and its value from a local SSD. */
const TARGET_MICROS = { manyCores: 60, twoCores: 360 };

/** Returns the default target. Waiting for a fast disk takes half the CPU time of an asynchronous read, which matters with few cores. */
export function inlineReadMicrosFor(cores: number): number {
  return Math.max(TARGET_MICROS.manyCores, Math.floor(TARGET_MICROS.twoCores * Math.min(1, 2 / cores)));
}

export class InlineReads {
  /** How many rows may be read between `begin` and `end`. It doubles while reads are fast. */
  batchRows = 1;
  private debtMs = 0;
  private updatedAtMs = 0;
  private disk = { reads: -1, isActive: true, sampledAtMs: Number.NEGATIVE_INFINITY };

  /** Without a target, or with a target of 0, there are no inline reads. */
  constructor(private readonly settings: { readonly inlineReadMicros?: number }) {}

  get isEnabled(): boolean {
    return (this.settings.inlineReadMicros ?? 0) > 0;
  }

  /** Like `begin`, as of its latest call. */
  get wasAllowed(): boolean {
    return this.isEnabled && this.debtMs < DEBT_MS_MAX;
  }

  /** Returns the start time to pass to `end` if an inline read is allowed now. */
  begin(env: Pick<Env, 'monotonicMs'>): number | undefined {
    if (!this.isEnabled) return undefined;
    const nowMs = env.monotonicMs();
    this.debtMs = Math.max(0, this.debtMs - WAITING_SHARE * (nowMs - this.updatedAtMs));
    this.updatedAtMs = nowMs;
    return this.debtMs < DEBT_MS_MAX ? nowMs : undefined;
  }

  end(env: Pick<Env, 'monotonicMs' | 'diskReads'>, startedMs: number, rows = 1): void {
    const nowMs = env.monotonicMs();
    let excessMs = nowMs - startedMs - (rows * this.settings.inlineReadMicros!) / 1000;
    if (excessMs > 0 && env.diskReads !== undefined) {
      const isVerySlow = excessMs > CACHED_EXCESS_MS_MAX;
      if (isVerySlow || nowMs - this.disk.sampledAtMs >= DISK_SAMPLE_MS) {
        const reads = env.diskReads();
        this.disk = { reads, isActive: reads !== this.disk.reads, sampledAtMs: nowMs };
      }
      if (!this.disk.isActive) excessMs = isVerySlow ? CACHED_EXCESS_MS_MAX : 0;
    }
    this.debtMs = Math.max(0, this.debtMs + excessMs);
    this.batchRows = excessMs > 0 ? 1 : Math.min(BATCH_ROWS_MAX, 2 * this.batchRows);
  }
}
