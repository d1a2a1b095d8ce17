/** Multi-key string commands: MGET, MSET and MSETNX. */
import { array, bulk, integer, NULL, OK, type Reply } from '../../resp/reply.js';
import type { Txn, View } from '../../slot/model/txn.js';
import { flagsAndCategories } from '../core/command-flags.js';
import { type Args, CommandError, type ReadCommand, type WriteCommand } from '../core/command-spec.js';
import { wrongArity } from '../core/errors.js';
import { keys as keySpecs, keysFrom, keysInPairs } from '../core/key-specs.js';
import { cachedStringReply, plainString } from './string.js';
import { checkValueLength, stringRecordBytes } from './value.js';

const mget = {
  name: 'mget',
  summary: 'Atomically returns the string values of one or more keys.',
  since: '1.0.0',
  level: 1,
  group: 'string',
  complexity: 'O(N) where N is the number of keys to retrieve.',
  arity: -2,
  ...flagsAndCategories('string', ['readonly', 'fast']),
  keys: keySpecs(keysFrom(1, 'RO', 'access')),
  policy: { request: 'multi_shard', response: 'concat' },
  read(view, args) {
    const keys = args.slice(1);
    view.prefetch(keys);
    const replies = keys.map((key) => cachedStringReply(view, key));
    const uncached = keys.filter((_, at) => replies[at] === undefined);
    if (uncached.length === 0) return array(replies as Reply[]);
    view.prefetchTexts(uncached);
    return array(replies.map((reply, at) => reply ?? stringReply(view, keys[at]!)));
  },
} as const satisfies ReadCommand;

/** Returns the string at `key`, or null if the key is missing or holds another type. */
function stringReply(view: View, key: Buffer): Reply {
  const record = view.get(key);
  return record?.kind === 'string' ? bulk(stringRecordBytes(view, key, record)) : NULL;
}

const mset = {
  name: 'mset',
  summary: 'Atomically creates or modifies the string values of one or more keys.',
  since: '1.0.1',
  level: 1,
  group: 'string',
  complexity: 'O(N) where N is the number of keys to set.',
  arity: -3,
  ...flagsAndCategories('string', ['write', 'denyoom']),
  keys: keySpecs(keysInPairs(1, 'OW', 'update')),
  policy: { request: 'multi_shard', response: 'all_succeeded' },
  validate: (args: Args) => checkPairs(args, 'mset'),
  isBlind: () => true,
  write(txn, args) {
    putPairs(txn, args);
    return OK;
  },
} as const satisfies WriteCommand;

const msetnx = {
  name: 'msetnx',
  summary: "Atomically modifies the string values of one or more keys only when all keys don't exist.",
  since: '1.0.1',
  level: 1,
  group: 'string',
  complexity: 'O(N) where N is the number of keys to set.',
  arity: -3,
  ...flagsAndCategories('string', ['write', 'denyoom']),
  keys: keySpecs(keysInPairs(1, 'OW', 'insert')),
  validate: (args: Args) => checkPairs(args, 'msetnx'),
  write(txn, args) {
    const keys = args.filter((_, at) => at % 2 === 1);
    txn.prefetch(keys, true);
    if (keys.some((key) => txn.head(key) !== undefined)) return integer(0);
    putPairs(txn, args);
    return integer(1);
  },
} as const satisfies WriteCommand;

function checkPairs(args: Args, name: string): void {
  if (args.length % 2 === 0) throw new CommandError(wrongArity(name));
  for (let at = 2; at < args.length; at += 2) checkValueLength(args[at]!.length);
}

function putPairs(txn: Txn, args: Args): void {
  for (let at = 1; at < args.length; at += 2) txn.put(args[at]!, plainString(args[at + 1]!));
}

export const stringMultiKeyCommands = [mget, mset, msetnx] as const;
