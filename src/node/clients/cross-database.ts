/**
 * Commands that name a database by its number: MOVE, `COPY ... DB n`, and SELECT between MULTI and EXEC.
 *
 * Databases are tables, and slots know nothing of numbers: here the number becomes the table's id, if the connection may use that table. A
 * command over two tables is a unit over several slots (docs/units.md).
 */
import type { TableInfo } from '../../cluster/topology.js';
import { type Request, resolveCommand } from '../../commands/core/command-table.js';
import { SAME_OBJECTS } from '../../commands/core/errors.js';
import { error, type Reply } from '../../resp/reply.js';
import type { Port } from './session-deps.js';

const NOT_IN_CLUSTER = error('ERR accessing another database is not allowed in cluster mode');

/** Index of the argument that holds the database number; undefined if the command names no database. */
export function databaseArgIndex({ spec, argv }: Request, isInTransaction: boolean): number | undefined {
  // SELECT is the one command that `turns` a transaction to another database. Outside of one, the session runs it itself.
  if (spec.transactionRole === 'turns') return isInTransaction ? 1 : undefined;
  return spec.otherDatabase?.at(argv);
}

/** `within`: the command, rewritten for its own database. `across`: the command with the other table's id. Otherwise an error. */
export type ResolvedCommand =
  | { readonly sameDatabase: Buffer[] }
  | { readonly crossDatabase: Request }
  | Reply;

/** Resolves MOVE or `COPY ... DB n`. `own` and `other` are the connection's table and the named one, or the errors of looking them up. */
export function resolveCrossDatabase(
  { spec, argv }: Request,
  own: TableInfo | Reply,
  other: TableInfo | Reply,
  port: Port,
): ResolvedCommand {
  if ('kind' in other) return other;
  if ('kind' in own) return own;
  const { at: findArgIndex, isOptional } = spec.otherDatabase!;
  const at = findArgIndex(argv)!;
  const isSame = own.tableId === other.tableId;
  // A COPY into its own database is a plain COPY: the words `DB n` are dropped.
  if (isSame && isOptional) return { sameDatabase: argv.toSpliced(at - 1, 2) };
  if (port === 'cluster') return NOT_IN_CLUSTER;
  if (isSame) return error(SAME_OBJECTS);
  // The id takes the number's place, and the new arguments are looked up as a request again.
  return { crossDatabase: resolveCommand(argv.with(at, Buffer.from(String(other.tableId)))) as Request };
}
