/**
 * Decides whether a cache miss may be served by an *inline read*: a synchronous read on the event loop.
 *
 * If the operating system has the data cached, such a read takes a fraction of the time that a trip through the
 * thread pool and a restart of the command would. If the data is on disk, it blocks all other clients. Node.js
 * cannot ask which is the case, so the policy goes by how long recent reads took. The time by which they
 * exceeded the target is a *debt*, which faster reads and the passage of time pay off. Inline reads are
 * suspended while the debt is too high, so waiting for a slow disk takes only a small share of the event
 * loop's time.
 */
import { type Env, isLoopBudgetSpent } from '../../../runtime/env.js';

/** Further uncached keys of one request go to the thread pool, where they are read in parallel. */
export const INLINE_KEYS_MAX = 64;
/** The same for the pages of one attempt, which may be much larger. */
export const INLINE_PAGES_MAX = 24;
const DEBT_MS_MAX = 5;
/** The share of time that may be spent waiting for the disk. */
const WAITING_SHARE = 0.05;

export class InlineReads {
  private debtMs = 0;
  private updatedAtMs = 0;

  /** Without a target, or with a target of 0, there are no inline reads. */
  constructor(private readonly settings: { readonly inlineReadMicros?: number }) {}

  get isEnabled(): boolean {
    return (this.settings.inlineReadMicros ?? 0) > 0;
  }

  /** Returns the start time to pass to `end` if an inline read is allowed now. */
  begin(env: Pick<Env, 'monotonicMs' | 'loopIterationMs'>): number | undefined {
    if (!this.isEnabled || isLoopBudgetSpent(env)) return undefined;
    const nowMs = env.monotonicMs();
    this.debtMs = Math.max(0, this.debtMs - WAITING_SHARE * (nowMs - this.updatedAtMs));
    this.updatedAtMs = nowMs;
    return this.debtMs < DEBT_MS_MAX ? nowMs : undefined;
  }

  end(env: Pick<Env, 'monotonicMs'>, startedMs: number): void {
    const excessMs = env.monotonicMs() - startedMs - this.settings.inlineReadMicros! / 1000;
    this.debtMs = Math.max(0, this.debtMs + excessMs);
  }
}
