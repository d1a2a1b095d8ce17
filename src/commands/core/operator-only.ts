/**
 * Commands that concern all clients of a node: whoever may be the default user runs them. The owner of a single table, who has shown that
 * table's password and no other, is told nothing of others, and stops nobody.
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
