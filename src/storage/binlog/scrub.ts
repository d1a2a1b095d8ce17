/**
 * Checks the segments that were opened by their catalogues (segment-index.ts), while the node runs.
 *
 * The catalogue of a damaged segment is removed before the damage is reported. So the next start reads all frames, finds the replicas that have lost some,
 * and has them rebuilt.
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
    if (offset === undefined || !stillExists()) continue; // It may have been purged while it was read.
    await dropSegmentIndex(files, index, info.segment);
    throw new Error(`binlog: corrupt frame in ${segmentPath(info.segment)} at offset ${offset}`);
  }
  return unverified.size;
}

/** Offset of the damage; undefined: there is none. Zeros in place of the last frames look like the end of the file, but the segment's length shows them. */
async function findCorruption(
  reader: SegmentReader,
  { segment, bytes }: SegmentInfo,
): Promise<number | undefined> {
  const offsets: number[] = [];
  const corruption = ({ offset }: Corruption): void => void offsets.push(offset);
  const { endBytes } = await reader.scan(segment, false, { frame: () => {}, corruption }, undefined);
  return offsets[0] ?? (endBytes === bytes ? undefined : endBytes);
}
