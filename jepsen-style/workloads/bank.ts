/**
 * The `bank` workload: transactions transfer money between accounts in different slots, or read all accounts
 * at once. The total must never change.
 */
import { TRANSACTIONS_MIN } from '../checkers/validity.js';
import type { History } from '../history.js';
import type { Request } from '../pinned-client.js';
import { type CheckResult, fail, invalid, pass } from '../report.js';
import { createClient, driveClients, type Workload, type WorkloadContext } from './workload.js';

const ACCOUNTS = 12;
const AMOUNT_MAX = 9;
const PROCESSES_PER_CLIENT = 2;
const SHOWN_MAX = 10;

export class BankWorkload implements Workload {
  readonly name = 'bank';
  readonly operationsMin = TRANSACTIONS_MIN;

  drive(context: WorkloadContext, isOver: () => boolean): Promise<void> {
    return driveClients(context, PROCESSES_PER_CLIENT, isOver, () => nextRequest(context));
  }

  keys(): readonly string[] {
    return [];
  }

  async conclude(context: WorkloadContext): Promise<CheckResult[]> {
    const client = createClient(context, context.nodes.length);
    const last = await client.perform(client.newProcess(), totalRequest(context));
    client.close();
    return [
      last.kind === 'ok' ? pass('last total', 'read') : fail('last total', 'no reply after the faults ended'),
    ];
  }

  /** All accounts start at zero and may go negative, so every total must be zero. */
  check({ operations }: History): CheckResult[] {
    const totals = operations.filter(({ f, outcome }) => f === 'total' && outcome === 'ok');
    const wrong = totals.filter(({ output }) => sumOf(String(output)) !== 0);
    const shown = wrong.slice(0, SHOWN_MAX).map(({ output, start, end }) => `[${start}..${end}] ${output}`);
    const summary = `${totals.length} totals`;
    if (wrong.length > 0) return [fail('bank', `${wrong.length} of ${summary} are wrong`, shown.join('\n'))];
    return [totals.length > 0 ? pass('bank', summary) : invalid('bank', summary)];
  }
}

function nextRequest(context: WorkloadContext): Request {
  const { random } = context;
  if (random.below(3) === 0) return totalRequest(context);
  const from = random.below(ACCOUNTS);
  const to = (from + 1 + random.below(ACCOUNTS - 1)) % ACCOUNTS;
  const amount = `${1 + random.below(AMOUNT_MAX)}`;
  return {
    f: 'transfer',
    key: accountKey(context, from),
    value: `${amount} to ${to}`,
    before: [
      ['MULTI'],
      ['DECRBY', accountKey(context, from), amount],
      ['INCRBY', accountKey(context, to), amount],
    ],
    args: ['EXEC'],
    valueOf: (reply) => (reply.kind === 'array' && reply.items.length === 2 ? 'done' : undefined),
  };
}

function totalRequest(context: WorkloadContext): Request {
  const accounts = Array.from({ length: ACCOUNTS }, (_, at) => accountKey(context, at));
  return {
    f: 'total',
    key: accounts[0]!,
    value: null,
    before: [['MULTI'], ...accounts.map((account) => ['GET', account])],
    args: ['EXEC'],
    valueOf: (reply) => {
      if (reply.kind !== 'array' || reply.items.length !== ACCOUNTS) return undefined;
      return reply.items.map((item) => (item.kind === 'bulk' ? item.text : '0')).join(' ');
    },
  };
}

function accountKey({ prefix }: WorkloadContext, at: number): string {
  return `${prefix}:account:${at}`;
}

function sumOf(balances: string): number {
  return balances.split(' ').reduce((sum, balance) => sum + Number(balance), 0);
}
