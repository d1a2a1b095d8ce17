/**
 * The `queue` workload: half of the clients push unique values, and the others block on several queues at a
 * time with BLPOP.
 *
 * After the faults have ended, the queues are drained through all nodes.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { RespReply } from '../../testkit/resp-parser.js';
import { checkQueue } from '../checkers/queue.js';
import type { History, Value } from '../history.js';
import { integerReply, type Request } from '../pinned-client.js';
import { type CheckResult, fail, pass } from '../report.js';
import { createClient, type Workload, type WorkloadContext } from './workload.js';

const QUEUES = 12;
const QUEUES_PER_POP = 3;
const PROCESSES_PER_PUSHER = 2;
const WAIT_SECONDS = '1';
/** Producers are paced, so that consumers often have to block. */
const PUSH_EVERY_MS = 5;
const DRAINED_MS_MAX = 60_000;
/** Number of clients per node that drain the queues at the end. */
const DRAINERS = 8;
const RETRY_MS = 200;

export class QueueWorkload implements Workload {
  readonly name = 'queue';
  private valueCount = 0;

  async drive(context: WorkloadContext, isOver: () => boolean): Promise<void> {
    const drivers = Array.from({ length: context.clients }, (_, index) => {
      const node = 1 + (Math.floor(index / 2) % context.nodes.length);
      return index % 2 === 0 ? this.push(context, node, isOver) : this.pop(context, node, isOver);
    });
    await Promise.all(drivers);
  }

  /** The keys are lists, which `conclude` drains. */
  keys(): readonly string[] {
    return [];
  }

  async conclude(context: WorkloadContext): Promise<CheckResult[]> {
    const deadlineMs = performance.now() + DRAINED_MS_MAX;
    const nodes = context.nodes.flatMap((_, at) => Array<number>(DRAINERS).fill(at + 1));
    const emptied = await Promise.all(nodes.map((node) => this.drain(context, node, deadlineMs)));
    if (emptied.includes(false)) return [fail('read-back', 'timed out draining the queues')];
    return [pass('emptied', `${QUEUES} queues, through every node`)];
  }

  /** Pops until this node reports that all queues are empty. */
  private async drain(context: WorkloadContext, node: number, deadlineMs: number): Promise<boolean> {
    const all = Array.from({ length: QUEUES }, (_, at) => queueKey(context, at));
    const client = createClient(context, node);
    const worker = client.newProcess();
    let isEmpty = false;
    while (!isEmpty && performance.now() < deadlineMs) {
      const result = await client.perform(worker, popRequest(all, '0.1'));
      isEmpty = result.kind === 'ok' && result.value === null;
      if (result.kind !== 'ok') await sleep(RETRY_MS);
    }
    client.close();
    return isEmpty;
  }

  check(history: History): CheckResult[] {
    return checkQueue(history.operations);
  }

  private async push(context: WorkloadContext, node: number, isOver: () => boolean): Promise<void> {
    const client = createClient(context, node);
    const drive = async (): Promise<void> => {
      const worker = client.newProcess();
      while (!isOver()) {
        const key = queueKey(context, context.random.below(QUEUES));
        const value = `word ${++this.valueCount}`;
        const args = ['RPUSH', key, value];
        await client.perform(worker, { f: 'push', key, value, args, valueOf: integerReply });
        await sleep(PUSH_EVERY_MS);
      }
    };
    await Promise.all(Array.from({ length: PROCESSES_PER_PUSHER }, drive));
    client.close();
  }

  /** Each consumer has its own connection, because a blocked command holds up the commands behind it. */
  private async pop(context: WorkloadContext, node: number, isOver: () => boolean): Promise<void> {
    const client = createClient(context, node);
    const worker = client.newProcess();
    while (!isOver()) {
      const from = context.random.below(QUEUES);
      const keys = Array.from({ length: QUEUES_PER_POP }, (_, at) => queueKey(context, (from + at) % QUEUES));
      await client.perform(worker, popRequest(keys, WAIT_SECONDS));
    }
    client.close();
  }
}

function queueKey({ prefix }: WorkloadContext, at: number): string {
  return `${prefix}:queue:${at}`;
}

function popRequest(keys: readonly string[], seconds: string): Request {
  return { f: 'pop', key: keys[0]!, value: null, args: ['BLPOP', ...keys, seconds], valueOf: poppedValue };
}

function poppedValue(reply: RespReply): Value | undefined {
  if (reply.kind === 'null') return null;
  const value = reply.kind === 'array' ? reply.items[1] : undefined;
  return value?.kind === 'bulk' ? value.text : undefined;
}
