/**
 * Garbage collection for the binlog, the write-ahead log that all Raft replicas on a node share. Purge
 * deletes the oldest segment files, one at a time. A replica *releases* log entries once they are durable in
 * the storage engine and no follower needs them. Its unreleased entries *pin* their segment.
 *
 * The oldest segment is *due* when the log exceeds `binlogBytesMax`. With `purgesEarly`, it is also deleted
 * before it is due, but only if nothing pins it. Such an early purge never copies entries or requests a
 * checkpoint.
 *
 * A segment is deleted in three steps, and a crash between any two of them leaves an equivalent log:
 * - First, its live records are *copied forward*: they are appended again and synced, with a flag that keeps
 *   them from truncating later entries. The live records are unreleased entries, descriptors (which create
 *   replicas), tombstones, and each replica's latest hard state, snapshot record, `logStart` record (where
 *   its log begins) and `led` record (the terms in which it was the leader).
 * - Second, purge verifies that the in-memory index has nothing left in the segment.
 * - Third, the bounds file, which names the oldest and the newest segment, is advanced past the segment. The
 *   segment's file is then deleted, and the deletion is synced. Only then is the next segment considered, so
 *   there is never a gap between segments.
 *
 * Copying entries is the last resort. Replicas with unreleased entries in a segment that is due are first
 * reported to `onPinned`, so that they can checkpoint and release them. A later run copies the entries
 * forward only if that frees at least half of the segment, or if half of the entire log is garbage. In the
 * latter case, the space freed in later segments justifies the rewrite. Without this check, purge could
 * rewrite the same live entries forever. The log therefore stays below its limit or twice the size of its
 * unreleased entries, whichever is larger.
 *
 * When disk space runs low, purge ignores the size limit and makes one pass over all existing segments. A
 * corrupt replica pins every segment, so that the evidence of the corruption remains until its tombstone is
 * written.
 *
 * A corrupt segment is due at once, together with all older ones. The metadata records are copied from memory,
 * so deleting the segment repairs the log, at the cost of the entries that cannot be read.
 */

import { catchCorruption, ignoreMissing } from '../corruption.js';
import { isDiskFull } from '../disk-full.js';
import { DISK_OK, type DiskState } from '../disk-space.js';
import type { Files } from '../files.js';
import type { BinlogOptions } from './binlog.js';
import type { Region, ReplicaLog } from './binlog-index.js';
import { type BinlogIndex, metadataRecordsIn, type SegmentInfo } from './binlog-index.js';
import type { BoundsWriter } from './bounds.js';
import { estimateEntriesBytes } from './entry-codec.js';
import type { BinlogReader } from './reader.js';
import type { StoredRecord } from './record.js';
import { BINLOG_DIRECTORY, segmentPath } from './segment.js';
import { dropSegmentIndex } from './segment-index.js';

export interface PurgeDeps {
  /** Appends records and resolves when they are durable. `records` is called when their batch is encoded. */
  enqueue(records: () => readonly StoredRecord[], bytes: number): Promise<void>;
  diskState(): DiskState;
}

/**
 * A replica's unreleased entries in a segment, which keep that segment from being deleted. Each region is a
 * run of consecutive entries and the byte range that holds them.
 */
interface Pin {
  readonly log: ReplicaLog;
  readonly regions: readonly Region[];
  readonly bytes: number;
}

export class BinlogPurger {
  private running: Promise<void> | undefined;
  /** The newest segment whose pinning replicas have been reported to `onPinned`. */
  private reportedSegment = 0;
  /** The newest segment that must be deleted because disk space is low, or 0 if it is not low. */
  private lowDiskTarget = 0;
  /** The replica that last prevented an early purge. It is checked first, so that an idle node need not check all. */
  private lastPinning: ReplicaLog | undefined;

  constructor(
    private readonly files: Files,
    private readonly bounds: BoundsWriter,
    private readonly options: BinlogOptions,
    private readonly index: BinlogIndex,
    private readonly reader: BinlogReader,
    private readonly deps: PurgeDeps,
  ) {}

  /** Purges all segments that are due. A call during a run joins that run. */
  run(): Promise<void> {
    this.running ??= this.purgeDueSegments().finally(() => {
      this.running = undefined;
    });
    return this.running;
  }

  /** While disk space is low, makes the segments that have been closed since it ran low due as well. */
  renewLowDiskTarget(): void {
    this.lowDiskTarget = 0;
  }

  /** Waits for the current run, if any, to finish. Never rejects. */
  async settled(): Promise<void> {
    await this.running?.catch(() => {});
  }

  private async purgeDueSegments(): Promise<void> {
    for (let victim = this.nextVictim(); victim !== undefined; victim = this.nextVictim()) {
      if (!(await this.purgeSegment(victim))) return;
    }
  }

  /** Returns the oldest segment if it is due or can be purged early. Never returns the active segment. */
  private nextVictim(): SegmentInfo | undefined {
    const { segments, sizeBytes } = this.index;
    const oldest = segments[0];
    if (oldest === undefined || segments.length < 2) return undefined;
    if (oldest.segment <= this.index.corruptSegment) return oldest;
    if (sizeBytes > this.options.binlogBytesMax || oldest.segment <= this.updateLowDiskTarget())
      return oldest;
    if (!this.options.purgesEarly?.()) return undefined;
    if (this.lastPinning?.unreleasedRegions[0]?.segment === oldest.segment) return undefined;
    this.lastPinning = this.findPins(oldest.segment)[0]?.log;
    return this.lastPinning === undefined ? oldest : undefined;
  }

  /**
   * Returns the newest segment to delete regardless of the size limit, or 0 if disk space is not low. The
   * target is fixed when space first runs low. Otherwise purge would keep copying the metadata records
   * forward.
   */
  private updateLowDiskTarget(): number {
    if (this.deps.diskState() === DISK_OK) this.lowDiskTarget = 0;
    else if (this.lowDiskTarget === 0) this.lowDiskTarget = this.index.segments.at(-1)!.segment - 1;
    return this.lowDiskTarget;
  }

  private async purgeSegment(victim: SegmentInfo): Promise<boolean> {
    const pins = this.findPins(victim.segment);
    if (pins.length > 0 && !this.shouldCopyForward(victim, pins)) {
      this.reportedSegment = victim.segment;
      for (const pin of pins) this.options.onPinned(pin.log.replicaId);
      return false;
    }
    for (const pin of pins) await this.copyEntries(pin, victim.segment);
    await this.deps.enqueue(() => this.metadataRecords(victim.segment), 0);
    if (this.findPins(victim.segment).length > 0) return false;
    const oldest = this.index.segments[1]!.segment;
    if (!(await this.tryAdvanceBounds(oldest))) return false;
    // Unlist the segment first, so that a concurrent scrub does not mistake the missing file for corruption.
    this.index.segments.shift();
    await dropSegmentIndex(this.files, this.index, victim.segment);
    await this.files.remove(segmentPath(victim.segment)).catch(ignoreMissing);
    await this.files.syncDirectory(BINLOG_DIRECTORY);
    return true;
  }

  /**
   * Records `oldest` as the first segment in the bounds file. Returns false if the disk is too full for that,
   * in which case nothing is deleted and a later run retries.
   */
  private async tryAdvanceBounds(oldest: number): Promise<boolean> {
    try {
      await this.bounds.update({ oldest });
      return true;
    } catch (error) {
      if (!isDiskFull(error)) throw error;
      return false;
    }
  }

  private shouldCopyForward(victim: SegmentInfo, pins: readonly Pin[]): boolean {
    if (pins.some((pin) => pin.log.corruptionReason !== undefined)) return false;
    if (victim.segment <= this.index.corruptSegment) return true;
    if (victim.segment > this.reportedSegment) return false;
    const liveBytes = pins.reduce((sum, pin) => sum + pin.bytes, 0);
    return liveBytes <= victim.bytes / 2 || this.liveBytes() <= this.index.sizeBytes / 2;
  }

  /** Returns the total size of the unreleased entries in all segments. */
  private liveBytes(): number {
    let bytes = 0;
    for (const log of this.index.sortedReplicas()) {
      for (const region of log.unreleasedRegions) bytes += region.replicaBytes;
    }
    return bytes;
  }

  private findPins(segment: number): Pin[] {
    const pins: Pin[] = [];
    for (const log of this.index.sortedReplicas()) {
      const regions = log.regionsIn(segment).filter((region) => region.last > log.releasedIndex);
      const bytes = regions.reduce((sum, region) => sum + region.replicaBytes, 0);
      if (regions.length > 0 || log.corruptionReason !== undefined) pins.push({ log, regions, bytes });
    }
    return pins;
  }

  private async copyEntries({ log, regions }: Pin, segment: number): Promise<void> {
    const { replicaId } = log;
    for (const region of regions) {
      if (region.last <= log.releasedIndex) continue; // Released or deleted while earlier regions were being copied.
      const entries = await this.reader
        .readRegion(replicaId, region, log.releasedIndex + 1)
        .catch(catchCorruption);
      if (entries instanceof Error) {
        this.options.onUnreadable?.(replicaId, region.last);
        continue;
      }
      await this.deps.enqueue(() => {
        const live = entries.filter(({ index, term }) => {
          const currentRegion = log.regionOf(index);
          return (
            currentRegion !== undefined &&
            currentRegion.term === term &&
            pinsSegment(log, currentRegion, segment)
          );
        });
        return live.length === 0 ? [] : [{ kind: 'entries', replicaId, entries: live, copied: true }];
      }, estimateEntriesBytes(entries));
    }
  }

  private metadataRecords(segment: number): StoredRecord[] {
    return this.index
      .sortedReplicas()
      .flatMap((log) => metadataRecordsIn(log, segment, logStartRecord(log, segment)));
  }
}

function pinsSegment(log: ReplicaLog, region: Region, segment: number): boolean {
  return region.segment === segment && region.last > log.releasedIndex;
}

/**
 * Returns the `logStart` record to write before `segment` is deleted. One is needed if the segment holds
 * released entries or the current `logStart` record.
 */
function logStartRecord(log: ReplicaLog, segment: number): StoredRecord | undefined {
  let index = log.logStart?.segment === segment ? log.compactedIndex : 0;
  for (const region of log.regionsIn(segment))
    index = Math.max(index, Math.min(region.last, log.releasedIndex));
  if (index === 0) return undefined;
  return { kind: 'logStart', replicaId: log.replicaId, index, term: log.termOf(index)!, copied: true };
}
