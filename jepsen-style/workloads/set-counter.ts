/**
 * The `set-counter` workload: unique keys that are written once, and a few counters that all clients
 * increment.
 *
 * Both are checked in linear time, so every operation of a long run can be verified. Some operations read a
 * recently written key, usually through another node, to detect writes that disappear only temporarily.
 */
import { checkCounter } from '../checkers/counter.js';
import { checkSet } from '../checkers/set.js';
import type { History } from '../history.js';
import { integerReply, okReply, type Request, readRequest } from '../pinned-client.js';
import type { CheckResult } from '../report.js';
import { driveClients, type Workload, type WorkloadContext } from './workload.js';

const COUNTERS = 20;
const PROCESSES_PER_CLIENT = 4;
/** A read picks among this many of the latest keys. */
const RECENT_KEYS = 200;

export class SetCounterWorkload implements Workload {
  readonly name = 'set-counter';
  private readonly written: string[] = [];
  private readonly counters: string[] = [];

  async drive(context: WorkloadContext, isOver: () => boolean): Promise<void> {
    for (let index = this.counters.length; index < COUNTERS; index++)
      this.counters.push(`${context.prefix}:counter:${index}`);
    await driveClients(context, PROCESSES_PER_CLIENT, isOver, () => this.nextRequest(context));
  }

  keys(): readonly string[] {
    return [...this.written, ...this.counters];
  }

  check(history: History): CheckResult[] {
    const isCounter = (key: string): boolean => key.includes(':counter:');
    return [
      ...checkSet(history.operations.filter((operation) => !isCounter(operation.key))),
      ...checkCounter(history.operations.filter((operation) => isCounter(operation.key))),
    ];
  }

  private nextRequest({ prefix, random }: WorkloadContext): Request {
    const roll = random.below(10);
    if (roll < 3) {
      const key = this.counters[random.below(COUNTERS)]!;
      return { f: 'increment', key, value: 1, args: ['INCR', key], valueOf: integerReply };
    }
    if (roll === 3 && this.written.length > 0) {
      const back = random.below(Math.min(RECENT_KEYS, this.written.length));
      return readRequest(this.written[this.written.length - 1 - back]!);
    }
    const number = this.written.length;
    const key = `${prefix}:set:${number}`;
    const value = `element ${number}`;
    this.written.push(key);
    return { f: 'write', key, value, args: ['SET', key, value], valueOf: okReply };
  }
}
