/**
 * Resolves commands that refer to another database by number: MOVE, `COPY ... DB n`, and SELECT between MULTI
 * and EXEC.
 *
 * Each database is a table, and slots do not know database numbers, so the number is replaced with the
 * table's id, provided that the connection may use that table. A command that involves two tables runs as a
 * cross-slot transaction (docs/internals/transactions.md).
 */
import type { TableInfo } from '../../cluster/topology.js';
import { type Request, resolveCommand } from '../../commands/core/command-table.js';
import { SAME_OBJECTS } from '../../commands/core/errors.js';
import { error, type Reply } from '../../resp/reply.js';
import type { Port } from './session-deps.js';

const NOT_IN_CLUSTER = error('ERR accessing another database is not allowed in cluster mode');

/**
 * Returns the index of the argument that holds the database number, or undefined if the command names no
 * database.
 */
export function databaseArgIndex({ spec, argv }: Request, isInTransaction: boolean): number | undefined {
  // SELECT is the only command that switches a transaction to another database. Outside a transaction, the
  // session runs it as a local command.
  if (spec.transactionRole === 'select') return isInTransaction ? 1 : undefined;
  return spec.otherDatabase?.at(argv);
}

/**
 * The command rewritten for the connection's own database (`sameDatabase`), the command with the other
 * table's id (`crossDatabase`), or an error.
 */
export type ResolvedCommand =
  { readonly sameDatabase: Buffer[] } | { readonly crossDatabase: Request } | Reply;

/**
 * Resolves MOVE or `COPY ... DB n`. `own` is the connection's table and `other` the one that the command
 * names. Either may instead be the error from looking it up.
 */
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
  // A COPY into the same database is a plain COPY, so the arguments `DB n` are dropped.
  if (isSame && isOptional) return { sameDatabase: argv.toSpliced(at - 1, 2) };
  if (port === 'cluster') return NOT_IN_CLUSTER;
  if (isSame) return error(SAME_OBJECTS);
  // Replace the number with the table id, and resolve the new arguments as a request again.
  return { crossDatabase: resolveCommand(argv.with(at, Buffer.from(String(other.tableId)))) as Request };
}
