/**
 * Reads the logs of many replicas in one pass over the binlog. Their frames are interleaved, so reading one log
 * after the other would read every segment once per replica.
 */
import { maxOf } from '../../util/lists.js';
import type { BinlogEntry, ReplicaId } from './binlog.js';
import { decodeEntries } from './entry-codec.js';
import { parseFrame, type ValidFrame } from './record.js';
import type { FrameLocation, Region } from './regions.js';

const WINDOW_BYTES = 2 * 1024 * 1024;

export interface ScannedLog {
  readonly replicaId: ReplicaId;
  readonly regions: readonly Region[];
  readonly afterIndex: number;
  readonly lastIndex: number;
}

/** Without `entries`, the rest of this log cannot be read. */
export interface ScanResult {
  readonly replicaId: ReplicaId;
  readonly entries?: readonly BinlogEntry[];
}

interface Cursor {
  readonly replicaId: ReplicaId;
  nextIndex: number;
  /** The unread regions, last one first. */
  readonly regions: Region[];
}

/** Yields each log's entries in order. */
export async function* scanLogs(
  logs: readonly ScannedLog[],
  read: (location: FrameLocation) => Promise<Buffer>,
): AsyncGenerator<ScanResult, void> {
  const hasMore = ({ regions }: Cursor): boolean => regions.length > 0;
  for (
    let cursors = logs.map(openCursor).filter(hasMore);
    cursors.length > 0;
    cursors = cursors.filter(hasMore)
  ) {
    const { segment, offset } = cursors.map(({ regions }) => regions.at(-1)!).reduce(earlier);
    const isInWindow = (region: Region): boolean =>
      region.segment === segment && offset <= region.offset && region.offset < offset + WINDOW_BYTES;
    const taken = cursors.map(({ regions }) =>
      regions.splice(regions.findLastIndex((one) => !isInWindow(one)) + 1).reverse(),
    );
    const window = { segment, offset, endOffset: maxOf(taken.flat().map(({ endOffset }) => endOffset)) };
    // The segment may have been purged. Corruption is left to the scrub.
    const frames = Map.groupBy(
      entryFrames(await read(window).catch(() => Buffer.alloc(0)), segment),
      ({ replicaId }) => replicaId,
    );
    for (const [at, cursor] of cursors.entries()) {
      const { replicaId } = cursor;
      const regions = taken[at]!;
      if (regions.length === 0) continue;
      const entries = takeEntries(cursor, regions, frames.get(replicaId) ?? []);
      if (entries.length > 0) yield { replicaId, entries };
      if (cursor.nextIndex > regions.at(-1)!.last) continue;
      cursor.regions.length = 0;
      yield { replicaId };
    }
  }
}

function openCursor({ replicaId, regions, afterIndex, lastIndex }: ScannedLog): Cursor {
  const needed = regions.filter(({ first, last }) => last > afterIndex && first <= lastIndex);
  const clipped = needed.map((region) => ({ ...region, last: Math.min(region.last, lastIndex) }));
  return { replicaId, nextIndex: afterIndex + 1, regions: clipped.reverse() };
}

function earlier(one: Region, other: Region): Region {
  return (other.segment - one.segment || other.offset - one.offset) < 0 ? other : one;
}

function* entryFrames(bytes: Buffer, segment: number): Iterable<ValidFrame> {
  for (let position = 0; position < bytes.length;) {
    const frame = parseFrame(bytes, position, segment);
    if (frame.kind === 'badHeader') return;
    if (frame.kind === 'good' && frame.recordKind === 'entries') yield frame;
    position = frame.endOffset;
  }
}

/** The frames may also hold entries that were truncated. An index and a term identify the right one. */
function takeEntries(
  cursor: Cursor,
  regions: readonly Region[],
  frames: readonly ValidFrame[],
): BinlogEntry[] {
  const byTerm = Map.groupBy(
    frames.flatMap(({ payload }) => decodeEntries(payload)),
    ({ term }) => term,
  );
  const entries: BinlogEntry[] = [];
  for (const { first, last, term } of regions)
    for (const entry of byTerm.get(term) ?? [])
      if (entry.index === cursor.nextIndex && first <= entry.index && entry.index <= last) {
        entries.push(entry);
        cursor.nextIndex++;
      }
  return entries;
}
