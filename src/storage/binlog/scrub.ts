/**
 * Background scrubbing of the binlog: verifies the checksums of the segments that recovery skipped because it
 * used their segment indexes (`segment-index.ts`).
 *
 * The index file of a corrupt segment is deleted before the corruption is reported. The next recovery then
 * reads all frames and identifies the affected replicas, so that they can be rebuilt.
 */

import type { Files } from '../files.js';
import type { BinlogIndex, SegmentInfo } from './binlog-index.js';
import { type Corruption, segmentPath } from './segment.js';
import { dropSegmentIndex } from './segment-index.js';
import { SegmentReader } from './segment-reader.js';

export async function scrubSegments(
  files: Files,
  index: BinlogIndex,
  pause: () => Promise<void>,
): Promise<number> {
  const reader = new SegmentReader(files, pause);
  const unverified = new Set(index.unverifiedSegments.splice(0));
  for (const info of index.segments.filter(({ segment }) => unverified.has(segment))) {
    const stillExists = (): boolean => index.segments.includes(info);
    if (!stillExists()) continue;
    const offset = await findCorruption(reader, info).catch((error) => {
      if (stillExists()) throw error;
      return undefined;
    });
    if (offset === undefined || !stillExists()) continue; // The segment may have been purged while it was being read.
    await dropSegmentIndex(files, index, info.segment);
    throw new Error(`binlog: corrupt frame in ${segmentPath(info.segment)} at offset ${offset}`);
  }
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
