/**
 * Consumer group lag: tracks how many entries a group has read and how many remain.
 *
 * IDs are not consecutive, so each group keeps its own `entriesRead` counter. The counter is accurate as long
 * as no entry ahead of the group has been deleted. Otherwise the count can still be derived at either end of
 * the stream, and is unknown in between until the group reaches the end.
 *
 * The counter is replicated, so all replicas must compute it in the same way during a rolling upgrade.
 * `featureLevel` is the version of behavior recorded in the log entry. From `STREAMS_8_LEVEL` on, the counter
 * follows the rules of Redis 8.8.
 */
import { STREAMS_8_LEVEL } from '../../cluster/features.js';
import type { Stream } from '../../slot/model/txn.js';
import { type ConsumerGroup, UNKNOWN_ENTRIES_READ } from './group-rows.js';
import type { StreamId } from './id.js';
import { entryCount, firstId, readStreamHeader, type StreamHeader } from './storage-format.js';

/** A stream's header together with its current length (`count`) and first ID. */
export interface StreamExtent extends StreamHeader {
  readonly count: bigint;
  /** The ID of the first entry, or 0 if the stream is empty. */
  readonly firstId: StreamId;
}

export function readExtent(stream: Stream): StreamExtent {
  return { ...readStreamHeader(stream), count: BigInt(entryCount(stream)), firstId: firstId(stream) };
}

/** Returns the number of entries that the group has yet to read, or undefined if it cannot be computed. */
export function computeLag(extent: StreamExtent, { lastId, entriesRead }: ConsumerGroup): bigint | undefined {
  const { count, entriesAdded, firstId, maxDeletedId } = extent;
  if (entriesAdded === 0n || count === 0n) return 0n;
  if (lastId < firstId && maxDeletedId < firstId) return count;
  const isExact = entriesRead !== UNKNOWN_ENTRIES_READ && !hasDeletedFrom(extent, lastId);
  const read = isExact ? entriesRead : estimateEntriesRead(extent, lastId);
  if (read === UNKNOWN_ENTRIES_READ) return undefined;
  // A counter that an earlier release stored, or that a client set, may be out of range.
  const lag = BigInt.asIntN(64, entriesAdded - read);
  return lag < 0n ? 0n : lag > count ? count : lag;
}

/** Returns the group's `entriesRead` counter after it has read `ids`, which follow its last delivered ID. */
export function advanceEntriesRead(
  extent: StreamExtent,
  group: ConsumerGroup,
  ids: readonly StreamId[],
  featureLevel: number,
): bigint {
  let { lastId, entriesRead } = group;
  for (const id of ids) {
    const isExact =
      featureLevel < STREAMS_8_LEVEL
        ? isLegacyCountExact(extent, entriesRead, id)
        : entriesRead !== UNKNOWN_ENTRIES_READ && lastId >= extent.firstId && !hasDeletedFrom(extent, lastId);
    if (isExact) entriesRead += 1n;
    else if (extent.entriesAdded > 0n)
      entriesRead =
        featureLevel < STREAMS_8_LEVEL ? entriesAddedUpTo(extent, id) : estimateEntriesRead(extent, id);
    lastId = id;
  }
  return entriesRead;
}

/**
 * Limits the value of the ENTRIESREAD option, because a group cannot have read more entries than were added.
 */
export function clampEntriesRead(
  { entriesAdded }: StreamHeader,
  entriesRead: bigint,
  featureLevel: number,
): bigint {
  return featureLevel >= STREAMS_8_LEVEL && entriesRead > entriesAdded ? entriesAdded : entriesRead;
}

/** Returns whether an entry with this ID or a later one may have been deleted. */
function hasDeletedFrom({ maxDeletedId }: StreamExtent, id: StreamId): boolean {
  return maxDeletedId !== 0n && id <= maxDeletedId;
}

function estimateEntriesRead(extent: StreamExtent, id: StreamId): bigint {
  return id !== 0n && id < extent.maxDeletedId ? UNKNOWN_ENTRIES_READ : entriesAddedUpTo(extent, id);
}

/**
 * Returns whether the counter is still exact at `id`, which it is if no entry from `id` on has been deleted.
 * Used for log entries below `STREAMS_8_LEVEL`.
 */
function isLegacyCountExact(
  { count, firstId, maxDeletedId }: StreamExtent,
  entriesRead: bigint,
  id: StreamId,
): boolean {
  const hasGap = count > 0n && maxDeletedId !== 0n && firstId <= maxDeletedId && id <= maxDeletedId;
  return entriesRead !== UNKNOWN_ENTRIES_READ && !hasGap;
}

/**
 * Returns the number of entries ever added up to `id` if it can be derived from the ends of the stream, and
 * `UNKNOWN_ENTRIES_READ` otherwise.
 */
export function entriesAddedUpTo(
  { entriesAdded, count, firstId, lastId, maxDeletedId }: StreamExtent,
  id: StreamId,
): bigint {
  if (entriesAdded === 0n) return 0n;
  if (id === lastId || (count === 0n && id < lastId)) return entriesAdded;
  const hasNoGaps = maxDeletedId === 0n || maxDeletedId < firstId;
  if (id > lastId || id > firstId || !hasNoGaps) return UNKNOWN_ENTRIES_READ;
  return entriesAdded - count + (id === firstId ? 1n : 0n);
}
