/**
 * A queue in which queries wait for their turn. Without it, many large queries share the memory and the time until all of
 * them fail. Each query that runs out of memory halves the number that run at once, and any other raises it by one.
 */

import { CommandError } from '../commands/core/command-spec.js';
import type { Env } from '../runtime/env.js';
import { OUT_OF_MEMORY_PREFIX } from '../runtime/memory/account.js';
import { TIMEOUT_MESSAGE } from './messages.js';

const LIMIT_MIN = 2;
const WAITING_MAX = 100_000;

export class ConcurrencyLimiter {
  private readonly waiting = new Set<() => void>();
  private limit: number;
  running = 0;

  constructor(
    private readonly env: Pick<Env, 'after'>,
    private readonly limitMax: number,
  ) {
    this.limit = limitMax;
  }

  async run<Result>(query: () => Promise<Result>, waitMsMax?: number): Promise<Result> {
    if (this.running < this.limit) this.running++;
    else await this.waitForTurn(waitMsMax);
    let isOverloaded = false;
    try {
      return await query();
    } catch (error) {
      isOverloaded = error instanceof Error && error.message.startsWith(OUT_OF_MEMORY_PREFIX);
      throw error;
    } finally {
      this.limit = isOverloaded
        ? Math.max(LIMIT_MIN, this.limit >> 1)
        : Math.min(this.limitMax, this.limit + 1);
      this.running--;
      while (this.running < this.limit && this.waiting.size > 0) this.waiting.values().next().value!();
    }
  }

  private waitForTurn(waitMsMax: number | undefined): Promise<void> {
    if (this.waiting.size >= WAITING_MAX)
      throw new CommandError('TRYAGAIN too many queries are waiting on the node');
    return new Promise((resolve, reject) => {
      const start = (): void => {
        this.waiting.delete(start);
        this.running++;
        timer?.cancel();
        resolve();
      };
      const timer =
        waitMsMax === undefined
          ? undefined
          : this.env.after(waitMsMax, () => {
              this.waiting.delete(start);
              reject(new CommandError(TIMEOUT_MESSAGE));
            });
      this.waiting.add(start);
    });
  }
}
