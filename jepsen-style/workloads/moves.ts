/**
 * A reliable queue across slots. Producers push unique elements, in pipelines and in cross-slot transactions.
 * Workers move them from waiting lists to running lists and on to finished lists, with BLMOVE or with LMOVE
 * in a transaction. In the end every element must be accounted for.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { waitUntil } from '../../testkit/processes.js';
import type { RespReply } from '../../testkit/resp-parser.js';
import { checkElements } from '../checkers/elements.js';
import { TRANSACTIONS_MIN } from '../checkers/validity.js';
import type { History, Value } from '../history.js';
import { integerReply, type Request, readReply } from '../pinned-client.js';
import { type CheckResult, fail, pass } from '../report.js';
import { createClient, type Workload, type WorkloadContext } from './workload.js';

const STAGES = ['waiting', 'running', 'finished'] as const;
type Stage = (typeof STAGES)[number];

const LISTS_PER_STAGE = 6;
/** One client in this many is a producer. */
const PRODUCER_EVERY = 5;
const PIPELINE_DEPTH = 3;
/** Producers are paced, so that workers often have to block. */
const PUSH_PAUSE_MS = 100;
const BLOCK_SECONDS = '0.3';
const RECOVERY_MS_MAX = 60_000;

export class MovesWorkload implements Workload {
  readonly name = 'moves';
  readonly operationsMin = TRANSACTIONS_MIN;
  private elements = 0;

  async drive(context: WorkloadContext, isOver: () => boolean): Promise<void> {
    const drivers = Array.from({ length: context.clients }, async (_, index) => {
      const client = createClient(context, 1 + (index % context.nodes.length));
      const isProducer = index % PRODUCER_EVERY === 0;
      const drive = async (): Promise<void> => {
        const worker = client.newProcess();
        while (!isOver()) {
          await client.perform(worker, isProducer ? this.nextPush(context) : nextMove(context));
          if (isProducer) await sleep(PUSH_PAUSE_MS);
        }
      };
      // A blocking command holds up its connection, so workers do not pipeline.
      await Promise.all(Array.from({ length: isProducer ? PIPELINE_DEPTH : 1 }, drive));
      client.close();
    });
    await Promise.all(drivers);
  }

  /** The keys are lists, which `conclude` reads. */
  keys(): readonly string[] {
    return [];
  }

  /**
   * Through every node, a client that blocks on an empty list must get its reply, and all lists must be
   * readable.
   */
  async conclude(context: WorkloadContext): Promise<CheckResult[]> {
    const empty = Array.from({ length: LISTS_PER_STAGE }, (_, at) => `${context.prefix}:empty:${at}`);
    const waits = empty.map((key, at) => blockingMove('wait', key, listKey(context, 'waiting', at)));
    const failures = await Promise.all(
      context.nodes.map(async (_, index) => {
        const client = createClient(context, index + 1);
        const worker = client.newProcess();
        const failed: string[] = [];
        for (const request of [...waits, readAllLists(context)]) {
          const succeeds = async (): Promise<boolean> =>
            (await client.perform(worker, request)).kind === 'ok';
          if (!(await waitUntil(succeeds, RECOVERY_MS_MAX))) failed.push(`${request.f} on node ${index + 1}`);
        }
        client.close();
        return failed;
      }),
    );
    const unserved = failures.flat();
    if (unserved.length > 0)
      return [fail('served', `no reply after the faults ended: ${unserved.join(', ')}`)];
    return [pass('served', 'every node serves every list, and blocked clients get their reply')];
  }

  check(history: History): CheckResult[] {
    return checkElements(history.operations);
  }

  private nextPush(context: WorkloadContext): Request {
    const push = (): string[] => ['RPUSH', listKey(context, 'waiting'), `e${++this.elements}`];
    const first = push();
    const request = { f: 'push', key: first[1]! };
    if (context.random.below(3) > 0)
      return { ...request, value: first[2]!, args: first, valueOf: integerReply };
    const second = push();
    return {
      ...request,
      value: `${first[2]} ${second[2]}`,
      before: [['MULTI'], first, second],
      args: ['EXEC'],
      valueOf: (reply) => (reply.kind === 'array' && reply.items.length === 2 ? 'done' : undefined),
    };
  }
}

function nextMove(context: WorkloadContext): Request {
  const stage = context.random.below(2);
  const f = stage === 0 ? 'start' : 'finish';
  const [from, to] = [listKey(context, STAGES[stage]!), listKey(context, STAGES[stage + 1]!)];
  if (context.random.below(4) > 0) return blockingMove(f, from, to);
  return {
    f,
    key: to,
    value: from,
    before: [['MULTI'], ['LMOVE', from, to, 'LEFT', 'RIGHT'], ['INCR', `${to}:moves`]],
    args: ['EXEC'],
    valueOf: (reply) =>
      reply.kind === 'array' && reply.items.length === 2 ? readReply(reply.items[0]!) : undefined,
  };
}

function blockingMove(f: string, from: string, to: string): Request {
  const args = ['BLMOVE', from, to, 'LEFT', 'RIGHT', BLOCK_SECONDS];
  return { f, key: to, value: from, args, valueOf: readReply };
}

function readAllLists(context: WorkloadContext): Request {
  const keys = STAGES.flatMap((stage) =>
    Array.from({ length: LISTS_PER_STAGE }, (_, at) => listKey(context, stage, at)),
  );
  const parse = (reply: RespReply): Value | undefined => {
    if (reply.kind !== 'array' || reply.items.length !== keys.length) return undefined;
    const lists = reply.items.map((list, at) => [
      keys[at],
      list.kind === 'array' ? list.items.map(readReply) : [],
    ]);
    return JSON.stringify(Object.fromEntries(lists));
  };
  const before = [['MULTI'], ...keys.map((key) => ['LRANGE', key, '0', '-1'])];
  return { f: 'list', key: keys[0]!, value: null, before, args: ['EXEC'], valueOf: parse };
}

function listKey(
  { prefix, random }: WorkloadContext,
  stage: Stage,
  at = random.below(LISTS_PER_STAGE),
): string {
  return `${prefix}:${stage}:${at}`;
}
