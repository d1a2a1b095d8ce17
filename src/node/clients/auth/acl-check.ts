/**
 * Checks whether a connection's user may run a command, by the rules of ACL SETUSER. Denials are recorded in ACL LOG.
 */

import type { Denial } from '../../../commands/acl/permissions.js';
import { scriptUser } from '../../../commands/acl/script-permissions.js';
import type { Args, CommandRow } from '../../../commands/core/command-spec.js';
import { isLocal, type Request } from '../../../commands/core/command-table.js';
import type { DeniedAccess } from '../../../commands/server/node-admin.js';
import { error, type Reply } from '../../../resp/reply.js';
import type { ScriptUser } from '../../../slot/model/txn.js';
import type { CurrentTable } from '../client-context.js';
import type { SessionHost } from '../session-deps.js';

export interface Asking {
  readonly current: CurrentTable;
  readonly transaction: { readonly isOpen: boolean };
  describe(asking: Args): string;
}

/** The error if the user may not run the command, else undefined. `context` is recorded in ACL LOG. */
export function denialOf(
  host: Pick<SessionHost, 'users' | 'view'>,
  client: Asking,
  request: Pick<Request, 'row' | 'argv'>,
  context: DeniedAccess['context'] = client.transaction.isOpen ? 'multi' : 'toplevel',
): Reply | undefined {
  const { user } = client.current;
  const denial = host.users.get(user)?.permissions.denialOf(request) ?? tableDenial(client.current, request);
  if (denial === undefined) return undefined;
  const { reason, object, text } = denial;
  host.view.deniedAccesses.add({ reason, context, object, user, client: client.describe(request.argv) });
  return error(text);
}

/** Rechecks a transaction that is about to run: rights may have changed since its commands were queued. */
export function denialOfAll(
  host: Pick<SessionHost, 'users' | 'view'>,
  client: Asking,
  requests: readonly Pick<Request, 'row' | 'argv'>[],
): Reply | undefined {
  for (const request of requests) {
    const denial = denialOf(host, client, request, 'multi');
    if (denial !== undefined) return denial;
  }
  return undefined;
}

/** The user whose rights a script runs with; undefined if they are unlimited, or the command is no script. */
export function scriptUserOf(
  { users }: Pick<SessionHost, 'users'>,
  { user: name }: Pick<CurrentTable, 'user'>,
  row: CommandRow,
): ScriptUser | undefined {
  const user = row.group === 'scripting' ? users.get(name) : undefined;
  return user && scriptUser(name, user);
}

/** Denies commands on data if the user has lost the right to the selected table. */
function tableDenial(current: CurrentTable, { row }: Pick<Request, 'row'>): Denial | undefined {
  if (isLocal(row) || current.mayStay) return undefined;
  const text = `NOPERM User ${current.user} has no permissions to use this database`;
  return { reason: 'command', object: row.name, text };
}
