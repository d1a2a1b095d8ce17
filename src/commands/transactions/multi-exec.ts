/**
 * Transaction commands: MULTI, EXEC, DISCARD, WATCH and UNWATCH. The connection queues the commands between
 * MULTI and EXEC (`node/clients/transaction.ts`).
 */
import { bulk } from '../../resp/reply.js';
import { CONNECTION_FLAGS, flagsAndCategories } from '../core/command-flags.js';
import type { LocalCommand, ReadCommand } from '../core/command-spec.js';
import { keys, keysFrom } from '../core/key-specs.js';

const FAST_FLAGS = [...CONNECTION_FLAGS, 'fast', 'allow_busy'] as const;

const multi = {
  name: 'multi',
  summary: 'Starts a transaction.',
  since: '1.2.0',
  group: 'transactions',
  complexity: 'O(1)',
  arity: 1,
  ...flagsAndCategories('transaction', FAST_FLAGS),
  transactionRole: 'multi',
  local: (session) => session.transaction.begin(),
} as const satisfies LocalCommand;

const exec = {
  name: 'exec',
  summary: 'Executes all commands in a transaction.',
  since: '1.2.0',
  group: 'transactions',
  complexity: 'Depends on commands in the transaction',
  arity: 1,
  ...flagsAndCategories('transaction', [...CONNECTION_FLAGS, 'skip_slowlog']),
  transactionRole: 'exec',
  local: (session) => session.runTransaction(),
} as const satisfies LocalCommand;

const discard = {
  name: 'discard',
  summary: 'Discards a transaction.',
  since: '2.0.0',
  group: 'transactions',
  complexity: 'O(N), when N is the number of queued commands',
  arity: 1,
  ...flagsAndCategories('transaction', FAST_FLAGS),
  transactionRole: 'discard',
  local: (session) => session.transaction.discard(),
} as const satisfies LocalCommand;

const watch = {
  name: 'watch',
  summary: 'Monitors changes to keys to determine the execution of a transaction.',
  since: '2.2.0',
  level: 2,
  group: 'transactions',
  complexity: 'O(1) for every key.',
  arity: -2,
  ...flagsAndCategories('transaction', FAST_FLAGS),
  keys: keys(keysFrom(1, 'RO')),
  policy: { request: 'special', response: 'special' },
  transactionRole: 'watch',
  touches: 'never',
  // Runs on each slot that holds a watched key. The connection keeps the replies for its EXEC.
  isBlind: () => true,
  read: (view, args) => bulk(view.watch(args.slice(1))),
} as const satisfies ReadCommand;

const unwatch = {
  name: 'unwatch',
  summary: 'Forgets about watched keys of a transaction.',
  since: '2.2.0',
  group: 'transactions',
  complexity: 'O(1)',
  arity: 1,
  ...flagsAndCategories('transaction', FAST_FLAGS),
  local: (session) => session.transaction.unwatch(),
} as const satisfies LocalCommand;

export const transactionCommands = [multi, exec, discard, watch, unwatch] as const;
