/**
 * Finds the pending entries that the CLAIM option of XREADGROUP transfers to the calling consumer.
 *
 * A group's pending entries are indexed by ID and not by delivery time, so the search reads all of them.
 */
import type { Stream } from '../../slot/model/txn.js';
import { isReleased, type PendingEntry, pendingEntries } from './group-rows.js';
import { ALL_IDS } from './id.js';
import { entryKey } from './storage-format.js';

const BATCH_SIZE = 1000;

export interface IdleEntry extends PendingEntry {
  readonly idleMs: number;
  /** The entry's encoded fields. */
  readonly value: Buffer;
}

export interface IdleQuery {
  readonly group: Buffer;
  readonly minIdleMs: number;
  readonly count: number;
  readonly nowMs: number;
}

/**
 * Returns up to `count` entries that have been idle for at least `minIdleMs`, ordered by delivery time and
 * then by ID. As in Redis, entries that have been deleted from the stream are skipped and stay pending.
 */
export function findIdleEntries(stream: Stream, { group, minIdleMs, count, nowMs }: IdleQuery): IdleEntry[] {
  const candidates: PendingEntry[] = [];
  for (const pending of pendingEntries(stream, group, undefined, ALL_IDS, BATCH_SIZE))
    if (idleTime(pending, nowMs) >= minIdleMs) candidates.push(pending);
  // The sort is stable, so entries with the same delivery time stay in ID order.
  candidates.sort((a, b) => a.deliveredMs - b.deliveredMs);
  const found: IdleEntry[] = [];
  for (let at = 0; at < candidates.length && found.length < count;) {
    const batch = candidates.slice(at, at + count - found.length);
    const values = stream.rows.getAll(batch.map(({ id }) => entryKey(id)));
    batch.forEach((pending, i) => {
      const value = values[i];
      if (value !== undefined) found.push({ ...pending, idleMs: idleTime(pending, nowMs), value });
    });
    at += batch.length;
  }
  return found;
}

/** As in Redis, an entry that XNACK has released counts as delivered at the Unix epoch. */
function idleTime(pending: PendingEntry, nowMs: number): number {
  return isReleased(pending) ? nowMs : Math.max(0, nowMs - pending.deliveredMs);
}
