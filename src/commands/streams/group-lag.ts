/**
 * How far a group has read, counted in entries: its lag.
 *
 * Ids don't count, so a group keeps a count of its own, which holds as long as nothing was deleted ahead of it. Where it doesn't hold, the
 * count can still be told at the stream's two ends; elsewhere it is unknown until the group gets to the end.
 */
import { STREAMS_8_LEVEL } from '../../cluster/features.js';
import type { Stream } from '../../slot/model/txn.js';
import { type ConsumerGroup, UNKNOWN_ENTRIES_READ } from './group-rows.js';
import type { StreamId } from './id.js';
import { entryCount, firstId, readStreamHeader, type StreamHeader } from './storage-format.js';

export interface StreamExtent extends StreamHeader {
  readonly count: bigint;
  /** 0 where there is no entry. */
  readonly firstId: StreamId;
}

export function readExtent(stream: Stream): StreamExtent {
  return { ...readStreamHeader(stream), count: BigInt(entryCount(stream)), firstId: firstId(stream) };
}

/** The number of entries that the group has yet to read; undefined if it cannot be computed. */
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

/** The group's counter after it has read the entries with these ids, which follow its last one. */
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

/** The counter for ENTRIESREAD: a group cannot have read more entries than were added. */
export function clampEntriesRead(
  { entriesAdded }: StreamHeader,
  entriesRead: bigint,
  featureLevel: number,
): bigint {
  return featureLevel >= STREAMS_8_LEVEL && entriesRead > entriesAdded ? entriesAdded : entriesRead;
}

function hasDeletedFrom({ maxDeletedId }: StreamExtent, id: StreamId): boolean {
  return maxDeletedId !== 0n && id <= maxDeletedId;
}

function estimateEntriesRead(extent: StreamExtent, id: StreamId): bigint {
  return id !== 0n && id < extent.maxDeletedId ? UNKNOWN_ENTRIES_READ : entriesAddedUpTo(extent, id);
}

/** The rule for log entries below STREAMS_8_LEVEL. Whether a count that was right at `id` remains right: nothing was deleted from there on. */
function isLegacyCountExact(
  { count, firstId, maxDeletedId }: StreamExtent,
  entriesRead: bigint,
  id: StreamId,
): boolean {
  const hasGap = count > 0n && maxDeletedId !== 0n && firstId <= maxDeletedId && id <= maxDeletedId;
  return entriesRead !== UNKNOWN_ENTRIES_READ && !hasGap;
}

/** Entries ever added up to this id, where that follows from the stream's ends. */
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
