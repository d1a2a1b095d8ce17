/**
 * How far a group has read, counted in entries: its lag.
 *
 * Ids don't count, so a group keeps a count of its own, which holds as long as nothing was deleted ahead of it. Where it doesn't hold, the
 * count can still be told at the stream's two ends; elsewhere it is unknown until the group gets to the end.
 */
import { STREAMS_8_LEVEL } from '../../cluster/features.js';
import type { Stream } from '../../slot/model/txn.js';
import { type Group, UNKNOWN } from './group-rows.js';
import type { StreamId } from './id.js';
import { entryCount, firstId, headOf, type StreamHead } from './storage-format.js';

export interface Extent extends StreamHead {
  readonly count: bigint;
  /** 0 where there is no entry. */
  readonly firstId: StreamId;
}

export function extentOf(stream: Stream): Extent {
  return { ...headOf(stream), count: BigInt(entryCount(stream)), firstId: firstId(stream) };
}

/** The number of entries that the group has yet to read; undefined if it cannot be computed. */
export function lagOf(extent: Extent, { lastId, entriesRead }: Group): bigint | undefined {
  const { count, entriesAdded, firstId, maxDeletedId } = extent;
  if (entriesAdded === 0n || count === 0n) return 0n;
  if (lastId < firstId && maxDeletedId < firstId) return count;
  const isExact = entriesRead !== UNKNOWN && !hasDeletedFrom(extent, lastId);
  const read = isExact ? entriesRead : estimateRead(extent, lastId);
  if (read === UNKNOWN) return undefined;
  // A counter that an earlier release stored, or that a client set, may be out of range.
  const lag = BigInt.asIntN(64, entriesAdded - read);
  return lag < 0n ? 0n : lag > count ? count : lag;
}

/** The group's counter after it has read the entries with these ids, which follow its last one. */
export function countRead(extent: Extent, group: Group, ids: readonly StreamId[], rules: number): bigint {
  let { lastId, entriesRead } = group;
  for (const id of ids) {
    const isExact =
      rules < STREAMS_8_LEVEL
        ? isCounted(extent, entriesRead, id)
        : entriesRead !== UNKNOWN && lastId >= extent.firstId && !hasDeletedFrom(extent, lastId);
    if (isExact) entriesRead += 1n;
    else if (extent.entriesAdded > 0n)
      entriesRead = rules < STREAMS_8_LEVEL ? readUpTo(extent, id) : estimateRead(extent, id);
    lastId = id;
  }
  return entriesRead;
}

/** The counter for ENTRIESREAD: a group cannot have read more entries than were added. */
export function limitRead({ entriesAdded }: StreamHead, entriesRead: bigint, rules: number): bigint {
  return rules >= STREAMS_8_LEVEL && entriesRead > entriesAdded ? entriesAdded : entriesRead;
}

function hasDeletedFrom({ maxDeletedId }: Extent, id: StreamId): boolean {
  return maxDeletedId !== 0n && id <= maxDeletedId;
}

function estimateRead(extent: Extent, id: StreamId): bigint {
  return id !== 0n && id < extent.maxDeletedId ? UNKNOWN : readUpTo(extent, id);
}

/** The rule for log entries below STREAMS_8_LEVEL. Whether a count that was right at `id` remains right: nothing was deleted from there on. */
function isCounted({ count, firstId, maxDeletedId }: Extent, entriesRead: bigint, id: StreamId): boolean {
  const hasGap = count > 0n && maxDeletedId !== 0n && firstId <= maxDeletedId && id <= maxDeletedId;
  return entriesRead !== UNKNOWN && !hasGap;
}

/** Entries ever added up to this id, where that follows from the stream's ends. */
export function readUpTo(
  { entriesAdded, count, firstId, lastId, maxDeletedId }: Extent,
  id: StreamId,
): bigint {
  if (entriesAdded === 0n) return 0n;
  if (id === lastId || (count === 0n && id < lastId)) return entriesAdded;
  const isWhole = maxDeletedId === 0n || maxDeletedId < firstId;
  if (id > lastId || id > firstId || !isWhole) return UNKNOWN;
  return entriesAdded - count + (id === firstId ? 1n : 0n);
}
