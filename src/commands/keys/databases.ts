/**
 * Commands that involve two databases: MOVE, SWAPDB, and the helpers that COPY shares with them.
 *
 * Each database is a table with its own slots and Raft logs (docs/reference/commands.md). The client's node replaces
 * the database number with the table ID (`node/clients/cross-database.ts`), and the command runs as a
 * cross-slot transaction over both tables.
 */
import { integer, OK } from '../../resp/reply.js';
import type { CopyIntoOptions, Txn } from '../../slot/model/txn.js';
import { integerArgument, isKeyword } from '../core/arguments.js';
import { flagsAndCategories } from '../core/command-flags.js';
import { type Args, CommandError, type WriteCommand } from '../core/command-spec.js';
import { keyAt, keys } from '../core/key-specs.js';

/**
 * Returns the index of the argument of COPY that names the destination database, or undefined if there is
 * none.
 */
export function copyDatabaseIndex(args: Args): number | undefined {
  const at = args.findLastIndex((arg, i) => i >= COPY_OPTIONS_INDEX && isKeyword(arg, 'db'));
  return at < 0 ? undefined : at + 1;
}

export const COPY_OPTIONS_INDEX = 3;
const MOVE_DATABASE_INDEX = 2;

/**
 * Returns the key that a COPY or MOVE creates in another table, if any. In `args`, the database number has
 * already been replaced with the table ID.
 */
export function keyInOtherDatabase(
  args: Args,
): { readonly tableId: number; readonly key: Buffer } | undefined {
  const isCopy = isKeyword(args[0]!, 'copy');
  if (!isCopy && !isKeyword(args[0]!, 'move')) return undefined;
  const at = isCopy ? copyDatabaseIndex(args) : MOVE_DATABASE_INDEX;
  return at === undefined ? undefined : { tableId: Number(args[at]!), key: args[isCopy ? 2 : 1]! };
}

/** Copies a key into another database. `database` is the ID of the destination table. */
export function copyToDatabase(
  txn: Txn,
  database: Buffer,
  from: Buffer,
  to: Buffer,
  options: CopyIntoOptions,
): boolean {
  if (txn.copyInto === undefined) throw new CommandError(CROSS_DATABASE_SCRIPT);
  return txn.copyInto(Number(integerArgument(database)), from, to, options);
}

/**
 * The error for a script that refers to another database. A script's commands always run in the script's own
 * database.
 */
export const CROSS_DATABASE_SCRIPT = 'ERR a script stays in its own database';
const SWAPDB_UNSUPPORTED = 'ERR SWAPDB is not supported: databases have logs of their own';

const move = {
  name: 'move',
  summary: 'Moves a key to another database.',
  since: '1.0.0',
  level: 2,
  group: 'generic',
  complexity: 'O(1)',
  arity: 3,
  ...flagsAndCategories('keyspace', ['write', 'fast']),
  keys: keys(keyAt(1, 'RW', 'access', 'update')),
  otherDatabase: { at: () => MOVE_DATABASE_INDEX, isOptional: false },
  validate(args: Args) {
    integerArgument(args[2]!);
  },
  write(txn, [, key, database]) {
    const isMoved = copyToDatabase(txn, database!, key!, key!, { mayReplace: false, event: 'move_to' });
    if (isMoved) txn.delete(key!);
    return integer(isMoved ? 1 : 0);
  },
} as const satisfies WriteCommand;

const swapdb = {
  name: 'swapdb',
  summary: 'Swaps two databases. Not supported yet.',
  since: '4.0.0',
  level: 2,
  group: 'server',
  complexity: 'O(1)',
  arity: 3,
  ...flagsAndCategories(['keyspace', 'dangerous'], ['write', 'fast']),
  policy: { request: 'all_shards', response: 'all_succeeded' },
  validate(args: Args) {
    const first = integerArgument(args[1]!, 'ERR invalid first DB index');
    const second = integerArgument(args[2]!, 'ERR invalid second DB index');
    if (first !== second) throw new CommandError(SWAPDB_UNSUPPORTED);
  },
  // `validate` only allows swapping a database with itself, which does nothing.
  write: () => OK,
} as const satisfies WriteCommand;

export const databaseCommands = [move, swapdb] as const;
