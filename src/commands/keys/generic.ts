/**
 * Keys whatever their type: DEL, UNLINK, EXISTS, TOUCH, TYPE, RENAME, RENAMENX, COPY, and the slot as a whole: DBSIZE,
 * FLUSHDB, FLUSHALL.
 *
 * UNLINK is DEL: a record goes at once, whatever its size. FLUSHALL empties all numbered databases; in a table that an
 * operator named it is FLUSHDB, since that table is all that its clients may see. TOUCH only counts: there is no eviction for it to hold off.
 */
import { integer, OK, type Reply, simple } from '../../resp/reply.js';
import type { Txn, View } from '../../slot/model/txn.js';
import { typeName } from '../../slot/state/keyspace.js';
import { integerArgument, isWord } from '../core/arguments.js';
import { traits } from '../core/command-flags.js';
import { type Args, CommandError, type ReadRow, type WriteRow } from '../core/command-spec.js';
import { SAME_OBJECTS, syntaxError } from '../core/errors.js';
import { keyAt, keys as keySpecs, keysFrom, SEEN_KEY } from '../core/key-specs.js';
import { COPY_OPTIONS_FROM, copyDatabaseAt, copyInto } from './databases.js';

const SUM = { request: 'multi_shard', response: 'agg_sum' } as const;

const del = {
  name: 'del',
  summary: 'Deletes one or more keys.',
  since: '1.0.0',
  level: 1,
  group: 'generic',
  complexity: 'O(N) where N is the number of keys that will be removed.',
  arity: -2,
  ...traits('keyspace', ['write']),
  keys: keySpecs(keysFrom(1, 'RM', 'delete')),
  policy: SUM,
  write: deleteKeys,
} as const satisfies WriteRow;

const unlink = {
  ...del,
  name: 'unlink',
  summary: 'Deletes one or more keys; their memory is reclaimed in the background.',
  since: '4.0.0',
  level: 1,
  ...traits('keyspace', ['write', 'fast']),
} as const satisfies WriteRow;

function deleteKeys(txn: Txn, args: Args): Reply {
  const keys = args.slice(1);
  txn.prefetch(keys);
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
  ...traits('keyspace', ['readonly', 'fast']),
  keys: keySpecs(keysFrom(1, 'RO')),
  policy: SUM,
  read: countKeys,
} as const satisfies ReadRow;

const touch = {
  ...exists,
  name: 'touch',
  summary: 'Returns the number of existing keys out of those specified.',
  since: '3.2.1',
  level: 1,
} as const satisfies ReadRow;

/** A key named twice counts twice, as in Redis. */
function countKeys(view: View, args: Args): Reply {
  const keys = args.slice(1);
  view.prefetch(keys);
  return integer(countWhere(keys, (key) => view.get(key) !== undefined));
}

function countWhere(keys: readonly Buffer[], holds: (key: Buffer) => boolean): number {
  let count = 0;
  for (const key of keys) if (holds(key)) count++;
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
  ...traits('keyspace', ['readonly', 'fast']),
  keys: SEEN_KEY,
  read: (view, args) => simple(typeName(view.get(args[1]!))),
} as const satisfies ReadRow;

const rename = {
  name: 'rename',
  summary: 'Renames a key and overwrites the destination.',
  since: '1.0.0',
  level: 1,
  group: 'generic',
  complexity: 'O(1)',
  arity: 3,
  ...traits('keyspace', ['write']),
  keys: keySpecs(keyAt(1, 'RW', 'access', 'delete'), keyAt(2, 'OW', 'update')),
  write(txn, args) {
    moveKey(txn, args, true);
    return OK;
  },
} as const satisfies WriteRow;

const renamenx = {
  name: 'renamenx',
  summary: "Renames a key only when the target key name doesn't exist.",
  since: '1.0.0',
  level: 1,
  group: 'generic',
  complexity: 'O(1)',
  arity: 3,
  ...traits('keyspace', ['write', 'fast']),
  keys: keySpecs(keyAt(1, 'RW', 'access', 'delete'), keyAt(2, 'OW', 'insert')),
  write: (txn, args) => integer(moveKey(txn, args, false) ? 1 : 0),
} as const satisfies WriteRow;

/** The expiry moves with the value. False where the destination is there and may not be replaced. */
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
  ...traits('keyspace', ['write', 'denyoom']),
  keys: keySpecs(keyAt(1, 'RO', 'access'), keyAt(2, 'OW', 'update')),
  otherDatabase: { at: copyDatabaseAt, isOption: true },
  validate: (args: Args) => void mayReplace(args),
  write(txn, args) {
    const replace = mayReplace(args);
    const databaseAt = copyDatabaseAt(args);
    if (databaseAt !== undefined) {
      const how = { mayReplace: replace, event: 'copy_to' };
      return integer(copyInto(txn, args[databaseAt]!, args[1]!, args[2]!, how) ? 1 : 0);
    }
    txn.prefetch([args[1]!, args[2]!]);
    if (!replace && txn.get(args[2]!) !== undefined) return integer(0);
    return integer(txn.copy(args[1]!, args[2]!) ? 1 : 0);
  },
} as const satisfies WriteRow;

/** COPY's options. */
function mayReplace(args: Args): boolean {
  let replace = false;
  let isElsewhere = false;
  for (let at = COPY_OPTIONS_FROM; at < args.length; at++) {
    if (isWord(args[at]!, 'replace')) replace = true;
    else if (isWord(args[at]!, 'db') && at + 1 < args.length) {
      integerArgument(args[++at]!);
      isElsewhere = true;
    } else throw syntaxError();
  }
  if (!isElsewhere && args[1]!.equals(args[2]!)) throw new CommandError(SAME_OBJECTS);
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
  ...traits('keyspace', ['readonly', 'fast']),
  policy: { request: 'all_shards', response: 'agg_sum' },
  holdsNext: true,
  read: (view) => integer(view.size()),
} as const satisfies ReadRow;

const flushdb = {
  name: 'flushdb',
  summary: 'Removes all keys from the table.',
  since: '1.0.0',
  level: 1,
  group: 'server',
  complexity: 'O(1) for each slot of the table; storage is reclaimed in the background.',
  arity: -1,
  ...traits(['keyspace', 'dangerous'], ['write']),
  policy: { request: 'all_shards', response: 'all_succeeded' },
  validate(args: Args) {
    const [, mode] = args;
    if (args.length > 2) throw syntaxError();
    if (mode !== undefined && !isWord(mode, 'async') && !isWord(mode, 'sync')) throw syntaxError();
  },
  write(txn) {
    txn.clear();
    return OK;
  },
} as const satisfies WriteRow;

const flushall = {
  ...flushdb,
  name: 'flushall',
  summary: 'Removes all keys from all numbered databases; from a table that has a name, its own.',
  way: 'databases',
} as const satisfies WriteRow;

export const genericRows = [del, unlink, exists, touch, type, rename, renamenx, copy] as const;
export const tableRows = [dbsize, flushdb, flushall] as const;
