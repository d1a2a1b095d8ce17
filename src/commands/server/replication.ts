/**
 * SYNC, as `redis-cli --rdb` asks for it: the selected table as an RDB, and then the connection ends. Replicas of Redis' own kind are refused:
 * there is no one history of a table that they could follow.
 */
import { error, OK } from '../../resp/reply.js';
import { isWord } from '../core/arguments.js';
import { traits } from '../core/command-flags.js';
import type { LocalRow } from '../core/command-spec.js';
import { SYNTAX_ERROR } from '../core/errors.js';

const COPY = {
  group: 'server',
  ...traits([], ['admin', 'noscript', 'no_async_loading', 'no_multi']),
} as const;

const NO_REPLICAS = error(
  "ERR a Redis can't be a replica of Talus: redis-cli --rdb or talus export give it a copy",
);

const sync = {
  name: 'sync',
  summary: 'Sends the selected table as an RDB, then closes the connection.',
  since: '1.0.0',
  complexity: 'O(N) where N is the size of the table.',
  arity: 1,
  ...COPY,
  inTransaction: 'passes',
  local: ({ copy }) => (copy.isReplica ? NO_REPLICAS : copy.send()),
} as const satisfies LocalRow;

const psync = {
  name: 'psync',
  summary: "Refused: a Redis can't be a replica of Talus.",
  since: '2.8.0',
  complexity: 'O(1)',
  arity: -3,
  ...COPY,
  local: () => NO_REPLICAS,
} as const satisfies LocalRow;

const replconf = {
  name: 'replconf',
  summary: 'Takes what a client says of itself before SYNC.',
  since: '3.0.0',
  group: 'server',
  complexity: 'O(1)',
  arity: -1,
  ...traits([], ['admin', 'noscript', 'loading', 'stale', 'allow_busy']),
  local({ copy }, args) {
    if (args.length % 2 === 0) return error(SYNTAX_ERROR);
    for (let at = 1; at < args.length; at += 2) {
      const [name, value] = [args[at]!, args[at + 1]!];
      // Only who wants to be followed has a port.
      if (isWord(name, 'listening-port')) copy.isReplica = true;
      else if (isWord(name, 'rdb-filter-only')) copy.onlyFunctions = isWord(value, 'functions');
    }
    return OK;
  },
} as const satisfies LocalRow;

export const replicationRows = [sync, psync, replconf] as const;
