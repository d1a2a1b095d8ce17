/**
 * Transactions over several lists, which lie in different slots: words are appended to some, others are read whole.
 *
 * Lists are new ones after a while, so that reading them stays cheap.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { RespReply } from '../../testkit/resp-parser.js';
import { type AppendTransaction, checkAppends } from '../checkers/append.js';
import { TRANSACTIONS_MIN } from '../checkers/validity.js';
import type { History, Operation } from '../history.js';
import type { Request } from '../pinned-client.js';
import { type CheckResult, fail, invalid, pass } from '../report.js';
import { clientOf, driveLanes, type Workload, type WorkloadContext } from './workload.js';

const LISTS = 6;
const WORDS_A_LIST = 100;
const KEYS_MAX = 4;
const LANES_A_CLIENT = 2;
const READ_MS_MAX = 60_000;
const RETRY_MS = 200;
/** Read at a time in the end. */
const LAST_LISTS = 60;

/** What an operation's value says, as JSON. */
interface Asked {
  readonly appends: AppendTransaction['appends'];
  readonly reads: readonly string[];
}

export class AppendWorkload implements Workload {
  readonly name = 'append';
  readonly operationsMin = TRANSACTIONS_MIN;
  private words = 0;
  private readonly lists = new Set<string>();

  drive(context: WorkloadContext, isOver: () => boolean): Promise<void> {
    return driveLanes(context, LANES_A_CLIENT, isOver, () => requestOf(this.next(context)));
  }

  /** Not strings: `conclude` reads them. */
  keys(): readonly string[] {
    return [];
  }

  async conclude(context: WorkloadContext): Promise<CheckResult[]> {
    const deadlineMs = performance.now() + READ_MS_MAX;
    const client = clientOf(context, 1);
    const lane = client.lane();
    const left = [...this.lists];
    while (left.length > 0) {
      const result = await client.perform(lane, requestOf({ appends: [], reads: left.slice(0, LAST_LISTS) }));
      if (result.kind === 'ok') left.splice(0, LAST_LISTS);
      else await sleep(RETRY_MS);
      if (performance.now() > deadlineMs)
        return [fail('read-back', `${left.length} lists are not read in time`)];
    }
    client.close();
    return [pass('lists read', `${this.lists.size}`)];
  }

  judge({ operations }: History): CheckResult[] {
    const transactions = operations.filter(({ outcome }) => outcome !== 'fail').map(transactionOf);
    const summary = `${transactions.length} transactions`;
    const [first, ...others] = checkAppends(transactions);
    if (first !== undefined) return [fail('one order', `${1 + others.length} problems, ${summary}`, first)];
    return [transactions.length > 0 ? pass('one order', summary) : invalid('one order', summary)];
  }

  private next({ prefix, random }: WorkloadContext): Asked {
    const epoch = Math.floor(this.words / (LISTS * WORDS_A_LIST));
    const keys = Array.from({ length: 1 + random.below(KEYS_MAX) }, () => {
      return `${prefix}:list:${epoch}-${random.below(LISTS)}`;
    });
    const [reads, written] = [new Set<string>(), new Set<string>()];
    for (const key of keys) (random.below(2) === 0 ? reads : written).add(key);
    for (const key of written) this.lists.add(key);
    return { appends: [...written].map((key) => ({ key, value: `${++this.words}` })), reads: [...reads] };
  }
}

function requestOf(asked: Asked): Request {
  const { appends, reads } = asked;
  return {
    f: 'append',
    key: appends[0]?.key ?? reads[0]!,
    value: JSON.stringify(asked),
    before: [
      ['MULTI'],
      ...appends.map(({ key, value }) => ['RPUSH', key, value]),
      ...reads.map((key) => ['LRANGE', key, '0', '-1']),
    ],
    args: ['EXEC'],
    valueOf: (reply) => {
      const count = appends.length + reads.length;
      if (reply.kind !== 'array' || reply.items.length !== count) return undefined;
      return JSON.stringify(reply.items.slice(appends.length).map(wordsOf));
    },
  };
}

function wordsOf(reply: RespReply): readonly string[] {
  return reply.kind === 'array' ? reply.items.map((item) => (item.kind === 'bulk' ? item.text : '?')) : ['?'];
}

function transactionOf({ node, input, output, start, end }: Operation): AppendTransaction {
  const { appends, reads } = JSON.parse(String(input)) as Asked;
  const found = output === null ? [] : (JSON.parse(String(output)) as readonly (readonly string[])[]);
  return {
    ...{ label: `[${start}..${end}] through node ${node}`, start, end, appends },
    reads: found.map((values, at) => ({ key: reads[at]!, values })),
  };
}
