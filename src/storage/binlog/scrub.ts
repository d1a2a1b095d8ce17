/**
 * Background scrubbing of the binlog: verifies the checksums of the segments that recovery skipped because it
 * used their segment indexes (`segment-index.ts`).
 */

import { CorruptionError, catchCorruption, toReadError } from '../corruption.js';
import type { Files } from '../files.js';
import type { BinlogOptions } from './binlog.js';
import type { BinlogIndex, SegmentInfo } from './binlog-index.js';
import { type Corruption, segmentPath } from './segment.js';
import { dropSegmentIndex } from './segment-index.js';
import { SegmentReader } from './segment-reader.js';

/**
 * Schedules a corrupt segment for purge. Its index file is deleted, so that if the process stops first, the next
 * recovery reads all frames and identifies the affected replicas.
 */
export async function condemnSegment(
  files: Files,
  options: BinlogOptions,
  index: BinlogIndex,
  segment: number,
  error: Error,
): Promise<void> {
  // The segment may have been purged while it was being read.
  if (segment < index.segments[0]!.segment) return;
  if (segment > index.corruptSegment) {
    index.corruptSegment = segment;
    options.onCorrupt?.(error);
  }
  await dropSegmentIndex(files, index, segment);
}

/** Resolves with the number of segments that were verified, or rejects with the last corruption that was found. */
export async function scrubSegments(
  files: Files,
  options: BinlogOptions,
  index: BinlogIndex,
  pause: () => Promise<void>,
): Promise<number> {
  const reader = new SegmentReader(files, pause);
  const unverified = new Set(index.unverifiedSegments.splice(0));
  let corruption: Error | undefined;
  for (const info of index.segments.filter(({ segment }) => unverified.has(segment))) {
    const stillExists = (): boolean => index.segments.includes(info);
    if (!stillExists()) continue;
    const path = segmentPath(info.segment);
    const found = await findCorruption(reader, info).catch((error) =>
      stillExists() ? catchCorruption(toReadError(path, error)) : undefined,
    );
    if (found === undefined || !stillExists()) continue; // The segment may have been purged while it was being read.
    corruption =
      found instanceof Error
        ? found
        : new CorruptionError(`binlog: corrupt frame in ${path} at offset ${found}`);
    await condemnSegment(files, options, index, info.segment, corruption);
  }
  if (corruption !== undefined) throw corruption;
  return unverified.size;
}

/**
 * Returns the offset of the first corruption in a segment, or undefined if it is intact. Zeroed frames at the
 * end look like a clean end of file, so the segment's length is checked too.
 */
async function findCorruption(
  reader: SegmentReader,
  { segment, bytes }: SegmentInfo,
): Promise<number | undefined> {
  const offsets: number[] = [];
  const corruption = ({ offset }: Corruption): void => void offsets.push(offset);
  const { endBytes } = await reader.scan(segment, false, { frame: () => {}, corruption }, undefined);
  return offsets[0] ?? (endBytes === bytes ? undefined : endBytes);
}
