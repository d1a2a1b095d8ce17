/**
 * Checks the segments that were opened by their catalogues (segment-index.ts), while the node runs.
 *
 * The catalogue of a damaged segment is removed before the damage is reported. So the next start reads all frames, finds the replicas that have lost some,
 * and has them rebuilt.
 */

import type { Files } from '../files.js';
import type { BinlogIndex, SegmentInfo } from './binlog-index.js';
import { type Damage, segmentPath } from './segment.js';
import { dropCatalogue } from './segment-index.js';
import { SegmentReader } from './segment-reader.js';

export async function scrubSegments(
  files: Files,
  index: BinlogIndex,
  pause: () => Promise<void>,
): Promise<number> {
  const reader = new SegmentReader(files, pause);
  const unread = new Set(index.unread.splice(0));
  for (const info of index.segments.filter(({ segment }) => unread.has(segment))) {
    const isThere = (): boolean => index.segments.includes(info);
    if (!isThere()) continue;
    const offset = await damageIn(reader, info).catch((why) => {
      if (isThere()) throw why;
      return undefined;
    });
    if (offset === undefined || !isThere()) continue; // It may have been purged while it was read.
    await dropCatalogue(files, index, info.segment);
    throw new Error(`binlog: damage in ${segmentPath(info.segment)} at ${offset}`);
  }
  return unread.size;
}

/** Offset of the damage; undefined: there is none. Zeros in place of the last frames look like the end of the file, but the segment's length shows them. */
async function damageIn(reader: SegmentReader, { segment, bytes }: SegmentInfo): Promise<number | undefined> {
  const offsets: number[] = [];
  const damage = ({ offset }: Damage): void => void offsets.push(offset);
  const { endBytes } = await reader.scan(segment, false, { frame: () => {}, damage }, undefined);
  return offsets[0] ?? (endBytes === bytes ? undefined : endBytes);
}
