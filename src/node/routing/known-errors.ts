/**
 * Errors that decide what the client's node does next (resp/reply.ts, ErrorKind). Between nodes an error travels as text only, which version
 * 859279b compares; this is the one place that restores its kind.
 */
import { FOREIGN_KEYS, FUNCTION_NOT_FOUND, NO_SCRIPT } from '../../commands/errors.js';
import { type ErrorKind, error, type Reply } from '../../resp/reply.js';

const KINDS: ReadonlyMap<string, ErrorKind> = new Map([
  [FOREIGN_KEYS, 'foreignKeys'],
  [NO_SCRIPT, 'noScript'],
  [FUNCTION_NOT_FOUND, 'noFunction'],
]);

/** Restores the kind of an error reply that came from another node. */
export function recognized(reply: Reply): Reply {
  const why = reply.kind === 'error' ? KINDS.get(reply.text) : undefined;
  return why === undefined || reply.kind !== 'error' ? reply : error(reply.text, why);
}
