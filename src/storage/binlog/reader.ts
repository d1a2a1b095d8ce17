/**
 * Reads entries back from the segments: for followers that need what memory no longer holds, and for purge.
 *
 * Every frame is checked again. If entries of the index are not on the disk, that is an error, never a shorter result.
 */

import { plural } from '../../util/plural.js';
import type { Files } from '../files.js';
import type { BinlogEntry, ReplicaId } from './binlog.js';
import type { BinlogIndex, FrameLocation, Region, ReplicaLog } from './binlog-index.js';
import { decodeEntries } from './entry-codec.js';
import { parseFrame, type ValidFrame } from './record.js';
import { segmentPath } from './segment.js';
import { dropSegmentIndex } from './segment-index.js';

export class BinlogReader {
  constructor(
    private readonly files: Files,
    private readonly index: BinlogIndex,
    /** Resolves when everything up to this place was written to the file. */
    private readonly waitUntilWritten: (location: FrameLocation) => Promise<void>,
  ) {}

  /**
   * While the disk answers, the log may be cut, or purge may move entries and remove the file: then what was read counts for
   * nothing and is read again.
   */
  async read(replicaId: ReplicaId, from: number, bytesMax: number): Promise<readonly BinlogEntry[]> {
    for (;;) {
      const log = this.index.replicas.get(replicaId);
      if (log?.regionOf(from) === undefined) return [];
      const { regionVersion } = log;
      try {
        const entries = await this.collect(log, from, bytesMax);
        if (log.regionVersion === regionVersion) return entries;
      } catch (error) {
        if (log.regionVersion === regionVersion) throw error;
      }
    }
  }

  /** The region's entries that are not before `from`. */
  async readRegion(replicaId: ReplicaId, requestedRegion: Region, from: number): Promise<BinlogEntry[]> {
    const region = { ...requestedRegion };
    await this.waitUntilWritten(region);
    const path = segmentPath(region.segment);
    const bytes = await this.files.read(path, region.offset, region.endOffset - region.offset);
    const entries: BinlogEntry[] = [];
    for (let position = 0; position < bytes.length; ) {
      const frame = parseFrame(bytes, position, region.segment);
      if (frame.kind !== 'good') {
        await dropSegmentIndex(this.files, this.index, region.segment);
        throw new Error(`binlog: corrupt frame in ${path} at offset ${region.offset + position}`);
      }
      position = frame.endOffset;
      if (frame.replicaId === replicaId)
        collectFrameEntries(frame, region, Math.max(from, region.first), entries);
    }
    const missing = region.last + 1 - Math.max(from, region.first) - entries.length;
    if (missing !== 0)
      throw new Error(
        `binlog: ${plural(missing, 'entry', 'entries')} missing in ${path} at offset ${region.offset}`,
      );
    return entries;
  }

  private async collect(log: ReplicaLog, from: number, bytesMax: number): Promise<BinlogEntry[]> {
    const entries: BinlogEntry[] = [];
    let bytes = 0;
    for (let next = from; ; ) {
      const region = log.regionOf(next);
      if (region === undefined) return entries;
      for (const entry of await this.readRegion(log.replicaId, region, next)) {
        bytes += entry.data.length;
        if (entries.length > 0 && bytes > bytesMax) return entries;
        entries.push(entry);
        next = entry.index + 1;
      }
    }
  }
}

/** Entries are copied out, or a few bytes would keep the whole stretch in memory. */
function collectFrameEntries(frame: ValidFrame, region: Region, from: number, entries: BinlogEntry[]): void {
  if (frame.recordKind !== 'entries') return;
  for (const entry of decodeEntries(frame.payload)) {
    if (entry.index < from || entry.index > region.last || entry.term !== region.term) continue;
    entries.push({ ...entry, data: Buffer.from(entry.data) });
  }
}
