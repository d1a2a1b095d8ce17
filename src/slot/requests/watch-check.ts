/**
 * Decides whether a transaction may run whose client has watched keys (WATCH).
 *
 * The leader checks when it takes the transaction in. Earlier writes that are not applied yet count as touching the keys that they name, or
 * all keys if they name none. A watched key or field that expires is caught later, by the entry's stamp (proposals.ts).
 */
import { minOf } from '../../util/lists.js';
import { nameOf } from '../model/key-encoding.js';
import { type Group, keysOf, namesNoKey, type WatchedKeys } from '../model/request-body.js';
import type { StateMachine } from '../model/state-machine.js';
import { untilMsOf, type Watches } from '../state/watches.js';

/** The slot time at which the first of the watched keys, or a field of one, expires. */
export function diesAtMs(watched: readonly WatchedKeys[]): number {
  return minOf(watched.map(({ token }) => untilMsOf(token)));
}

/** Whether no write has touched the watched keys. `pending`: earlier writes that are not applied yet. */
export function areUntouched(
  watched: readonly WatchedKeys[],
  watches: Watches,
  machine: Pick<StateMachine<unknown>, 'keys'>,
  pending: Iterable<Group>,
): boolean {
  const names = watched.map(({ keys }) => keys.map(nameOf));
  if (!watched.every(({ token }, at) => watches.isUntouched(names[at]!, token))) return false;
  const all = new Set(names.flat());
  for (const group of pending) {
    // A unit locks the keys that it changes: if they included a watched one, this request would still be in the lock queue.
    if (group.kind === 'step') continue;
    if (namesNoKey(group, machine) || keysOf(group, machine).some((key) => all.has(nameOf(key))))
      return false;
  }
  return true;
}
