/**
 * Runs synchronous code over runs whose blocks may be on disk. Like a command that meets a page fault, a *step* that needs
 * a missing block is interrupted, and is called again after the load. A step must therefore read before it changes
 * anything, or keep its own progress. The same mechanism ends a time slice.
 */

import { type Env, isLoopBudgetSpent, yieldToEventLoop } from '../../runtime/env.js';
import type { IndexHost } from '../../slot/model/secondary-index.js';
import type { BlockCache } from './block-cache.js';
import { blockRow, type Run } from './run.js';

/** The clock is read after this much work. One unit is about the cost of reading one list entry. */
const WORK_PER_CHECK = 2048;
const BLOCK_WORK = 512;
const LONG_ITERATION_MS = 12;
const SKIPPED_TURNS_MAX = 3;
/** A task keeps this many of the blocks that it has loaded, whatever the cache does. */
const RECENT_BLOCKS = 256;
const READ_AHEAD_BLOCKS = 12;

/** It has no state, which saves capturing a stack trace each time. */
const INTERRUPT = new Error('a step was interrupted outside its task');

/** Returns a promise if the task must wait, and throws to cancel it. */
export type Pause = () => Promise<void> | undefined;

export type BlockSource = Pick<IndexHost, 'readNow' | 'read' | 'readAhead'>;

/**
 * Returns a `Pause` that yields when the event loop is busy, but only after the caller has had a slice of its own. Tasks that
 * share a slice divide it, and pass up a few turns in iterations that are already long, as during a garbage collection.
 */
export function timeSlices(env: Env, sliceMs: number, sharers = { running: 1 }): Pause {
  let startedMs = env.monotonicMs();
  const nextTurn = async (): Promise<void> => {
    await yieldToEventLoop(env);
    const skipsMax = Math.min(SKIPPED_TURNS_MAX, sharers.running - 1);
    for (let skipped = 0; skipped < skipsMax && env.loopIterationMs() > LONG_ITERATION_MS; skipped++)
      await yieldToEventLoop(env);
    startedMs = env.monotonicMs();
  };
  return () => {
    if (!isLoopBudgetSpent(env) || env.monotonicMs() - startedMs < sliceMs / Math.max(1, sharers.running))
      return undefined;
    return nextTurn();
  };
}

export class Task {
  /** Set while the task reads runs of several blocks, so that the first missing one brings the others along. */
  readsAhead = false;
  private credit = WORK_PER_CHECK;
  private missing: readonly [Run, number] | undefined;
  /** Holds every block that the current step has loaded, so that it makes progress however small the cache is. */
  private recent = new Map<Run, Map<number, Buffer>>();
  private recentCount = 0;

  /** A task that reads everything once passes no cache. */
  constructor(
    private readonly source: BlockSource,
    readonly pause: Pause,
    private readonly cache?: BlockCache,
  ) {}

  block(run: Run, number: number): Buffer {
    if (run.blocks !== undefined) return run.blocks[number]!;
    const cached = run.cached.get(number);
    if (cached === undefined) return this.recent.get(run)?.get(number) ?? this.loadNow(run, number);
    cached.wasUsed = true;
    return cached.bytes;
  }

  spend(work: number): void {
    this.credit -= work;
  }

  endSlice(): void {
    this.credit = Math.min(0, this.credit);
  }

  /** May interrupt the step. A long loop calls it after it has saved some progress. */
  tick(): void {
    if (--this.credit < 0) throw INTERRUPT;
  }

  /** Calls `step` until it returns false. */
  async repeat(step: () => boolean): Promise<void> {
    while (this.runSlice(step)) {
      const waiting = this.missing === undefined ? this.pause() : this.loadMissing(this.missing);
      if (waiting !== undefined) await waiting;
      this.credit = WORK_PER_CHECK;
    }
  }

  /**
   * Counts one unit of work, and returns false if the step should return. A hot loop belongs in a method that calls this, because
   * V8 discards the optimized code of a closure in each full garbage collection.
   */
  mayContinue(): boolean {
    return --this.credit > 0 && this.recentCount <= RECENT_BLOCKS;
  }

  /** Runs a single step. */
  async attempt<Result>(step: () => Result): Promise<Result> {
    let result!: Result;
    await this.repeat(() => {
      result = step();
      return false;
    });
    return result;
  }

  /** Each visit is a step. */
  forEach<Item>(items: ArrayLike<Item>, visit: (item: Item, at: number) => unknown): Promise<void> {
    let at = 0;
    return this.repeat(() => {
      if (at === items.length) return false;
      visit(items[at]!, at);
      this.credit -= 8;
      at++;
      return true;
    });
  }

  /** Returns false if there are no more steps. */
  private runSlice(step: () => boolean): boolean {
    try {
      while (this.credit-- > 0) {
        const hasMore = step();
        this.onProgress();
        if (!hasMore) return false;
      }
    } catch (error) {
      if (error !== INTERRUPT) throw error;
      if (this.missing === undefined) this.onProgress();
    }
    return true;
  }

  private onProgress(): void {
    if (this.recentCount > RECENT_BLOCKS) [this.recent, this.recentCount] = [new Map(), 0];
  }

  private loadNow(run: Run, number: number): Buffer {
    const bytes =
      this.credit < -8 * WORK_PER_CHECK ? undefined : this.source.readNow(blockRow(run.name!, number));
    if (bytes !== undefined) return this.keep(run, number, bytes);
    this.missing = [run, number];
    throw INTERRUPT;
  }

  /** The second of two consecutive blocks brings the following ones along. */
  private async loadMissing([run, number]: readonly [Run, number]): Promise<void> {
    this.missing = undefined;
    const isLoaded = (other: number): boolean =>
      run.cached.has(other) || this.recent.get(run)?.has(other) === true;
    const count = this.readsAhead || this.recent.get(run)?.has(number - 1) ? READ_AHEAD_BLOCKS : 0;
    const ahead = Array.from({ length: count }, (_, at) => number + 1 + at).filter(
      (other) => !isLoaded(other),
    );
    const [bytes, later = []] = await Promise.all([
      this.source.read(blockRow(run.name!, number)),
      ahead.length === 0 ? [] : this.source.readAhead?.(ahead.map((other) => blockRow(run.name!, other))),
    ]);
    this.keep(run, number, bytes);
    for (const [at, block] of later.entries()) if (block !== undefined) this.keep(run, ahead[at]!, block);
    await this.pause();
  }

  private keep(run: Run, number: number, bytes: Buffer): Buffer {
    this.credit -= BLOCK_WORK;
    this.cache?.add(run.cached, number, bytes);
    this.recent.getOrInsertComputed(run, () => new Map()).set(number, bytes);
    this.recentCount++;
    return bytes;
  }
}
