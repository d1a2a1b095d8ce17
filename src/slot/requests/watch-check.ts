/**
 * Decides whether a transaction may run whose client has watched keys (WATCH).
 *
 * The leader checks when it takes the transaction in. Earlier writes that are not applied yet count as touching the keys that they name, or
 * all keys if they name none. A watched key or field that expires is caught later, by the entry's stamp (proposals.ts).
 */
import { minOf } from '../../util/lists.js';
import { toKeyName } from '../model/key-encoding.js';
import { hasKeylessCommand, keysOfBody, type RequestBody, type WatchedKeys } from '../model/request-body.js';
import type { StateMachine } from '../model/state-machine.js';
import { tokenExpiryMs, type Watches } from '../state/watches.js';

/** The slot time at which the first of the watched keys, or a field of one, expires. */
export function firstWatchedExpiryMs(watched: readonly WatchedKeys[]): number {
  return minOf(watched.map(({ token }) => tokenExpiryMs(token)));
}

/** Whether no write has touched the watched keys. `pending`: earlier writes that are not applied yet. */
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
    // A unit locks the keys that it changes: if they included a watched one, this request would still be in the lock queue.
    if (body.kind === 'step') continue;
    if (
      hasKeylessCommand(body, stateMachine) ||
      keysOfBody(body, stateMachine).some((key) => watchedNames.has(toKeyName(key)))
    )
      return false;
  }
  return true;
}
