/**
 * SYNC, PSYNC and REPLCONF. SYNC supports `redis-cli --rdb`: it sends the selected table as an RDB file and
 * then closes the connection. Redis replicas are rejected, because a table has no single replication stream
 * that they could follow.
 */
import { error, OK } from '../../resp/reply.js';
import { isKeyword } from '../core/arguments.js';
import { flagsAndCategories } from '../core/command-flags.js';
import type { LocalCommand } from '../core/command-spec.js';
import { SYNTAX_ERROR } from '../core/errors.js';

const SYNC_SPEC = {
  group: 'server',
  ...flagsAndCategories([], ['admin', 'noscript', 'no_async_loading', 'no_multi']),
} as const;

const NO_REPLICAS = error(
  'ERR Redis replicas of Talus are not supported; use redis-cli --rdb or talus export to copy the data',
);

const syncCommand = {
  name: 'sync',
  summary: 'Sends the selected table as an RDB, then closes the connection.',
  since: '1.0.0',
  complexity: 'O(N) where N is the size of the table.',
  arity: 1,
  ...SYNC_SPEC,
  transactionRole: 'immediate',
  local: ({ sync }) => (sync.isReplica ? NO_REPLICAS : sync.send()),
} as const satisfies LocalCommand;

const psync = {
  name: 'psync',
  summary: 'Not supported: a Redis server cannot replicate from Talus.',
  since: '2.8.0',
  complexity: 'O(1)',
  arity: -3,
  ...SYNC_SPEC,
  local: () => NO_REPLICAS,
} as const satisfies LocalCommand;

const replconf = {
  name: 'replconf',
  summary: 'Sets options for a subsequent SYNC.',
  since: '3.0.0',
  group: 'server',
  complexity: 'O(1)',
  arity: -1,
  ...flagsAndCategories([], ['admin', 'noscript', 'loading', 'stale', 'allow_busy']),
  local({ sync }, args) {
    if (args.length % 2 === 0) return error(SYNTAX_ERROR);
    for (let at = 1; at < args.length; at += 2) {
      const [name, value] = [args[at]!, args[at + 1]!];
      // Only a real replica announces a listening port.
      if (isKeyword(name, 'listening-port')) sync.isReplica = true;
      else if (isKeyword(name, 'rdb-filter-only')) sync.onlyFunctions = isKeyword(value, 'functions');
    }
    return OK;
  },
} as const satisfies LocalCommand;

export const replicationCommands = [syncCommand, psync, replconf] as const;
