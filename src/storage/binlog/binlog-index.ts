/**
 * The index of all replicas' logs and all segments in memory. Every record takes effect here, whether it is replayed or was just written: so a restart
 * finds the same state that the running process had.
 */
import { invariant } from '../../util/assert.js';
import type { BinlogRecord, ReplicaId } from './binlog.js';
import type { TermRun } from './entry-codec.js';
import type { SmallRecord, StoredRecord } from './record.js';

export interface SegmentInfo {
  readonly segment: number;
  bytes: number;
}

export class BinlogIndex {
  readonly replicas = new Map<ReplicaId, ReplicaLog>();
  /** Segments, the oldest first; the last one is being written. */
  readonly segments: SegmentInfo[] = [];
  lastReplicaId: ReplicaId = 0;
  /** Numbers up to this one were given to segments, also to some that are missing now: the gap they left must stay one. */
  newestSegment = 0;
  /** Where the log began when it was opened, whether that is there or missing. */
  oldestSegment = 1;
  /** Segments that have a catalogue. */
  readonly catalogued = new Set<number>();
  /** Segments that were opened by their catalogue, and whose frames were not read since. */
  readonly unread: number[] = [];
  /** Frames were missing when the log was opened. */
  isDamaged = false;

  get sizeBytes(): number {
    let sum = 0;
    for (const segment of this.segments) sum += segment.bytes;
    return sum;
  }

  /** Replicas in the order of their ids, so that every run does the same in the same order. */
  sorted(): ReplicaLog[] {
    return [...this.replicas.values()].sort((a, b) => a.replicaId - b.replicaId);
  }

  log(replicaId: ReplicaId): ReplicaLog {
    let log = this.replicas.get(replicaId);
    if (log === undefined) {
      log = new ReplicaLog(replicaId);
      this.replicas.set(replicaId, log);
      this.lastReplicaId = Math.max(this.lastReplicaId, replicaId);
    }
    return log;
  }

  applyEntries(replicaId: ReplicaId, runs: readonly TermRun[], place: Place, copied: boolean): void {
    const log = this.log(replicaId);
    if (log.tombstone !== undefined) return;
    if (copied) log.copy(runs, place, (region) => region.segment < place.segment);
    else log.append(runs, place);
  }

  applySmall(record: SmallRecord, place: Place): void {
    const log = this.log(record.replicaId);
    const { segment } = place;
    if (record.kind === 'birth') log.descriptor = { value: record.descriptor, segment };
    else if (record.kind === 'tombstone') log.setTombstone({ value: record.tombstone, segment });
    else if (log.tombstone === undefined) applyToLiving(log, record, segment);
  }
}

function applyToLiving(
  log: ReplicaLog,
  record: Exclude<SmallRecord, { kind: 'birth' | 'tombstone' }>,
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
      const { index, term, mark } = record;
      if (record.keepsSuffix) log.startAfter(index, term);
      else log.restartAfter(index, term);
      log.snapshot = { value: { index, term, mark }, segment };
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
 * The newest records of each kind that lie in a segment, to be written again. `start` tells where the log starts. The order matters to a
 * replay: the mark may set that too, and the other may be later than it.
 */
export function smallRecordsOf(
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

/** What the log adds to what a caller hands over: whether a snapshot's mark leaves the entries behind it. */
export function toStore(index: BinlogIndex, record: BinlogRecord | StoredRecord): StoredRecord {
  if (record.kind !== 'snapshot' || 'keepsSuffix' in record) return record;
  const keepsSuffix = index.replicas.get(record.replicaId)?.termOf(record.index) === record.term;
  return { ...record, keepsSuffix };
}

/** What a caller may never do, checked against all that was written before, in the order of the log. */
export function checkAppend(index: BinlogIndex, record: StoredRecord): void {
  const { replicaId, kind } = record;
  const log = index.replicas.get(replicaId);
  invariant(log?.tombstone === undefined, 'a record of a dead replica', { replicaId, kind });
  if (kind === 'tombstone') return;
  if (kind === 'birth') {
    invariant(log?.descriptor === undefined, 'a replica is born once', { replicaId });
    return;
  }
  invariant(log?.descriptor !== undefined, 'a record of a replica that was never born', { replicaId, kind });
  if (kind === 'entries') checkEntries(log, record.entries[0]?.index ?? 0);
  else if (kind === 'hardState') checkHardState(log, record);
  else if (kind !== 'led') checkSnapshot(log, record.index);
}

function checkEntries(log: ReplicaLog, first: number): void {
  const { replicaId, compactedIndex, lastIndex } = log;
  const fits = first > compactedIndex && first <= lastIndex + 1;
  invariant(fits, 'entries that do not fit the log', { replicaId, first, compactedIndex, lastIndex });
}

function checkHardState(log: ReplicaLog, next: HardStateValue): void {
  const { term, votedFor } = log.hardState?.value ?? { term: 0, votedFor: 0 };
  const kept = next.term === term && (votedFor === 0 || next.votedFor === votedFor);
  const fields = { replicaId: log.replicaId, term, votedFor, newTerm: next.term, newVotedFor: next.votedFor };
  invariant(next.term > term || kept, 'a vote or a term is never taken back', fields);
}

function checkSnapshot(log: ReplicaLog, index: number): void {
  const { replicaId, compactedIndex } = log;
  invariant(index >= compactedIndex, 'a snapshot before the log', { replicaId, index, compactedIndex });
}

// What memory knows of one replica's log: its small records themselves, and of its entries only where they lie.
//
// Entries are kept as regions: consecutive entries of one term, found in one stretch of one segment. Other replicas' frames lie
// in between, so a reader scans the stretch. A stretch is at most REGION_SPAN_BYTES long and holds at most REGION_OWN_BYTES of
// this replica: that bounds both a read and the number of regions a log can have.
//
// Invariants, in the order of indexes: compactedIndex < regions[0].first; region.first <= region.last < next.first. Without
// damage there is no hole. While segments are replayed there may be one, until a frame copied forward fills it.

const REGION_SPAN_BYTES = 512 * 1024;
const REGION_OWN_BYTES = 128 * 1024;

/** Where a frame lies. */
export interface Place {
  readonly segment: number;
  readonly offset: number;
  readonly endOffset: number;
}

/** The last region grows in place as frames join it: whoever waits with one in hand takes a copy. */
export interface Region {
  readonly segment: number;
  readonly offset: number;
  endOffset: number;
  readonly first: number;
  last: number;
  readonly term: number;
  /** Bytes of this replica's frames in the stretch. */
  ownBytes: number;
  /** Nothing may be joined to it: it was cut, or copied here. */
  readonly sealed: boolean;
}

/** A small record and the segment of its newest frame. */
export interface Kept<Value> {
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
  readonly mark: Buffer;
}

/** How a log was at the end of a segment, and where that segment holds its entries. */
export interface LogExtent {
  readonly compactedIndex: number;
  readonly compactedTerm: number;
  readonly lastIndex: number;
  readonly regions: readonly Region[];
}

export class ReplicaLog {
  descriptor: Kept<Buffer> | undefined;
  hardState: Kept<HardStateValue> | undefined;
  snapshot: Kept<SnapshotValue> | undefined;
  tombstone: Kept<Buffer> | undefined;
  led: Kept<readonly number[]> | undefined;
  /** Set where compactedIndex is told by a record of its own. */
  logStart: Kept<undefined> | undefined;
  /** Why this replica can't be trusted; such a replica pins every segment until its tombstone. */
  damaged: string | undefined;

  /** The entry before the first one kept. */
  compactedIndex = 0;
  compactedTerm = 0;
  /** Entries up to this one are nobody's concern any more. Not on disk: after a restart all is needed again. */
  releasedIndex = 0;
  /** Rises whenever a region that a reader may be using stops being true. */
  cuts = 0;
  private readonly sorted: Region[] = [];
  /** How many regions lie in each segment. */
  private readonly perSegment = new Map<number, number>();

  constructor(readonly replicaId: ReplicaId) {}

  get regions(): readonly Region[] {
    return this.sorted;
  }

  /** Those with entries that somebody may still need, in order. */
  get unreleasedRegions(): readonly Region[] {
    return this.sorted.slice(this.position(this.releasedIndex + 1));
  }

  /** Those in a segment, in order. The oldest one's are among the first, the newest one's among the last: there may be thousands. */
  regionsIn(segment: number, age: 'oldest' | 'newest' = 'oldest'): readonly Region[] {
    const found: Region[] = [];
    const count = this.perSegment.get(segment) ?? 0;
    for (let at = 0; found.length < count; at++) {
      const region = this.sorted.at(age === 'oldest' ? at : -1 - at);
      invariant(region !== undefined, 'fewer regions in a segment than were counted', { segment, count });
      if (region.segment === segment) found.push(region);
    }
    return age === 'oldest' ? found : found.reverse();
  }

  get lastIndex(): number {
    return this.sorted[this.sorted.length - 1]?.last ?? this.compactedIndex;
  }

  /** undefined where the entry isn't kept. */
  regionOf(index: number): Region | undefined {
    const region = this.sorted[this.position(index)];
    return region !== undefined && region.first <= index ? region : undefined;
  }

  termOf(index: number): number | undefined {
    return index === this.compactedIndex ? this.compactedTerm : this.regionOf(index)?.term;
  }

  /** An appended frame: what it starts at or before goes. */
  append(runs: readonly TermRun[], place: Place): void {
    this.cutFrom(runs[0]!.first);
    for (const run of runs) this.extend(run, place);
  }

  /** A frame copied forward: takes over where the old copy was in `from`, or fills a hole; elsewhere it says nothing. */
  copy(runs: readonly TermRun[], place: Place, isOld: (region: Region) => boolean): void {
    for (const run of runs) this.insert(run, place, isOld);
  }

  /** Entries up to `index` are no longer part of the log. */
  startAfter(index: number, term: number): void {
    if (index <= this.compactedIndex) return;
    this.compactedIndex = index;
    this.compactedTerm = term;
    this.releasedIndex = Math.max(this.releasedIndex, index);
    this.put(0, this.position(index + 1));
    const first = this.sorted[0];
    if (first !== undefined && first.first <= index) this.sorted[0] = { ...first, first: index + 1 };
    this.cuts += 1;
  }

  /** The log is empty and starts after `index`. */
  restartAfter(index: number, term: number): void {
    this.put(0, this.sorted.length);
    this.compactedIndex = index;
    this.compactedTerm = term;
    this.releasedIndex = index;
    this.cuts += 1;
  }

  /** What replaying a segment would come to. All that the segment holds counts more than what lies in older ones. */
  restore({ compactedIndex, compactedTerm, lastIndex, regions }: LogExtent): void {
    this.startAfter(compactedIndex, compactedTerm);
    this.cutFrom(lastIndex + 1);
    for (const region of regions) this.lay(region);
  }

  setTombstone(tombstone: Kept<Buffer>): void {
    this.tombstone = tombstone;
    this.damaged = undefined;
    this.hardState = undefined;
    this.snapshot = undefined;
    this.led = undefined;
    this.logStart = undefined;
    this.restartAfter(0, 0);
  }

  /** Terms of all kept entries as runs. */
  terms(): { from: number; term: number }[] {
    const runs: { from: number; term: number }[] = [];
    for (const { first, term } of this.sorted) {
      if (runs[runs.length - 1]?.term !== term) runs.push({ from: first, term });
    }
    return runs;
  }

  /** The first entry that should be there and isn't. */
  firstHole(): number | undefined {
    let expected = this.compactedIndex + 1;
    for (const region of this.sorted) {
      if (region.first !== expected) return expected;
      expected = region.last + 1;
    }
    return undefined;
  }

  private cutFrom(first: number): void {
    if (first > this.lastIndex) return;
    let kept = this.sorted.length;
    while (kept > 0 && this.sorted[kept - 1]!.first >= first) kept--;
    this.put(kept, this.sorted.length - kept);
    const tail = this.sorted[this.sorted.length - 1];
    if (tail !== undefined && tail.last >= first) {
      this.sorted[this.sorted.length - 1] = { ...tail, last: first - 1, sealed: true };
    }
    this.cuts += 1;
  }

  /** Puts it over whatever is there. */
  private lay(region: Region): void {
    const from = this.position(region.first);
    let to = from;
    while (to < this.sorted.length && this.sorted[to]!.first <= region.last) to++;
    const covered = this.sorted.slice(from, to);
    const [before, after] = [covered[0], covered[covered.length - 1]];
    const parts: Region[] = [];
    if (before !== undefined && before.first < region.first)
      parts.push({ ...before, last: region.first - 1, sealed: true });
    parts.push(region);
    if (after !== undefined && after.last > region.last) parts.push({ ...after, first: region.last + 1 });
    this.put(from, covered.length, parts);
  }

  private extend(run: TermRun, place: Place): void {
    const tail = this.sorted[this.sorted.length - 1];
    invariant(tail === undefined || tail.last < run.first, 'entries out of order', { ...run });
    if (tail !== undefined && joins(tail, run, place)) {
      tail.last = run.last;
      tail.ownBytes += place.endOffset - place.offset;
      tail.endOffset = place.endOffset;
      return;
    }
    this.put(this.sorted.length, 0, [regionFor(run, place, false)]);
  }

  private insert(run: TermRun, place: Place, isOld: (region: Region) => boolean): void {
    let index = Math.max(run.first, this.compactedIndex + 1);
    while (index <= run.last) {
      const at = this.position(index);
      const next = this.sorted[at];
      if (next !== undefined && next.first <= index) {
        const last = Math.min(next.last, run.last);
        if (isOld(next)) this.replace(at, regionFor({ first: index, last, term: run.term }, place, true));
        index = last + 1;
        continue;
      }
      const last = Math.min(run.last, (next?.first ?? Number.POSITIVE_INFINITY) - 1);
      this.put(at, 0, [regionFor({ first: index, last, term: run.term }, place, true)]);
      index = last + 1;
    }
  }

  /** Puts `region` over a part of the one at `at`, whose rest stays where it is. */
  private replace(at: number, region: Region): void {
    const old = this.sorted[at]!;
    const parts: Region[] = [];
    if (old.first < region.first) parts.push({ ...old, last: region.first - 1, sealed: true });
    parts.push(region);
    if (region.last < old.last) parts.push({ ...old, first: region.last + 1 });
    this.put(at, 1, parts);
    this.cuts += 1;
  }

  /** The only way in and out of the list: `added` in the place of `removed` regions. */
  private put(at: number, removed: number, added: readonly Region[] = []): void {
    for (const { segment } of this.sorted.splice(at, removed, ...added)) {
      const left = this.perSegment.get(segment)! - 1;
      if (left > 0) this.perSegment.set(segment, left);
      else this.perSegment.delete(segment);
    }
    for (const { segment } of added) this.perSegment.set(segment, (this.perSegment.get(segment) ?? 0) + 1);
  }

  /** The first region that ends at or after `index`. */
  private position(index: number): number {
    let low = 0;
    let high = this.sorted.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.sorted[middle]!.last < index) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}

function joins(tail: Region, run: TermRun, place: Place): boolean {
  return (
    !tail.sealed &&
    tail.term === run.term &&
    tail.last + 1 === run.first &&
    tail.segment === place.segment &&
    place.endOffset - tail.offset <= REGION_SPAN_BYTES &&
    tail.ownBytes < REGION_OWN_BYTES
  );
}

function regionFor(run: TermRun, place: Place, sealed: boolean): Region {
  const { segment, offset, endOffset } = place;
  const { first, last, term } = run;
  return { first, last, term, segment, offset, endOffset, ownBytes: endOffset - offset, sealed };
}
