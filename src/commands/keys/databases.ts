/**
 * Commands over two databases: MOVE and SWAPDB, and what COPY shares with them.
 *
 * Databases are tables, with slots and logs of their own (docs/commands.md). Where the connection is known the number becomes the table's id
 * (node/clients/cross-database.ts), and the command runs as a unit over the slots of both.
 */
import { integer, OK } from '../../resp/reply.js';
import type { CopyIntoOptions, Txn } from '../../slot/model/txn.js';
import { integerArgument, isKeyword } from '../core/arguments.js';
import { flagsAndCategories } from '../core/command-flags.js';
import { type Args, CommandError, type WriteCommand } from '../core/command-spec.js';
import { keyAt, keys } from '../core/key-specs.js';

/** The place of COPY's argument that names another database; undefined: none does. */
export function copyDatabaseIndex(args: Args): number | undefined {
  const at = args.findLastIndex((arg, i) => i >= COPY_OPTIONS_INDEX && isKeyword(arg, 'db'));
  return at < 0 ? undefined : at + 1;
}

export const COPY_OPTIONS_INDEX = 3;
const MOVE_DATABASE_INDEX = 2;

/** The key that the command makes in another table, where `args` name that by its id. */
export function keyInOtherDatabase(
  args: Args,
): { readonly tableId: number; readonly key: Buffer } | undefined {
  const isCopy = isKeyword(args[0]!, 'copy');
  if (!isCopy && !isKeyword(args[0]!, 'move')) return undefined;
  const at = isCopy ? copyDatabaseIndex(args) : MOVE_DATABASE_INDEX;
  return at === undefined ? undefined : { tableId: Number(args[at]!), key: args[isCopy ? 2 : 1]! };
}

/** `database`: the id of its table. */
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

/** To scripts: what they call runs where they do. */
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
  // With itself.
  write: () => OK,
} as const satisfies WriteCommand;

export const databaseCommands = [move, swapdb] as const;
