/** Limits the time and memory of one aggregation, and lets it share the event loop with other clients. */

import { CommandError } from '../../commands/core/command-spec.js';
import { type Env, isLoopBudgetSpent, yieldToEventLoop } from '../../runtime/env.js';
import { OutOfMemory, type Reservation, SMALL_BYTES } from '../../runtime/memory/account.js';
import { TIMEOUT_MESSAGE } from '../messages.js';
import { sortInSteps } from '../storage/sorting.js';
import { sizeOf, VALUE_BYTES, type Value } from './values.js';

/** Keeps a computed string well below the longest that V8 can create. */
const VALUE_BYTES_MAX = 256 * 1024 * 1024;
/** The clock is read once per this many bytes of work. */
const BYTES_PER_CHECK = 16 * 1024;

/** What an expression needs in order to limit its cost. */
export type Meter = Pick<Budget, 'work' | 'checkRoom'>;

export class Budget {
  /** True if the caller should await `pause`. */
  shouldPause = false;
  private readonly deadlineMs: number;
  private uncheckedBytes = 0;

  constructor(
    readonly env: Env,
    timeoutMs: number,
    private readonly memory: Reservation,
  ) {
    this.deadlineMs = env.monotonicMs() + timeoutMs;
  }

  get remainingMs(): number {
    return this.deadlineMs - this.env.monotonicMs();
  }

  /** Accounts for processing this many bytes. Throws if the deadline has passed. */
  work(bytes = VALUE_BYTES): void {
    this.uncheckedBytes += bytes;
    if (this.uncheckedBytes < BYTES_PER_CHECK) return;
    this.uncheckedBytes = 0;
    if (this.remainingMs < 0) throw new CommandError(TIMEOUT_MESSAGE);
    this.shouldPause = isLoopBudgetSpent(this.env);
  }

  /** Throws unless this much memory is left. */
  checkRoom(bytes: number): void {
    if (bytes > VALUE_BYTES_MAX)
      throw new CommandError('The aggregation needs more than 256 MiB; use fewer documents or properties');
    const { account } = this.memory;
    if (bytes > SMALL_BYTES && !account.hasRoom(bytes)) throw new OutOfMemory(account.reject());
  }

  allocate(bytes: number): void {
    this.checkRoom(bytes);
    this.memory.grow(bytes);
    this.work(bytes);
  }

  free(bytes: number): void {
    this.memory.resize(this.memory.bytes - bytes);
  }

  /** Accounts for a value that stays in memory, and returns it. */
  keep<Kept extends Value>(value: Kept): Kept {
    this.allocate(sizeOf(value));
    return value;
  }

  pause(): Promise<void> {
    this.shouldPause = false;
    return yieldToEventLoop(this.env);
  }

  async forEach<Item>(items: Iterable<Item>, visit: (item: Item) => unknown): Promise<void> {
    for (const item of items) {
      visit(item);
      this.work();
      if (this.shouldPause) await this.pause();
    }
  }

  /** Returns the first `count` items in order. The sort is stable. */
  async sort<Item>(
    items: readonly Item[],
    compare: (a: Item, b: Item) => number,
    count = items.length,
  ): Promise<readonly Item[]> {
    const pause = (): Promise<void> | undefined => {
      this.work(BYTES_PER_CHECK);
      return this.shouldPause ? this.pause() : undefined;
    };
    return (await sortInSteps(items, pause, compare)).slice(0, count);
  }
}
