/** Checks whether the ACL rules of a connection's user allow a command. Denials are recorded in ACL LOG. */

import type { Denial } from '../../../commands/acl/permissions.js';
import { toScriptUser } from '../../../commands/acl/script-permissions.js';
import type { Args, CommandSpec } from '../../../commands/core/command-spec.js';
import { isLocal, type Request } from '../../../commands/core/command-table.js';
import type { DeniedAccess } from '../../../commands/server/node-admin.js';
import { error, type Reply } from '../../../resp/reply.js';
import type { ScriptUser } from '../../../slot/model/txn.js';
import type { ClientContext } from '../client-context.js';
import type { SessionDeps } from '../session-deps.js';

export interface AclClient {
  readonly context: ClientContext;
  readonly transaction: { readonly isOpen: boolean };
  describe(currentArgs: Args): string;
}

/**
 * Returns an error if the user may not run the command, and otherwise undefined. `context` is recorded in ACL
 * LOG.
 */
export function checkPermission(
  deps: Pick<SessionDeps, 'users' | 'view'>,
  client: AclClient,
  request: Pick<Request, 'spec' | 'argv'>,
  context: DeniedAccess['context'] = client.transaction.isOpen ? 'multi' : 'toplevel',
): Reply | undefined {
  const { user } = client.context;
  const denial =
    deps.users.get(user)?.permissions.check(request) ?? checkTableAccess(client.context, request);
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
  requests: readonly Pick<Request, 'spec' | 'argv'>[],
): Reply | undefined {
  for (const request of requests) {
    const denial = checkPermission(deps, client, request, 'multi');
    if (denial !== undefined) return denial;
  }
  return undefined;
}

/**
 * Returns the user whose permissions a script runs with, or undefined if they are unrestricted or the command
 * is not a script.
 */
export function findScriptUser(
  { users }: Pick<SessionDeps, 'users'>,
  { user: name }: Pick<ClientContext, 'user'>,
  spec: CommandSpec,
): ScriptUser | undefined {
  const user = spec.group === 'scripting' ? users.get(name) : undefined;
  return user && toScriptUser(name, user);
}

/** Denies commands that access data if the user has lost permission for the selected table. */
function checkTableAccess(clientContext: ClientContext, { spec }: Pick<Request, 'spec'>): Denial | undefined {
  if ((isLocal(spec) && spec.group !== 'search') || clientContext.mayUseSelectedTable) return undefined;
  const text = `NOPERM User ${clientContext.user} has no permissions to use this database`;
  return { reason: 'command', object: spec.name, text };
}
