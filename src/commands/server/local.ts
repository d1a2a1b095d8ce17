/**
 * Runs a local command, which the client's node handles without a slot. A `CommandError` becomes an error
 * reply, whether it is thrown or a promise rejects with it.
 */
import { error, type Reply } from '../../resp/reply.js';
import { type Args, CommandError, type LocalCommand } from '../core/command-spec.js';
import type { Session } from './session.js';

export function runLocal(spec: LocalCommand, session: Session, args: Args): Reply | Promise<Reply> {
  try {
    const reply = spec.local(session, args);
    return reply instanceof Promise ? reply.catch(toErrorReply) : reply;
  } catch (thrown) {
    return toErrorReply(thrown);
  }
}

export function toErrorReply(thrown: unknown): Reply {
  if (thrown instanceof CommandError) return error(thrown.message);
  throw thrown;
}
