/**
 * The `append` workload: transactions that append unique values to some lists and read other lists in full.
 * The lists belong to different slots.
 *
 * The workload regularly switches to new lists, so that reads stay cheap.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { RespReply } from '../../testkit/resp-parser.js';
import { type AppendTransaction, checkAppends } from '../checkers/append.js';
import { TRANSACTIONS_MIN } from '../checkers/validity.js';
import type { History, Operation } from '../history.js';
import type { Request } from '../pinned-client.js';
import { type CheckResult, fail, invalid, pass } from '../report.js';
import { createClient, driveClients, type Workload, type WorkloadContext } from './workload.js';

const LISTS = 6;
const VALUES_PER_LIST = 100;
const KEYS_MAX = 4;
const PROCESSES_PER_CLIENT = 2;
const READ_MS_MAX = 60_000;
const RETRY_MS = 200;
/** Number of lists read per transaction in the final reads. */
const FINAL_READ_BATCH = 60;

/** The contents of a transaction. It is recorded as JSON in the operation's value. */
interface TxnSpec {
  readonly appends: AppendTransaction['appends'];
  readonly reads: readonly string[];
}

export class AppendWorkload implements Workload {
  readonly name = 'append';
  readonly operationsMin = TRANSACTIONS_MIN;
  private valueCount = 0;
  private readonly lists = new Set<string>();

  drive(context: WorkloadContext, isOver: () => boolean): Promise<void> {
    return driveClients(context, PROCESSES_PER_CLIENT, isOver, () => requestOf(this.next(context)));
  }

  /** The keys are lists, which `conclude` reads. */
  keys(): readonly string[] {
    return [];
  }

  async conclude(context: WorkloadContext): Promise<CheckResult[]> {
    const deadlineMs = performance.now() + READ_MS_MAX;
    const client = createClient(context, 1);
    const worker = client.newProcess();
    const left = [...this.lists];
    while (left.length > 0) {
      const result = await client.perform(
        worker,
        requestOf({ appends: [], reads: left.slice(0, FINAL_READ_BATCH) }),
      );
      if (result.kind === 'ok') left.splice(0, FINAL_READ_BATCH);
      else await sleep(RETRY_MS);
      if (performance.now() > deadlineMs)
        return [fail('read-back', `timed out with ${left.length} lists unread`)];
    }
    client.close();
    return [pass('lists read', `${this.lists.size}`)];
  }

  check({ operations }: History): CheckResult[] {
    const transactions = operations.filter(({ outcome }) => outcome !== 'fail').map(transactionOf);
    const summary = `${transactions.length} transactions`;
    const violation = checkAppends(transactions);
    if (violation !== undefined) return [fail('one order', summary, violation)];
    return [transactions.length > 0 ? pass('one order', summary) : invalid('one order', summary)];
  }

  private next({ prefix, random }: WorkloadContext): TxnSpec {
    const epoch = Math.floor(this.valueCount / (LISTS * VALUES_PER_LIST));
    const keys = Array.from({ length: 1 + random.below(KEYS_MAX) }, () => {
      return `${prefix}:list:${epoch}-${random.below(LISTS)}`;
    });
    const [reads, written] = [new Set<string>(), new Set<string>()];
    for (const key of keys) (random.below(2) === 0 ? reads : written).add(key);
    for (const key of written) this.lists.add(key);
    return {
      appends: [...written].map((key) => ({ key, value: `${++this.valueCount}` })),
      reads: [...reads],
    };
  }
}

function requestOf(spec: TxnSpec): Request {
  const { appends, reads } = spec;
  return {
    f: 'append',
    key: appends[0]?.key ?? reads[0]!,
    value: JSON.stringify(spec),
    before: [
      ['MULTI'],
      ...appends.map(({ key, value }) => ['RPUSH', key, value]),
      ...reads.map((key) => ['LRANGE', key, '0', '-1']),
    ],
    args: ['EXEC'],
    valueOf: (reply) => {
      const count = appends.length + reads.length;
      if (reply.kind !== 'array' || reply.items.length !== count) return undefined;
      return JSON.stringify(reply.items.slice(appends.length).map(listValues));
    },
  };
}

function listValues(reply: RespReply): readonly string[] {
  return reply.kind === 'array' ? reply.items.map((item) => (item.kind === 'bulk' ? item.text : '?')) : ['?'];
}

function transactionOf({ node, input, output, start, end }: Operation): AppendTransaction {
  const { appends, reads } = JSON.parse(String(input)) as TxnSpec;
  const found = output === null ? [] : (JSON.parse(String(output)) as readonly (readonly string[])[]);
  return {
    ...{ label: `[${start}..${end}] through node ${node}`, start, end, appends },
    reads: found.map((values, at) => ({ key: reads[at]!, values })),
  };
}
