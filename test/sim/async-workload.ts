/**
 * Workload for an async table. Writes of many kinds carry unique values, so that each one can be traced in
 * the logs.
 *
 * Replies are not checked here. `checks/lost-writes.ts` verifies that the table loses writes only in a
 * failover.
 */

import type { Reply } from '../../src/resp/reply.js';
import type { Random } from '../../src/runtime/random.js';
import type { Outcome } from './history.js';
import type { Command } from './workload.js';

export const ASYNC_TABLE = 'quick';

export interface AsyncSettings {
  readonly slots: number;
  readonly replicas: number;
  readonly keys: number;
  readonly flushes: boolean;
}

const LIST_ITEM_BYTES = 1400;
const TTL_MS_MAX = 500;
const WAIT_MS_MAX = 300;

export class AsyncWorkload {
  commandCount = 0;
  private unique = 0;

  constructor(
    private readonly settings: AsyncSettings,
    private readonly random: Random,
    private readonly settled: (values: readonly string[], outcome: Outcome) => void,
  ) {}

  next(): Command {
    this.commandCount++;
    const roll = this.random.below(40);
    if (roll < 12) return this.write('SET', this.key('reg'), this.uniqueValue());
    if (roll < 18) return this.write('APPEND', this.key('log'), this.uniqueValue());
    if (roll < 21)
      return this.write('RPUSH', this.key('list'), this.uniqueValue().padEnd(LIST_ITEM_BYTES, '.'));
    if (roll < 24)
      return this.write(
        'SET',
        this.key('ttl'),
        this.uniqueValue(),
        'PX',
        `${1 + this.random.below(TTL_MS_MAX)}`,
      );
    if (roll < 27)
      return this.write('MSET', this.key('reg'), this.uniqueValue(), this.key('reg'), this.uniqueValue());
    if (roll < 30) return this.write('INCR', this.key('count'));
    if (roll < 32) return this.write('DEL', this.key('reg'), this.key('list'));
    if (roll < 34) return this.wait();
    if (roll === 34 && this.settings.flushes) return this.write('FLUSHDB');
    return this.write('GET', this.key('reg'));
  }

  /** Returns a write to the given key, used to check that a slot is available. */
  set(key: string, done: () => void): Command {
    const command = this.write('SET', key, this.uniqueValue());
    return {
      argv: command.argv,
      settle: (outcome, reply) => {
        command.settle(outcome, reply);
        if (outcome === 'done') done();
      },
    };
  }

  private write(...argv: readonly string[]): Command {
    const values = argv.slice(1).filter((argument) => UNIQUE_VALUE.test(argument));
    return {
      argv,
      settle: (outcome) =>
        this.settled(
          values.map((value) => parseUniqueValue(value)!),
          outcome,
        ),
    };
  }

  private wait(): Command {
    const others = this.random.below(this.settings.replicas);
    const argv = ['WAIT', String(others), String(1 + this.random.below(WAIT_MS_MAX))];
    const settle = (outcome: Outcome, reply: Reply | undefined): void => {
      if (outcome === 'done' && reply?.kind !== 'integer')
        throw new Error(`unexpected reply to WAIT: ${reply?.kind}`);
    };
    return { argv, settle };
  }

  private key(kind: string): string {
    return `quick-${kind}${this.random.below(this.settings.keys)}`;
  }

  private uniqueValue(): string {
    return `x${++this.unique};`;
  }
}

const UNIQUE_VALUE = /^(x\d+);\.*$/;

/** Returns the unique value in an argument, or undefined if it has none. */
export function parseUniqueValue(argument: string): string | undefined {
  return UNIQUE_VALUE.exec(argument)?.[1];
}
