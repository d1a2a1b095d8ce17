/**
 * Generic commands that work on keys of any type (DEL, UNLINK, EXISTS, TOUCH, TYPE, RENAME, RENAMENX, COPY),
 * and commands on a whole table (DBSIZE, FLUSHDB, FLUSHALL).
 *
 * UNLINK is the same as DEL, because deleting a key's record is immediate regardless of the value's size.
 * FLUSHALL empties all numbered databases. In a named table it acts like FLUSHDB, because that table's clients
 * have no access to other tables.
 */
import { integer, OK, type Reply, simple } from '../../resp/reply.js';
import type { Txn, View } from '../../slot/model/txn.js';
import { typeName } from '../../slot/state/keyspace.js';
import { integerArgument, isKeyword } from '../core/arguments.js';
import { flagsAndCategories } from '../core/command-flags.js';
import { type Args, CommandError, type ReadCommand, type WriteCommand } from '../core/command-spec.js';
import { SAME_OBJECTS, syntaxError } from '../core/errors.js';
import { INSPECT_KEY, keyAt, keys as keySpecs, keysFrom } from '../core/key-specs.js';
import { COPY_OPTIONS_INDEX, copyDatabaseIndex, copyToDatabase } from './databases.js';

const SUM = { request: 'multi_shard', response: 'agg_sum' } as const;

const del = {
  name: 'del',
  summary: 'Deletes one or more keys.',
  since: '1.0.0',
  level: 1,
  group: 'generic',
  complexity: 'O(N) where N is the number of keys that will be removed.',
  arity: -2,
  ...flagsAndCategories('keyspace', ['write']),
  keys: keySpecs(keysFrom(1, 'RM', 'delete')),
  policy: SUM,
  isBlind: () => true,
  write: deleteKeys,
} as const satisfies WriteCommand;

const unlink = {
  ...del,
  name: 'unlink',
  summary: 'Deletes one or more keys; their memory is reclaimed in the background.',
  since: '4.0.0',
  level: 1,
  ...flagsAndCategories('keyspace', ['write', 'fast']),
} as const satisfies WriteCommand;

function deleteKeys(txn: Txn, args: Args): Reply {
  const keys = args.slice(1);
  txn.prefetch(keys, true);
  return integer(countWhere(keys, (key) => txn.delete(key)));
}

const exists = {
  name: 'exists',
  summary: 'Determines whether one or more keys exist.',
  since: '1.0.0',
  level: 1,
  group: 'generic',
  complexity: 'O(N) where N is the number of keys to check.',
  arity: -2,
  ...flagsAndCategories('keyspace', ['readonly', 'fast']),
  keys: keySpecs(keysFrom(1, 'RO')),
  policy: SUM,
  touches: 'never',
  isBlind: () => true,
  read: countKeys,
} as const satisfies ReadCommand;

const touch = {
  ...exists,
  name: 'touch',
  summary: 'Returns the number of existing keys out of those specified.',
  since: '3.2.1',
  level: 1,
  touches: 'always',
} as const satisfies ReadCommand;

/** Counts the keys that exist. A key that is given twice counts twice, as in Redis. */
function countKeys(view: View, args: Args): Reply {
  const keys = args.slice(1);
  view.prefetch(keys, true);
  return integer(countWhere(keys, (key) => view.head(key) !== undefined));
}

function countWhere(keys: readonly Buffer[], predicate: (key: Buffer) => boolean): number {
  let count = 0;
  for (const key of keys) if (predicate(key)) count++;
  return count;
}

const type = {
  name: 'type',
  summary: 'Determines the type of value stored at a key.',
  since: '1.0.0',
  level: 1,
  group: 'generic',
  complexity: 'O(1)',
  arity: 2,
  touches: 'never',
  ...flagsAndCategories('keyspace', ['readonly', 'fast']),
  keys: INSPECT_KEY,
  isBlind: () => true,
  read: (view, args) => simple(typeName(view.head(args[1]!))),
} as const satisfies ReadCommand;

const rename = {
  name: 'rename',
  summary: 'Renames a key and overwrites the destination.',
  since: '1.0.0',
  level: 1,
  group: 'generic',
  complexity: 'O(1)',
  arity: 3,
  ...flagsAndCategories('keyspace', ['write']),
  keys: keySpecs(keyAt(1, 'RW', 'access', 'delete'), keyAt(2, 'OW', 'update')),
  write(txn, args) {
    moveKey(txn, args, true);
    return OK;
  },
} as const satisfies WriteCommand;

const renamenx = {
  name: 'renamenx',
  summary: "Renames a key only when the target key name doesn't exist.",
  since: '1.0.0',
  level: 1,
  group: 'generic',
  complexity: 'O(1)',
  arity: 3,
  ...flagsAndCategories('keyspace', ['write', 'fast']),
  keys: keySpecs(keyAt(1, 'RW', 'access', 'delete'), keyAt(2, 'OW', 'insert')),
  write: (txn, args) => integer(moveKey(txn, args, false) ? 1 : 0),
} as const satisfies WriteCommand;

/** Renames a key and keeps its expiry. Returns false if the destination exists and `replace` is false. */
function moveKey(txn: Txn, args: Args, replace: boolean): boolean {
  const from = args[1]!;
  const to = args[2]!;
  txn.prefetch([from, to]);
  const record = txn.get(from);
  if (record === undefined) throw new CommandError('ERR no such key');
  if (!replace && txn.get(to) !== undefined) return false;
  if (from.equals(to)) return true;
  txn.delete(from);
  txn.put(to, record);
  const frequency = txn.accessOf?.(from)?.frequency;
  if (frequency !== undefined) txn.restoreAccess?.(to, { frequency });
  return true;
}

const copy = {
  name: 'copy',
  summary: 'Copies the value of a key to a new key.',
  since: '6.2.0',
  level: 1,
  group: 'generic',
  complexity:
    'O(N) worst case for collections, where N is the number of nested items. O(1) for string values.',
  arity: -3,
  ...flagsAndCategories('keyspace', ['write', 'denyoom']),
  keys: keySpecs(keyAt(1, 'RO', 'access'), keyAt(2, 'OW', 'update')),
  otherDatabase: { at: copyDatabaseIndex, isOptional: true },
  validate: (args: Args) => void mayReplace(args),
  write(txn, args) {
    const replace = mayReplace(args);
    const databaseAt = copyDatabaseIndex(args);
    if (databaseAt !== undefined) {
      const options = { mayReplace: replace, event: 'copy_to' };
      return integer(copyToDatabase(txn, args[databaseAt]!, args[1]!, args[2]!, options) ? 1 : 0);
    }
    txn.prefetch([args[1]!, args[2]!]);
    if (!replace && txn.get(args[2]!) !== undefined) return integer(0);
    return integer(txn.copy(args[1]!, args[2]!) ? 1 : 0);
  },
} as const satisfies WriteCommand;

/** Validates the options of COPY and returns whether REPLACE was given. */
function mayReplace(args: Args): boolean {
  let replace = false;
  let hasDatabase = false;
  for (let at = COPY_OPTIONS_INDEX; at < args.length; at++) {
    if (isKeyword(args[at]!, 'replace')) replace = true;
    else if (isKeyword(args[at]!, 'db') && at + 1 < args.length) {
      integerArgument(args[++at]!);
      hasDatabase = true;
    } else throw syntaxError();
  }
  if (!hasDatabase && args[1]!.equals(args[2]!)) throw new CommandError(SAME_OBJECTS);
  return replace;
}

const dbsize = {
  name: 'dbsize',
  summary: 'Returns the number of keys in the table.',
  since: '1.0.0',
  level: 1,
  group: 'server',
  complexity: 'O(1) for each slot of the table.',
  arity: 1,
  ...flagsAndCategories('keyspace', ['readonly', 'fast']),
  policy: { request: 'all_shards', response: 'agg_sum' },
  pausesPipeline: true,
  read: (view) => integer(view.size()),
} as const satisfies ReadCommand;

const flushdb = {
  name: 'flushdb',
  summary: 'Removes all keys from the table.',
  since: '1.0.0',
  level: 1,
  group: 'server',
  complexity: 'O(1) for each slot of the table; storage is reclaimed in the background.',
  arity: -1,
  ...flagsAndCategories(['keyspace', 'dangerous'], ['write']),
  policy: { request: 'all_shards', response: 'all_succeeded' },
  isFlush: true,
  validate(args: Args) {
    const [, mode] = args;
    if (args.length > 2) throw syntaxError();
    if (mode !== undefined && !isKeyword(mode, 'async') && !isKeyword(mode, 'sync')) throw syntaxError();
  },
  write(txn) {
    txn.clear();
    return OK;
  },
} as const satisfies WriteCommand;

const flushall = {
  ...flushdb,
  name: 'flushall',
  summary:
    'Removes all keys from all numbered databases. In a named table, removes only the keys of that table.',
  routing: 'databases',
} as const satisfies WriteCommand;

export const genericCommands = [del, unlink, exists, touch, type, rename, renamenx, copy] as const;
export const tableCommands = [dbsize, flushdb, flushall] as const;
