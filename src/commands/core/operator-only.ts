/**
 * Restricts commands that affect all clients of a node to operators, that is, clients that can act as the
 * default user. A client that has authenticated only with the password of a table (one tenant's keyspace)
 * must not be able to see or disrupt other clients.
 */

import type { Session } from '../server/session.js';
import { type Args, CommandError, type LocalCommand } from './command-spec.js';

const NOT_AN_OPERATOR =
  "NOPERM this command affects all clients of the node and requires the default user's password";

export function operatorOnly(handler: LocalCommand['local']): LocalCommand['local'] {
  return (session: Session, args: Args) => {
    if (!session.context.isOperator) throw new CommandError(NOT_AN_OPERATOR);
    return handler(session, args);
  };
}
