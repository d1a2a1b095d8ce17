/**
 * Commands over two databases: MOVE and SWAPDB, and what COPY shares with them.
 *
 * Databases are tables, with slots and logs of their own (docs/commands.md). Where the connection is known the number becomes the table's id
 * (node/clients/cross-database.ts), and the command runs as a unit over the slots of both.
 */
import { integer, OK } from '../../resp/reply.js';
import type { CopyInto, Txn } from '../../slot/model/txn.js';
import { integerArgument, isWord } from '../core/arguments.js';
import { traits } from '../core/command-flags.js';
import { type Args, CommandError, type WriteRow } from '../core/command-spec.js';
import { keyAt, keys } from '../core/key-specs.js';

/** The place of COPY's argument that names another database; undefined: none does. */
export function copyDatabaseAt(args: Args): number | undefined {
  const at = args.findLastIndex((word, i) => i >= COPY_OPTIONS_FROM && isWord(word, 'db'));
  return at < 0 ? undefined : at + 1;
}

export const COPY_OPTIONS_FROM = 3;
const MOVE_DATABASE_AT = 2;

/** The key that the command makes in another table, where `args` name that by its id. */
export function keyElsewhere(args: Args): { readonly tableId: number; readonly key: Buffer } | undefined {
  const isCopy = isWord(args[0]!, 'copy');
  if (!isCopy && !isWord(args[0]!, 'move')) return undefined;
  const at = isCopy ? copyDatabaseAt(args) : MOVE_DATABASE_AT;
  return at === undefined ? undefined : { tableId: Number(args[at]!), key: args[isCopy ? 2 : 1]! };
}

/** `database`: the id of its table. */
export function copyInto(txn: Txn, database: Buffer, from: Buffer, to: Buffer, how: CopyInto): boolean {
  if (txn.copyInto === undefined) throw new CommandError(ONE_DATABASE);
  return txn.copyInto(Number(integerArgument(database)), from, to, how);
}

/** To scripts: what they call runs where they do. */
export const ONE_DATABASE = 'ERR a script stays in its own database';
const NO_SWAP = 'ERR SWAPDB is not supported: databases have logs of their own';

const move = {
  name: 'move',
  summary: 'Moves a key to another database.',
  since: '1.0.0',
  level: 2,
  group: 'generic',
  complexity: 'O(1)',
  arity: 3,
  ...traits('keyspace', ['write', 'fast']),
  keys: keys(keyAt(1, 'RW', 'access', 'update')),
  otherDatabase: { at: () => MOVE_DATABASE_AT, isOption: false },
  validate(args: Args) {
    integerArgument(args[2]!);
  },
  write(txn, [, key, database]) {
    const isMoved = copyInto(txn, database!, key!, key!, { mayReplace: false, event: 'move_to' });
    if (isMoved) txn.delete(key!);
    return integer(isMoved ? 1 : 0);
  },
} as const satisfies WriteRow;

const swapdb = {
  name: 'swapdb',
  summary: 'Swaps two databases. Not supported yet.',
  since: '4.0.0',
  level: 2,
  group: 'server',
  complexity: 'O(1)',
  arity: 3,
  ...traits(['keyspace', 'dangerous'], ['write', 'fast']),
  policy: { request: 'all_shards', response: 'all_succeeded' },
  validate(args: Args) {
    const first = integerArgument(args[1]!, 'ERR invalid first DB index');
    const second = integerArgument(args[2]!, 'ERR invalid second DB index');
    if (first !== second) throw new CommandError(NO_SWAP);
  },
  // With itself.
  write: () => OK,
} as const satisfies WriteRow;

export const databaseRows = [move, swapdb] as const;
