/**
 * Frees the oldest segments, whole, one after the other, when the log has grown beyond its bound.
 *
 * A segment goes in three steps, and a crash between any two leaves a log that says the same:
 *   1. what is still needed of it is appended again in frames that never imply a truncation, and synced;
 *   2. the index has nothing left in it;
 *   3. it is written that the log begins after it; the file is removed and the removal synced, before the next segment's turn: so
 *      there is never a hole between segments.
 * Needed are: descriptors, tombstones, the newest hard state, mark, log start and led terms of each replica, and entries not yet released.
 *
 * It asks before it acts. Replicas with unreleased entries in a segment that is due are named to `onPinned` first; a later run
 * copies their entries forward if that frees at least half of the segment, or if half of the whole log could be freed: then what
 * lies behind this segment pays for carrying it. Otherwise it would carry the log in circles. So the log stays below its bound
 * or twice what is unreleased, whichever is larger.
 * Where the disk gets low, the bound counts no more: all that can be freed is, once.
 * A damaged replica pins everything: the traces of the damage stay until its tombstone is written.
 */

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
  /** Resolves when the records are durable; they are asked for when their batch is encoded. */
  enqueue(records: () => readonly StoredRecord[], bytes: number): Promise<void>;
  diskState(): DiskState;
}

interface Pin {
  readonly log: ReplicaLog;
  readonly regions: readonly Region[];
  readonly bytes: number;
}

export class BinlogPurger {
  private running: Promise<void> | undefined;
  /** The newest segment whose pins were named. */
  private reportedSegment = 0;
  /** The newest segment that has to go because the disk got low; 0: it is not. */
  private lowDiskTarget = 0;

  constructor(
    private readonly files: Files,
    private readonly bounds: BoundsWriter,
    private readonly options: BinlogOptions,
    private readonly index: BinlogIndex,
    private readonly reader: BinlogReader,
    private readonly deps: PurgeDeps,
  ) {}

  /** A second call while one runs is the same one. */
  run(): Promise<void> {
    this.running ??= this.purgeDueSegments().finally(() => {
      this.running = undefined;
    });
    return this.running;
  }

  /** Never rejects. */
  async settled(): Promise<void> {
    await this.running?.catch(() => {});
  }

  private async purgeDueSegments(): Promise<void> {
    for (let victim = this.nextVictim(); victim !== undefined; victim = this.nextVictim()) {
      if (!(await this.purgeSegment(victim))) return;
    }
  }

  /** The oldest segment, if it has to go; never the one being written. */
  private nextVictim(): SegmentInfo | undefined {
    const { segments, sizeBytes } = this.index;
    const oldest = segments[0];
    if (oldest === undefined || segments.length < 2) return undefined;
    return sizeBytes > this.options.binlogBytesMax || oldest.segment <= this.updateLowDiskTarget()
      ? oldest
      : undefined;
  }

  /** Once the disk gets low every segment that there is then has to go, whatever the bound. Once, or small records would go round. */
  private updateLowDiskTarget(): number {
    if (this.deps.diskState() === DISK_OK) this.lowDiskTarget = 0;
    else if (this.lowDiskTarget === 0) this.lowDiskTarget = this.index.segments.at(-1)!.segment - 1;
    return this.lowDiskTarget;
  }

  private async purgeSegment(victim: SegmentInfo): Promise<boolean> {
    const findPins = this.findPins(victim.segment);
    if (findPins.length > 0 && !this.shouldCopyForward(victim, findPins)) {
      this.reportedSegment = victim.segment;
      for (const pin of findPins) this.options.onPinned(pin.log.replicaId);
      return false;
    }
    for (const pin of findPins) await this.copyEntries(pin, victim.segment);
    await this.deps.enqueue(() => this.metadataRecords(victim.segment), 0);
    if (this.findPins(victim.segment).length > 0) return false;
    const oldest = this.index.segments[1]!.segment;
    if (!(await this.tryAdvanceBounds(oldest))) return false;
    await dropSegmentIndex(this.files, this.index, victim.segment);
    await this.files.remove(segmentPath(victim.segment));
    await this.files.syncDirectory(BINLOG_DIRECTORY);
    this.index.segments.shift();
    return true;
  }

  /** False where the disk has no room to say so: then nothing goes, and a later run tries again. */
  private async tryAdvanceBounds(oldest: number): Promise<boolean> {
    try {
      await this.bounds.update({ oldest });
      return true;
    } catch (error) {
      if (!isDiskFull(error)) throw error;
      return false;
    }
  }

  private shouldCopyForward(victim: SegmentInfo, findPins: readonly Pin[]): boolean {
    if (
      victim.segment > this.reportedSegment ||
      findPins.some((pin) => pin.log.corruptionReason !== undefined)
    )
      return false;
    const liveBytes = findPins.reduce((sum, pin) => sum + pin.bytes, 0);
    return liveBytes <= victim.bytes / 2 || this.liveBytes() <= this.index.sizeBytes / 2;
  }

  /** Entries of all segments that are not released. */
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
      if (region.last <= log.releasedIndex) continue; // Released, or gone, while others were copied.
      const entries = await this.reader.readRegion(replicaId, region, log.releasedIndex + 1);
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

/** Needed where released entries go with the segment, or where the record that told the start goes. */
function logStartRecord(log: ReplicaLog, segment: number): StoredRecord | undefined {
  let index = log.logStart?.segment === segment ? log.compactedIndex : 0;
  for (const region of log.regionsIn(segment))
    index = Math.max(index, Math.min(region.last, log.releasedIndex));
  if (index === 0) return undefined;
  return { kind: 'logStart', replicaId: log.replicaId, index, term: log.termOf(index)!, copied: true };
}
