/** MULTI, EXEC, DISCARD: the connection queues the commands in between (node/clients/transaction.ts). */
import { bulk } from '../../resp/reply.js';
import { CONNECTION_FLAGS, traits } from '../core/command-flags.js';
import type { LocalRow, ReadRow } from '../core/command-spec.js';
import { keys, keysFrom } from '../core/key-specs.js';

const QUICK = [...CONNECTION_FLAGS, 'fast', 'allow_busy'] as const;

const multi = {
  name: 'multi',
  summary: 'Starts a transaction.',
  since: '1.2.0',
  group: 'transactions',
  complexity: 'O(1)',
  arity: 1,
  ...traits('transaction', QUICK),
  inTransaction: 'begins',
  local: (session) => session.transaction.begin(),
} as const satisfies LocalRow;

const exec = {
  name: 'exec',
  summary: 'Executes all commands in a transaction.',
  since: '1.2.0',
  group: 'transactions',
  complexity: 'Depends on commands in the transaction',
  arity: 1,
  ...traits('transaction', [...CONNECTION_FLAGS, 'skip_slowlog']),
  inTransaction: 'runs',
  local: (session) => session.runTransaction(),
} as const satisfies LocalRow;

const discard = {
  name: 'discard',
  summary: 'Discards a transaction.',
  since: '2.0.0',
  group: 'transactions',
  complexity: 'O(N), when N is the number of queued commands',
  arity: 1,
  ...traits('transaction', QUICK),
  inTransaction: 'drops',
  local: (session) => session.transaction.discard(),
} as const satisfies LocalRow;

const watch = {
  name: 'watch',
  summary: 'Monitors changes to keys to determine the execution of a transaction.',
  since: '2.2.0',
  level: 2,
  group: 'transactions',
  complexity: 'O(1) for every key.',
  arity: -2,
  ...traits('transaction', QUICK),
  keys: keys(keysFrom(1, 'RO')),
  policy: { request: 'special', response: 'special' },
  inTransaction: 'guards',
  // Asked of each slot; the connection keeps the answers for its EXEC.
  read: (view, args) => bulk(view.watch(args.slice(1))),
} as const satisfies ReadRow;

const unwatch = {
  name: 'unwatch',
  summary: 'Forgets about watched keys of a transaction.',
  since: '2.2.0',
  group: 'transactions',
  complexity: 'O(1)',
  arity: 1,
  ...traits('transaction', QUICK),
  local: (session) => session.transaction.unwatch(),
} as const satisfies LocalRow;

export const transactionRows = [multi, exec, discard, watch, unwatch] as const;
