/**
 * The in-memory index of the binlog, the write-ahead log that all Raft replicas on a node share. The binlog
 * is a sequence of numbered *segment* files, in which each record is stored as one checksummed *frame*. The
 * replicas' frames are interleaved, so an index is needed to find one replica's entries. Every record is
 * applied here, both when it is written and when it is replayed, so recovery rebuilds the same state that the
 * running process had.
 *
 * For each replica, the index holds the locations of its log entries and the latest *metadata record* of each
 * kind:
 * - `'birth'` is the stored name of the *descriptor record*, which creates the replica. The descriptor names
 *   the replica's Raft group, table, shard, member ID and initial voters. The binlog treats it as opaque
 *   bytes.
 * - `'hardState'` holds Raft's term, vote and commit index.
 * - `'snapshot'` records that a snapshot was installed, so that the log starts after its index.
 * - `'logStart'` records that the entries up to an index were discarded.
 * - `'led'` lists the terms in which the replica was the leader. With asynchronous replication, a leader
 *   acknowledges writes before a quorum has them. The list lets it count, even after a restart, how many of
 *   those writes a later leader overwrote.
 * - `'tombstone'` records that the replica was permanently deleted.
 *
 * *Purge* reclaims disk space by deleting the oldest segment. It first appends the records of that segment
 * that are still needed to the end of the log, marked as `copied`. Such a record is said to be *copied
 * forward*. It holds old data at a new location, so it must not truncate the entries that were written before
 * it, as an ordinary append of the same indexes would.
 */

import { invariant } from '../../util/assert.js';
import { partitionPoint } from '../../util/lists.js';
import type { BinlogRecord, ReplicaId } from './binlog.js';
import type { TermRun } from './entry-codec.js';
import type { MetadataRecord, StoredRecord } from './record.js';
import type { FrameLocation, LogExtent, Region } from './regions.js';

export type { FrameLocation, LogExtent, Region };

export interface SegmentInfo {
  readonly segment: number;
  bytes: number;
}

export class BinlogIndex {
  readonly replicas = new Map<ReplicaId, ReplicaLog>();
  /** All segments, oldest first. The last one is the active segment. */
  readonly segments: SegmentInfo[] = [];
  lastReplicaId: ReplicaId = 0;
  /**
   * The highest segment number ever used, even if that segment is now missing. Numbers are not reused, so
   * that the gap remains detectable.
   */
  newestSegment = 0;
  /** The number of the log's first segment when it was opened, even if that segment is missing. */
  oldestSegment = 1;
  /** The segments that have a segment index file, a summary that recovery can read instead of the segment. */
  readonly indexedSegments = new Set<number>();
  /** The segments that were recovered from their index files, and whose frames have not been verified yet. */
  readonly unverifiedSegments: number[] = [];
  /** True if frames were corrupt or missing when the log was opened. */
  isCorrupt = false;
  /** The newest segment that is known to be corrupt, or 0. Purge deletes it as soon as it can. */
  corruptSegment = 0;

  get sizeBytes(): number {
    let sum = 0;
    for (const segment of this.segments) sum += segment.bytes;
    return sum;
  }

  /** Returns the replicas' logs sorted by replica ID, so that iteration order is deterministic. */
  sortedReplicas(): ReplicaLog[] {
    return [...this.replicas.values()].sort((a, b) => a.replicaId - b.replicaId);
  }

  getOrCreateLog(replicaId: ReplicaId): ReplicaLog {
    let log = this.replicas.get(replicaId);
    if (log === undefined) {
      log = new ReplicaLog(replicaId);
      this.replicas.set(replicaId, log);
      this.lastReplicaId = Math.max(this.lastReplicaId, replicaId);
    }
    return log;
  }

  applyEntries(
    replicaId: ReplicaId,
    runs: readonly TermRun[],
    location: FrameLocation,
    copied: boolean,
  ): void {
    const log = this.getOrCreateLog(replicaId);
    if (log.tombstone !== undefined) return;
    if (copied) log.applyCopied(runs, location, (region) => region.segment < location.segment);
    else log.append(runs, location);
  }

  applyMetadata(record: MetadataRecord, location: FrameLocation): void {
    const log = this.getOrCreateLog(record.replicaId);
    const { segment } = location;
    if (record.kind === 'birth') log.descriptor = { value: record.descriptor, segment };
    else if (record.kind === 'tombstone') log.setTombstone({ value: record.tombstone, segment });
    else if (log.tombstone === undefined) applyToLiveReplica(log, record, segment);
  }
}

/**
 * Applies a metadata record to a replica that has not been deleted. A snapshot record keeps the entries after
 * its index only if `keepsSuffix` is set, which means that the log contained the snapshot's last entry.
 */
function applyToLiveReplica(
  log: ReplicaLog,
  record: Exclude<MetadataRecord, { kind: 'birth' | 'tombstone' }>,
  segment: number,
): void {
  switch (record.kind) {
    case 'hardState': {
      const { term, votedFor, commit } = record;
      log.hardState = { value: { term, votedFor, commit }, segment };
      return;
    }
    case 'led':
      log.led = { value: record.terms, segment };
      return;
    case 'snapshot': {
      const { index, term, metadata } = record;
      if (record.keepsSuffix) log.startAfter(index, term);
      else log.restartAfter(index, term);
      log.snapshot = { value: { index, term, metadata }, segment };
      if (index === log.compactedIndex) log.logStart = undefined;
      return;
    }
    case 'logStart':
      if (record.index < log.compactedIndex) return;
      log.startAfter(record.index, record.term);
      log.logStart = { value: undefined, segment };
      return;
  }
}

/**
 * Returns those of a replica's latest metadata records that are stored in `segment`, so that they can be
 * copied forward or written to the segment's index file. `start` is the `logStart` record to include, if any.
 * It must follow the snapshot record, because both set the start of the log on replay and `start` may be the
 * later one.
 */
export function metadataRecordsIn(
  log: ReplicaLog,
  segment: number,
  start: StoredRecord | undefined,
): StoredRecord[] {
  const { replicaId, descriptor, hardState, snapshot, led, tombstone } = log;
  const records: StoredRecord[] = [];
  const copied = true as const;
  if (descriptor?.segment === segment)
    records.push({ kind: 'birth', replicaId, descriptor: descriptor.value, copied });
  if (snapshot?.segment === segment) {
    records.push({ kind: 'snapshot', replicaId, ...snapshot.value, keepsSuffix: true, copied });
  }
  if (start !== undefined) records.push(start);
  if (hardState?.segment === segment)
    records.push({ kind: 'hardState', replicaId, ...hardState.value, copied });
  if (led?.segment === segment) records.push({ kind: 'led', replicaId, terms: led.value, copied });
  if (tombstone?.segment === segment) {
    records.push({ kind: 'tombstone', replicaId, tombstone: tombstone.value, copied });
  }
  return records;
}

/**
 * Converts an appended record to its stored form. For a snapshot record, this decides whether the entries
 * after the snapshot are kept.
 */
export function toStoredRecord(index: BinlogIndex, record: BinlogRecord | StoredRecord): StoredRecord {
  if (record.kind !== 'snapshot' || 'keepsSuffix' in record) return record;
  const keepsSuffix = index.replicas.get(record.replicaId)?.termOf(record.index) === record.term;
  return { ...record, keepsSuffix };
}

/**
 * Asserts that a record is valid given all records appended before it. A violation is a bug in the caller.
 */
export function checkAppend(index: BinlogIndex, record: StoredRecord): void {
  const { replicaId, kind } = record;
  const log = index.replicas.get(replicaId);
  invariant(log?.tombstone === undefined, 'binlog: record appended for a deleted replica', {
    replicaId,
    kind,
  });
  if (kind === 'tombstone') return;
  if (kind === 'birth') {
    invariant(log?.descriptor === undefined, 'binlog: replica already has a descriptor record', {
      replicaId,
    });
    return;
  }
  invariant(
    log?.descriptor !== undefined,
    'binlog: record appended for a replica without a descriptor record',
    { replicaId, kind },
  );
  if (kind === 'entries') checkEntries(log, record.entries[0]?.index ?? 0);
  else if (kind === 'hardState') checkHardState(log, record);
  else if (kind !== 'led') checkSnapshot(log, record.index);
}

function checkEntries(log: ReplicaLog, first: number): void {
  const { replicaId, compactedIndex, lastIndex } = log;
  const fits = first > compactedIndex && first <= lastIndex + 1;
  invariant(fits, 'binlog: appended entries overlap the compacted log or leave a gap', {
    replicaId,
    first,
    compactedIndex,
    lastIndex,
  });
}

function checkHardState(log: ReplicaLog, next: HardStateValue): void {
  const { term, votedFor } = log.hardState?.value ?? { term: 0, votedFor: 0 };
  const keepsVote = next.term === term && (votedFor === 0 || next.votedFor === votedFor);
  const fields = { replicaId: log.replicaId, term, votedFor, newTerm: next.term, newVotedFor: next.votedFor };
  invariant(
    next.term > term || keepsVote,
    'binlog: hard state lowers the term or changes the vote within a term',
    fields,
  );
}

function checkSnapshot(log: ReplicaLog, index: number): void {
  const { replicaId, compactedIndex } = log;
  invariant(index >= compactedIndex, 'binlog: snapshot index is before the start of the log', {
    replicaId,
    index,
    compactedIndex,
  });
}

// `ReplicaLog` is the in-memory state of one replica's log. It holds the metadata records themselves, but
// only the locations of the entries.
//
// Entries are indexed by region: consecutive entries of one term within one byte range of one segment. Frames
// of other replicas are interleaved in that range, so a reader has to scan it. A region spans at most
// `REGION_SPAN_BYTES` and holds about `REGION_REPLICA_BYTES` of this replica's frames at most. These limits
// bound both the size of a read and the number of regions.
//
// Invariants: `compactedIndex < regions[0].first`, and `region.first <= region.last < next.first`. An intact
// log has no gaps between regions. During replay there may be a temporary gap, because entries that were
// copied forward come later in the binlog than the entries that follow them in the Raft log.

const REGION_SPAN_BYTES = 512 * 1024;
const REGION_REPLICA_BYTES = 128 * 1024;

/** The value of a metadata record, and the segment that holds its latest frame. */
export interface Located<Value> {
  readonly value: Value;
  readonly segment: number;
}

export interface HardStateValue {
  readonly term: number;
  readonly votedFor: number;
  readonly commit: number;
}

export interface SnapshotValue {
  readonly index: number;
  readonly term: number;
  readonly metadata: Buffer;
}

export class ReplicaLog {
  /** The encoded descriptor, from the replica's `'birth'` record. */
  descriptor: Located<Buffer> | undefined;
  hardState: Located<HardStateValue> | undefined;
  snapshot: Located<SnapshotValue> | undefined;
  tombstone: Located<Buffer> | undefined;
  /** The terms in which this replica was the leader, from its latest `'led'` record. */
  led: Located<readonly number[]> | undefined;
  /** Set if a `logStart` record determines `compactedIndex`. */
  logStart: Located<undefined> | undefined;
  /**
   * The reason why this replica's log cannot be trusted, if it is corrupt. Purge then deletes no segment
   * until the replica's tombstone is written.
   */
  corruptionReason: string | undefined;

  /** Index of the entry just before the first retained entry. */
  compactedIndex = 0;
  compactedTerm = 0;
  /**
   * Entries up to this index are *released*: the replica no longer needs them, so purge need not copy them
   * forward. It is not persisted, so after a restart all retained entries are needed again.
   */
  releasedIndex = 0;
  /**
   * Incremented whenever an existing region is truncated, moved or removed, so that a concurrent reader can
   * detect the change.
   */
  regionVersion = 0;
  private readonly sortedRegions: Region[] = [];
  /** The number of regions in each segment. */
  private readonly regionCountBySegment = new Map<number, number>();

  constructor(readonly replicaId: ReplicaId) {}

  get regions(): readonly Region[] {
    return this.sortedRegions;
  }

  /** The regions with entries that have not been released, in index order. */
  get unreleasedRegions(): readonly Region[] {
    return this.sortedRegions.slice(this.findRegionIndex(this.releasedIndex + 1));
  }

  /**
   * Returns the regions in a segment, in index order. A log may have thousands of regions, so `age` selects
   * the end from which to search: the front for the oldest segment, and the back for the newest.
   */
  regionsIn(segment: number, age: 'oldest' | 'newest' = 'oldest'): readonly Region[] {
    const found: Region[] = [];
    const count = this.regionCountBySegment.get(segment) ?? 0;
    for (let at = 0; found.length < count; at++) {
      const region = this.sortedRegions.at(age === 'oldest' ? at : -1 - at);
      invariant(region !== undefined, 'binlog: segment has fewer regions than its recorded count', {
        segment,
        count,
      });
      if (region.segment === segment) found.push(region);
    }
    return age === 'oldest' ? found : found.reverse();
  }

  get lastIndex(): number {
    return this.sortedRegions[this.sortedRegions.length - 1]?.last ?? this.compactedIndex;
  }

  /** Returns the region that contains `index`, or undefined if the entry is not retained. */
  regionOf(index: number): Region | undefined {
    const region = this.sortedRegions[this.findRegionIndex(index)];
    return region !== undefined && region.first <= index ? region : undefined;
  }

  termOf(index: number): number | undefined {
    return index === this.compactedIndex ? this.compactedTerm : this.regionOf(index)?.term;
  }

  /**
   * Indexes a newly appended frame of entries. Existing entries at or after its first index are truncated.
   */
  append(runs: readonly TermRun[], location: FrameLocation): void {
    this.truncateFrom(runs[0]!.first);
    for (const run of runs) this.extend(run, location);
  }

  /**
   * Indexes a frame that purge copied forward. It replaces the regions for which `isOld` is true and fills
   * gaps, but leaves all other regions unchanged.
   */
  applyCopied(runs: readonly TermRun[], location: FrameLocation, isOld: (region: Region) => boolean): void {
    for (const run of runs) this.insert(run, location, isOld);
  }

  /** Discards the entries up to and including `index`. */
  startAfter(index: number, term: number): void {
    if (index <= this.compactedIndex) return;
    this.compactedIndex = index;
    this.compactedTerm = term;
    this.releasedIndex = Math.max(this.releasedIndex, index);
    this.spliceRegions(0, this.findRegionIndex(index + 1));
    const first = this.sortedRegions[0];
    if (first !== undefined && first.first <= index) this.sortedRegions[0] = { ...first, first: index + 1 };
    this.regionVersion += 1;
  }

  /** Discards all entries, and restarts the log after `index`. */
  restartAfter(index: number, term: number): void {
    this.spliceRegions(0, this.sortedRegions.length);
    this.compactedIndex = index;
    this.compactedTerm = term;
    this.releasedIndex = index;
    this.regionVersion += 1;
  }

  /**
   * Applies a segment's index file, with the same result as replaying the segment. Its regions take
   * precedence over those of older segments.
   */
  restore({ compactedIndex, compactedTerm, lastIndex, regions }: LogExtent): void {
    this.startAfter(compactedIndex, compactedTerm);
    this.truncateFrom(lastIndex + 1);
    for (const region of regions) this.overlay(region);
  }

  setTombstone(tombstone: Located<Buffer>): void {
    this.tombstone = tombstone;
    this.corruptionReason = undefined;
    this.hardState = undefined;
    this.snapshot = undefined;
    this.led = undefined;
    this.logStart = undefined;
    this.restartAfter(0, 0);
  }

  /** Returns the terms of all retained entries, run-length encoded. */
  terms(): { from: number; term: number }[] {
    const runs: { from: number; term: number }[] = [];
    for (const { first, term } of this.sortedRegions) {
      if (runs[runs.length - 1]?.term !== term) runs.push({ from: first, term });
    }
    return runs;
  }

  /** Returns the index of the first entry that is missing from the log, or undefined if there is no gap. */
  firstMissingIndex(): number | undefined {
    let expected = this.compactedIndex + 1;
    for (const region of this.sortedRegions) {
      if (region.first !== expected) return expected;
      expected = region.last + 1;
    }
    return undefined;
  }

  private truncateFrom(first: number): void {
    if (first > this.lastIndex) return;
    let retainedCount = this.sortedRegions.length;
    while (retainedCount > 0 && this.sortedRegions[retainedCount - 1]!.first >= first) retainedCount--;
    this.spliceRegions(retainedCount, this.sortedRegions.length - retainedCount);
    const tail = this.sortedRegions[this.sortedRegions.length - 1];
    if (tail !== undefined && tail.last >= first) {
      this.sortedRegions[this.sortedRegions.length - 1] = { ...tail, last: first - 1, sealed: true };
    }
    this.regionVersion += 1;
  }

  /** Inserts a region, replacing the parts of existing regions that it overlaps. */
  private overlay(region: Region): void {
    const from = this.findRegionIndex(region.first);
    let to = from;
    while (to < this.sortedRegions.length && this.sortedRegions[to]!.first <= region.last) to++;
    const covered = this.sortedRegions.slice(from, to);
    const [before, after] = [covered[0], covered[covered.length - 1]];
    const replacements: Region[] = [];
    if (before !== undefined && before.first < region.first)
      replacements.push({ ...before, last: region.first - 1, sealed: true });
    replacements.push(region);
    if (after !== undefined && after.last > region.last)
      replacements.push({ ...after, first: region.last + 1 });
    this.spliceRegions(from, covered.length, replacements);
  }

  private extend(run: TermRun, location: FrameLocation): void {
    const tail = this.sortedRegions[this.sortedRegions.length - 1];
    invariant(tail === undefined || tail.last < run.first, 'binlog: entries appended out of order', { run });
    if (tail !== undefined && canExtend(tail, run, location)) {
      tail.last = run.last;
      tail.replicaBytes += location.endOffset - location.offset;
      tail.endOffset = location.endOffset;
      return;
    }
    this.spliceRegions(this.sortedRegions.length, 0, [createRegion(run, location, false)]);
  }

  private insert(run: TermRun, location: FrameLocation, isOld: (region: Region) => boolean): void {
    let index = Math.max(run.first, this.compactedIndex + 1);
    while (index <= run.last) {
      const at = this.findRegionIndex(index);
      const next = this.sortedRegions[at];
      if (next !== undefined && next.first <= index) {
        const last = Math.min(next.last, run.last);
        if (isOld(next))
          this.replace(at, createRegion({ first: index, last, term: run.term }, location, true));
        index = last + 1;
        continue;
      }
      const last = Math.min(run.last, (next?.first ?? Number.POSITIVE_INFINITY) - 1);
      this.spliceRegions(at, 0, [createRegion({ first: index, last, term: run.term }, location, true)]);
      index = last + 1;
    }
  }

  /** Replaces a part of the region at position `at` with `region`. The remainder keeps its old location. */
  private replace(at: number, region: Region): void {
    const old = this.sortedRegions[at]!;
    const replacements: Region[] = [];
    if (old.first < region.first) replacements.push({ ...old, last: region.first - 1, sealed: true });
    replacements.push(region);
    if (region.last < old.last) replacements.push({ ...old, first: region.last + 1 });
    this.spliceRegions(at, 1, replacements);
    this.regionVersion += 1;
  }

  /**
   * Replaces `removed` regions at position `at` with `added`, and updates the per-segment counts. All
   * insertions and removals must go through this method.
   */
  private spliceRegions(at: number, removed: number, added: readonly Region[] = []): void {
    for (const { segment } of this.sortedRegions.splice(at, removed, ...added)) {
      const remaining = this.regionCountBySegment.get(segment)! - 1;
      if (remaining > 0) this.regionCountBySegment.set(segment, remaining);
      else this.regionCountBySegment.delete(segment);
    }
    for (const { segment } of added)
      this.regionCountBySegment.set(segment, (this.regionCountBySegment.get(segment) ?? 0) + 1);
  }

  /** Returns the position of the first region that ends at or after `index`. */
  private findRegionIndex(index: number): number {
    return partitionPoint(this.sortedRegions.length, (at) => this.sortedRegions[at]!.last < index);
  }
}

function canExtend(tail: Region, run: TermRun, location: FrameLocation): boolean {
  return (
    !tail.sealed &&
    tail.term === run.term &&
    tail.last + 1 === run.first &&
    tail.segment === location.segment &&
    location.endOffset - tail.offset <= REGION_SPAN_BYTES &&
    tail.replicaBytes < REGION_REPLICA_BYTES
  );
}

function createRegion(run: TermRun, location: FrameLocation, sealed: boolean): Region {
  const { segment, offset, endOffset } = location;
  const { first, last, term } = run;
  return { first, last, term, segment, offset, endOffset, replicaBytes: endOffset - offset, sealed };
}
