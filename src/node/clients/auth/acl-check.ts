/** Checks whether the ACL rules of a connection's user allow a command. Denials are recorded in ACL LOG. */

import type { TableInfo } from '../../../cluster/topology.js';
import type { Denial } from '../../../commands/acl/permissions.js';
import { toScriptUser } from '../../../commands/acl/script-permissions.js';
import type { Args, CommandSpec } from '../../../commands/core/command-spec.js';
import { isLocal, type Request } from '../../../commands/core/command-table.js';
import type { DeniedAccess } from '../../../commands/server/node-admin.js';
import { error, type Reply } from '../../../resp/reply.js';
import type { ScriptUser } from '../../../slot/model/txn.js';
import type { ClientContext } from '../client-context.js';
import type { SessionDeps } from '../session-deps.js';
import type { QueuedTransaction, Transaction } from '../transaction.js';

export interface AclClient {
  readonly context: ClientContext;
  readonly transaction: Pick<Transaction, 'isOpen' | 'selected'>;
  describe(currentArgs: Args): string;
}

/**
 * Returns an error if the user may not run the command in the table, and otherwise undefined. The table defaults to
 * the one that the command would use. `context` is recorded in ACL LOG.
 */
export function checkPermission(
  deps: Pick<SessionDeps, 'users' | 'view'>,
  client: AclClient,
  request: Request,
  table = client.transaction.selected,
  context: DeniedAccess['context'] = client.transaction.isOpen ? 'multi' : 'toplevel',
): Reply | undefined {
  const user = client.context.userIn(table);
  const denial =
    deps.users.get(user)?.permissions.check(request) ?? checkTableAccess(client.context, request, table);
  if (denial === undefined) return undefined;
  const { reason, object, text } = denial;
  deps.view.deniedAccesses.add({ reason, context, object, user, client: client.describe(request.argv) });
  return error(text);
}

/**
 * Rechecks a transaction that is about to run, because permissions may have changed since its commands were
 * queued.
 */
export function checkTransactionPermissions(
  deps: Pick<SessionDeps, 'users' | 'view'>,
  client: AclClient,
  { requests, tables }: QueuedTransaction,
): Reply | undefined {
  for (const [at, request] of requests.entries()) {
    // A SELECT is queued with the table that it selects, but is sent in the previous one.
    const table = request.spec.transactionRole === 'select' ? tables[at - 1] : tables[at];
    const denial = checkPermission(deps, client, request.original ?? request, table, 'multi');
    if (denial !== undefined) return denial;
  }
  return undefined;
}

/**
 * Returns the user whose permissions a script runs with in the table, or undefined if they are unrestricted or the
 * command is not a script. A script may be sent again after its user was deleted, and then has no permissions.
 */
export function findScriptUser(
  { users }: Pick<SessionDeps, 'users'>,
  context: ClientContext,
  spec: CommandSpec,
  table: TableInfo,
): ScriptUser | undefined {
  if (spec.group !== 'scripting') return undefined;
  const name = context.userIn(table);
  if (context.isUserDeleted) return { name, permissions: '-@all' };
  const user = users.get(name);
  return user && toScriptUser(name, user);
}

/** Denies commands that access data if the user has lost permission for the table. */
function checkTableAccess(
  context: ClientContext,
  { spec }: Request,
  table: TableInfo | undefined,
): Denial | undefined {
  if ((isLocal(spec) && spec.group !== 'search') || context.mayStillUse(table)) return undefined;
  const text = `NOPERM User ${context.user} has no permissions to use this database`;
  return { reason: 'command', object: spec.name, text };
}
