/**
 * Checks whether a state may still hold, and so count, keys that have expired by a given time.
 *
 * A hash of which only some fields have expired is due as well, but is no expired key: a
 * count of keys must not wait until a million fields are removed.
 */
import { expiryOf } from './cached-record.js';
import type { Due } from './expiry.js';
import { isDue } from './keyspace.js';
import type { SlotState } from './state.js';

export function mayHoldDeadKeys(state: SlotState, nowMs: number): boolean {
  const { expiry, judgeDue } = state;
  if (expiry.nextMs > nowMs) return false;
  expiry.tidy(judgeDue);
  return expiry.someDue(nowMs, ({ name }: Due) => {
    const cached = state.find(name);
    return cached === undefined || (cached !== 'absent' && isDue(expiryOf(cached.record), nowMs));
  });
}
