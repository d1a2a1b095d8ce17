/**
 * The error replies for commands that were rejected or whose outcome is unknown.
 *
 * A definite error means that the command had no effect and never will. `UNCERTAIN` means that the command
 * may have taken effect. There must be no third category, because clients rely on this distinction to decide
 * whether to retry.
 */

import { FUNCTION_BUSY, LOW_DISK_SPACE, OVER_SIZE_LIMIT, SCRIPT_BUSY } from '../../commands/core/errors.js';
import { error, type Reply } from '../../resp/reply.js';
import { UNCERTAIN } from '../stats/uncertain-replies.js';
import type { RouteOutcome } from './route.js';

export const NOT_AUTHENTICATED = error('NOAUTH Authentication required.');
export const WRONG_PASSWORD = error(
  'WRONGPASS invalid username-password pair or user is disabled.',
  'wrongPassword',
);
export const NO_PASSWORD_SET = error(
  'ERR AUTH <password> called without any password configured for the default user. Are you sure your configuration is correct?',
);
export const CROSS_SLOT = error("CROSSSLOT Keys in request don't hash to the same slot");
export const NO_TABLE = error('ERR DB index is out of range');
export const STARTING = {
  kind: 'error',
  text: 'LOADING the node has not received the cluster topology yet',
} as const;
/** The password was not checked, so this is not WRONGPASS, and a retry may succeed. */
export const TOO_MANY_PASSWORD_CHECKS = error('TRYAGAIN too many password checks are pending');
export const NOT_SELECTED = error(
  'ERR no database is selected because the last SELECT failed; SELECT a database before sending other commands',
);
export const NO_TABLE_PERMISSION = error('NOPERM this user has no permissions to use this database');
export const LOADING = { kind: 'error', text: 'LOADING Talus is loading the dataset in memory' } as const;
export const TABLE_DROPPED = error('ERR the selected table was dropped; SELECT another table');

const REJECTIONS: Readonly<Record<(RouteOutcome & { kind: 'rejected' })['reason'], Reply>> = {
  noLeader: error('CLUSTERDOWN Hash slot not served'),
  notLeader: error('CLUSTERDOWN Hash slot not served'),
  busy: error('TRYAGAIN too many requests are pending for this slot'),
  timeout: error('TRYAGAIN the command timed out and was not executed'),
  tooLarge: error('ERR the command is larger than proposal-bytes-max'),
  replyTooLarge: error('ERR the reply is larger than client-output-buffer-max'),
  moved: error(
    'TRYAGAIN the slot was split or merged while the command was in flight; the command was not executed',
  ),
  readDeclined: error('TRYAGAIN an earlier read in the pipeline was delayed; the command was not executed'),
  watchConflict: error('TRYAGAIN a watched key was modified'),
  tableFull: error(OVER_SIZE_LIMIT),
  corrupt: error(
    'ERR the stored value is corrupt and has no other replica; restore a backup or run talus salvage',
  ),
  scriptBusy: error(SCRIPT_BUSY),
  functionBusy: error(FUNCTION_BUSY),
  diskFull: error(LOW_DISK_SPACE),
};

/** Converts the outcome of a single command into the reply for the client. */
export function outcomeToReply(outcome: RouteOutcome): Reply {
  if (outcome.kind === 'done') return outcome.replies[0]!;
  return outcome.kind === 'unknown' ? UNCERTAIN[outcome.reason ?? 'unresolved'] : REJECTIONS[outcome.reason];
}
