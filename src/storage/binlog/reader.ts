/**
 * Reads Raft log entries back from the binlog, the write-ahead log that all replicas on a node share. It
 * serves followers that need entries that are no longer cached, and purge, which copies live entries out of a
 * segment file before deleting it.
 *
 * The in-memory index locates entries by *region*: a byte range of one segment that holds consecutive entries
 * of one replica and term. The range also contains other replicas' frames (checksummed records), which are
 * skipped.
 *
 * The checksum of every frame is verified. If an indexed entry is not found on disk, the read fails instead
 * of returning fewer entries.
 */

import { plural } from '../../util/plural.js';
import { CorruptionError, catchCorruption, toReadError } from '../corruption.js';
import type { Files } from '../files.js';
import type { BinlogEntry, BinlogOptions, ReplicaId } from './binlog.js';
import type { BinlogIndex, FrameLocation, Region, ReplicaLog } from './binlog-index.js';
import { decodeEntries } from './entry-codec.js';
import { parseFrame, type ValidFrame } from './record.js';
import { condemnSegment } from './scrub.js';
import { segmentPath } from './segment.js';

export class BinlogReader {
  constructor(
    private readonly files: Files,
    private readonly options: BinlogOptions,
    private readonly index: BinlogIndex,
    /** Resolves when the log has been written to the file up to this location. */
    private readonly waitUntilWritten: (location: FrameLocation) => Promise<void>,
  ) {}

  /**
   * Reads entries starting at `from`, up to about `bytesMax`. During the disk read, the log may be truncated,
   * or purge may move the entries and delete the file. The result is then discarded and the read is retried.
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

  /**
   * Reads the entries of a region whose index is at least `from`. Rejects with a `CorruptionError` if one
   * of them cannot be read.
   */
  async readRegion(replicaId: ReplicaId, requestedRegion: Region, from: number): Promise<BinlogEntry[]> {
    const region = { ...requestedRegion };
    await this.waitUntilWritten(region);
    try {
      return await this.readEntries(replicaId, region, from);
    } catch (error) {
      const corruption = catchCorruption(toReadError(segmentPath(region.segment), error));
      await condemnSegment(this.files, this.options, this.index, region.segment, corruption);
      throw corruption;
    }
  }

  private async readEntries(replicaId: ReplicaId, region: Region, from: number): Promise<BinlogEntry[]> {
    const path = segmentPath(region.segment);
    const bytes = await this.files.read(path, region.offset, region.endOffset - region.offset);
    const entries: BinlogEntry[] = [];
    let skipped: Error | undefined;
    for (let position = 0; position < bytes.length;) {
      const frame = parseFrame(bytes, position, region.segment);
      if (frame.kind !== 'good') {
        const error = new CorruptionError(
          `binlog: corrupt frame in ${path} at offset ${region.offset + position}`,
        );
        if (frame.kind === 'badHeader') throw error;
        await condemnSegment(this.files, this.options, this.index, region.segment, error);
        // The frame may be another replica's, or hold entries that are not needed.
        skipped = error;
      } else if (frame.replicaId === replicaId)
        collectFrameEntries(frame, region, Math.max(from, region.first), entries);
      position = frame.endOffset;
    }
    const missing = region.last + 1 - Math.max(from, region.first) - entries.length;
    if (missing !== 0)
      throw (
        skipped ??
        new CorruptionError(
          `binlog: ${plural(missing, 'entry', 'entries')} could not be found in ${path} at offset ${region.offset}`,
        )
      );
    return entries;
  }

  private async collect(log: ReplicaLog, from: number, bytesMax: number): Promise<BinlogEntry[]> {
    const entries: BinlogEntry[] = [];
    let bytes = 0;
    for (let next = from; ;) {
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

/**
 * Adds the frame's entries that belong to the region to `entries`. Their data is copied so that it does not
 * keep the entire read buffer in memory.
 */
function collectFrameEntries(frame: ValidFrame, region: Region, from: number, entries: BinlogEntry[]): void {
  if (frame.recordKind !== 'entries') return;
  for (const entry of decodeEntries(frame.payload)) {
    if (entry.index < from || entry.index > region.last || entry.term !== region.term) continue;
    entries.push({ ...entry, data: Buffer.from(entry.data) });
  }
}
