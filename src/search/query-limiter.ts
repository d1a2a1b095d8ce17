/**
 * An adaptive limit on the queries that a node coordinates at once (additive increase, multiplicative decrease).
 * Without it, many large queries share the memory and the time until all of them fail.
 */
import { CommandError } from '../commands/core/command-spec.js';
import type { Env } from '../runtime/env.js';
import { OUT_OF_MEMORY_PREFIX } from '../runtime/memory/account.js';
import { WaitQueue } from '../runtime/memory/wait-queue.js';
import { TIMEOUT_MS_MAX } from './query/sources.js';

const LIMIT_MIN = 2;
const LIMIT_MAX = 4096;
const SLOW_MS = TIMEOUT_MS_MAX / 2;

export class QueryLimiter {
  private readonly queue: WaitQueue;
  private limit = LIMIT_MAX;
  private running = 0;

  constructor(private readonly env: Pick<Env, 'after' | 'monotonicMs'>) {
    this.queue = new WaitQueue(env);
  }

  async run<Result>(query: () => Promise<Result>): Promise<Result> {
    if (this.running < this.limit && !this.queue.isBlocked) this.running++;
    else await this.waitForTurn();
    const startedMs = this.env.monotonicMs();
    let isOverloaded = false;
    try {
      return await query();
    } catch (error) {
      isOverloaded = error instanceof Error && error.message.startsWith(OUT_OF_MEMORY_PREFIX);
      throw error;
    } finally {
      isOverloaded ||= this.env.monotonicMs() - startedMs > SLOW_MS;
      this.limit = isOverloaded ? Math.max(LIMIT_MIN, this.limit >> 1) : Math.min(LIMIT_MAX, this.limit + 1);
      this.running--;
    }
  }

  private waitForTurn(): Promise<void> {
    return new Promise((resolve, reject) => {
      const leave = this.queue.add({
        isReady: () => this.running < this.limit,
        run: (hasPermit) => {
          leave();
          if (!hasPermit)
            return reject(new CommandError('TRYAGAIN too many large queries are running on the node'));
          this.running++;
          resolve();
        },
      });
    });
  }
}
