/**
 * The WATCH check: decides whether a transaction whose client has watched keys may run.
 *
 * WATCH gives the client's node a *token* for its keys, which comes back with the transaction. The token lets
 * the leader tell whether the keys have changed since, and contains their earliest expiry time.
 *
 * The leader runs the check when it admits the transaction. Earlier writes that are not applied yet count as
 * modifying the keys in their arguments. A script or a command without keys may modify any key, and a transaction
 * that reads a key may leave it unchanged, so the check is then undecided. It is repeated before the transaction
 * is proposed, once that write has been applied (`slot/requests/proposals.ts`). The expiry of a watched key or
 * field is detected there too, using the entry's timestamp.
 */
import { minOf } from '../../util/lists.js';
import { isOnlyPart } from '../model/internal-commands.js';
import { toKeyName } from '../model/key-encoding.js';
import {
  hasKeylessCommand,
  hasUndeclaredKeys,
  keysOfBody,
  type RequestBody,
  type WatchedKeys,
} from '../model/request-body.js';
import type { StateMachine } from '../model/state-machine.js';
import { tokenExpiryMs, type Watches } from '../state/watches.js';

/** Returns the earliest slot time at which a watched key, or one of its hash fields, expires. */
export function firstWatchedExpiryMs(watched: readonly WatchedKeys[]): number {
  return minOf(watched.map(({ token }) => tokenExpiryMs(token)));
}

type KeyRules = Pick<StateMachine<unknown>, 'keys' | 'keysRead' | 'undeclaredKeys'>;

/** `pending` contains the earlier writes that are not applied yet. */
export function checkWatchedKeys(
  watched: readonly WatchedKeys[],
  watches: Watches,
  stateMachine: KeyRules,
  pending: Iterable<RequestBody>,
): 'changed' | 'unchanged' | 'undecided' {
  const names = watched.map(({ keys }) => keys.map(toKeyName));
  if (!watched.every(({ token }, at) => watches.isUntouched(names[at]!, token))) return 'changed';
  const watchedNames = new Set(names.flat());
  const isWatched = (key: Buffer): boolean => watchedNames.has(toKeyName(key));
  let isUndecided = false;
  for (const body of pending) {
    // A cross-slot transaction locks the keys that it changes. If they included a watched key, this request would
    // still be waiting for the lock. Evictions and the only part of a transaction take no locks.
    if (body.kind === 'step' && body.command.kind !== 'evict' && !isOnlyPart(body.command)) continue;
    if (mayWriteAnyKey(body, stateMachine)) isUndecided = true;
    else if (keysOfBody(body, stateMachine).some(isWatched)) {
      const isRead =
        body.kind !== 'step' && body.commands.some((argv) => stateMachine.keysRead?.(argv).some(isWatched));
      if (!isRead) return 'changed';
      isUndecided = true;
    }
  }
  return isUndecided ? 'undecided' : 'unchanged';
}

export function mayWriteAnyKey(body: RequestBody, stateMachine: KeyRules): boolean {
  return hasKeylessCommand(body, stateMachine) || hasUndeclaredKeys(body, stateMachine, 'claimed');
}
