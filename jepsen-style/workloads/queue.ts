/**
 * Queues: half of the clients push words, each once, the others wait for them at several queues at a time.
 *
 * When all is healed, what is left is taken out through the nodes in turn, until there is nothing.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { RespReply } from '../../testkit/resp-parser.js';
import { checkQueue } from '../checkers/queue.js';
import type { History, Value } from '../history.js';
import { integerReply, type Request } from '../pinned-client.js';
import { type CheckResult, fail, pass } from '../report.js';
import { clientOf, type Workload, type WorkloadContext } from './workload.js';

const QUEUES = 12;
const QUEUES_A_POP = 3;
const LANES_A_PUSHER = 2;
const WAIT_SECONDS = '1';
/** So that clients wait for words more than words for clients. */
const PUSH_EVERY_MS = 5;
const DRAINED_MS_MAX = 60_000;
/** At each node, for what was left. */
const DRAINERS = 8;
const RETRY_MS = 200;

export class QueueWorkload implements Workload {
  readonly name = 'queue';
  private words = 0;

  async drive(context: WorkloadContext, isOver: () => boolean): Promise<void> {
    const drivers = Array.from({ length: context.clients }, (_, index) => {
      const node = 1 + (Math.floor(index / 2) % context.nodes.length);
      return index % 2 === 0 ? this.push(context, node, isOver) : this.pop(context, node, isOver);
    });
    await Promise.all(drivers);
  }

  /** Not strings: they are emptied by `conclude`. */
  keys(): readonly string[] {
    return [];
  }

  async conclude(context: WorkloadContext): Promise<CheckResult[]> {
    const deadlineMs = performance.now() + DRAINED_MS_MAX;
    const nodes = context.nodes.flatMap((_, at) => Array<number>(DRAINERS).fill(at + 1));
    const emptied = await Promise.all(nodes.map((node) => this.drain(context, node, deadlineMs)));
    if (emptied.includes(false)) return [fail('read-back', 'the queues are not emptied in time')];
    return [pass('emptied', `${QUEUES} queues, through every node`)];
  }

  /** Until nothing is left as this node sees it. */
  private async drain(context: WorkloadContext, node: number, deadlineMs: number): Promise<boolean> {
    const all = Array.from({ length: QUEUES }, (_, at) => queueOf(context, at));
    const client = clientOf(context, node);
    const lane = client.lane();
    let isEmpty = false;
    while (!isEmpty && performance.now() < deadlineMs) {
      const result = await client.perform(lane, popOf(all, '0.1'));
      isEmpty = result.kind === 'ok' && result.value === null;
      if (result.kind !== 'ok') await sleep(RETRY_MS);
    }
    client.close();
    return isEmpty;
  }

  judge(history: History): CheckResult[] {
    return checkQueue(history.operations);
  }

  private async push(context: WorkloadContext, node: number, isOver: () => boolean): Promise<void> {
    const client = clientOf(context, node);
    const drive = async (): Promise<void> => {
      const lane = client.lane();
      while (!isOver()) {
        const key = queueOf(context, context.random.below(QUEUES));
        const value = `word ${++this.words}`;
        const args = ['RPUSH', key, value];
        await client.perform(lane, { f: 'push', key, value, args, valueOf: integerReply });
        await sleep(PUSH_EVERY_MS);
      }
    };
    await Promise.all(Array.from({ length: LANES_A_PUSHER }, drive));
    client.close();
  }

  /** One connection each: who waits holds up what is sent behind. */
  private async pop(context: WorkloadContext, node: number, isOver: () => boolean): Promise<void> {
    const client = clientOf(context, node);
    const lane = client.lane();
    while (!isOver()) {
      const from = context.random.below(QUEUES);
      const keys = Array.from({ length: QUEUES_A_POP }, (_, at) => queueOf(context, (from + at) % QUEUES));
      await client.perform(lane, popOf(keys, WAIT_SECONDS));
    }
    client.close();
  }
}

function queueOf({ prefix }: WorkloadContext, at: number): string {
  return `${prefix}:queue:${at}`;
}

function popOf(keys: readonly string[], seconds: string): Request {
  return { f: 'pop', key: keys[0]!, value: null, args: ['BLPOP', ...keys, seconds], valueOf: wordIn };
}

function wordIn(reply: RespReply): Value | undefined {
  if (reply.kind === 'null') return null;
  const word = reply.kind === 'array' ? reply.items[1] : undefined;
  return word?.kind === 'bulk' ? word.text : undefined;
}
