/**
 * The WATCH check: decides whether a transaction whose client has watched keys may run.
 *
 * WATCH gives the client's node a *token* for its keys, which comes back with the transaction. The token lets
 * the leader tell whether the keys have changed since, and contains their earliest expiry time.
 *
 * The leader runs the check when it admits the transaction. Earlier writes that are not applied yet count as
 * modifying the keys in their arguments, or all keys if they have none. The expiry of a watched key or field
 * is detected later, using the entry's timestamp (`slot/requests/proposals.ts`).
 */
import { minOf } from '../../util/lists.js';
import { toKeyName } from '../model/key-encoding.js';
import { hasKeylessCommand, keysOfBody, type RequestBody, type WatchedKeys } from '../model/request-body.js';
import type { StateMachine } from '../model/state-machine.js';
import { tokenExpiryMs, type Watches } from '../state/watches.js';

/** Returns the earliest slot time at which a watched key, or one of its hash fields, expires. */
export function firstWatchedExpiryMs(watched: readonly WatchedKeys[]): number {
  return minOf(watched.map(({ token }) => tokenExpiryMs(token)));
}

/**
 * Returns true if no write has modified the watched keys. `pending` contains the earlier writes that are not
 * applied yet.
 */
export function areWatchedKeysUnchanged(
  watched: readonly WatchedKeys[],
  watches: Watches,
  stateMachine: Pick<StateMachine<unknown>, 'keys'>,
  pending: Iterable<RequestBody>,
): boolean {
  const names = watched.map(({ keys }) => keys.map(toKeyName));
  if (!watched.every(({ token }, at) => watches.isUntouched(names[at]!, token))) return false;
  const watchedNames = new Set(names.flat());
  for (const body of pending) {
    // A `'step'` body is an internal command, such as the commit of a cross-slot transaction. Such a
    // transaction locks the keys that it changes. If they included a watched key, this request would still be
    // waiting for the lock. Evictions take no locks.
    if (body.kind === 'step' && body.command.kind !== 'evict') continue;
    if (
      hasKeylessCommand(body, stateMachine) ||
      keysOfBody(body, stateMachine).some((key) => watchedNames.has(toKeyName(key)))
    )
      return false;
  }
  return true;
}
