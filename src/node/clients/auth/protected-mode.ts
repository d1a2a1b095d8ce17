/**
 * Protected mode, as in Redis: a client on another host is accepted only if table `default` has a password.
 *
 * The check is repeated for each request until it passes, because the node may learn about the password after
 * the client has connected.
 */
import { DEFAULT_TABLE_ID } from '../../../cluster/topology.js';
import type { RequestHandler } from '../../../resp/connection.js';
import { error } from '../../../resp/reply.js';
import type { SessionDeps } from '../session.js';

const PROTECTED = error(
  'DENIED Talus is running in protected mode because protected-mode is enabled and the default table has no password. Connect from ' +
    'the loopback interface, set a password, or start the node with --protected-mode false.',
);

/**
 * Wraps the session of a client on another host. The caller checks the address and the setting (see
 * node/process.ts).
 */
export function withProtectedMode(session: RequestHandler, deps: SessionDeps): RequestHandler {
  let isAdmitted = false;
  return {
    execute: (argv, respond) => {
      isAdmitted ||= deps.topology().tableById(DEFAULT_TABLE_ID)?.passwordHash !== undefined;
      if (isAdmitted) return session.execute(argv, respond);
      respond(PROTECTED);
      return 'resume';
    },
    inputEnded: () => session.inputEnded?.(),
    get isInTransaction() {
      return session.isInTransaction === true;
    },
    get isSubscriber() {
      return session.isSubscriber === true;
    },
    closed: () => session.closed(),
  };
}
