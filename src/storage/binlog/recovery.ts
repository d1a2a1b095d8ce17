/**
 * Opens the log: replays every segment into the index, judges what is missing, repairs the tail, and reads the entries that the
 * engine doesn't have yet.
 *
 * - Replay is one pass in the order of the segments, then one more over those that hold unapplied entries.
 * - Of a large log the segments that ended are taken by their catalogues, and read after the start. Where anything looks wrong
 *   then, all is done again without them: what is told of damage is always told by frames.
 * - Only the end of the last segment is ever cut, and the cut is durable before anything is appended after it.
 * - Damage elsewhere is told per replica. Where it can't be told whose frames are gone, it may be anyone's who was there: every
 *   replica is damaged but those that were created after the place. Replica ids that may have been given out in what is gone are
 *   skipped. Damage is a reason to rebuild a replica from its peers, never to start without it.
 */

import { FormatError } from '../../util/bytes.js';
import type { AppendFile, Files } from '../files.js';
import type { Binlog, BinlogEntry, BinlogOptions, RecoveredReplica, ReplicaId } from './binlog.js';
import { BinlogIndex, type ReplicaLog } from './binlog-index.js';
import { readBounds } from './bounds.js';
import { decodeEntries, decodeTermRuns } from './entry-codec.js';
import { decodeMetadataRecord, type ValidFrame } from './record.js';
import { scrubSegments } from './scrub.js';
import { BINLOG_DIRECTORY, type Corruption, isUnused, type SegmentHeader, segmentPath } from './segment.js';
import {
  applySegmentIndex,
  pruneSegmentIndexes,
  readSegmentIndexes,
  type SegmentIndexes,
} from './segment-index.js';
import { parseSegmentNumbers, SegmentReader } from './segment-reader.js';
import { SegmentedBinlog } from './writer.js';

/** What the owner of a replica is asked for its applied index. Never asked about a dead replica. */
export interface ReplicaIdentity {
  readonly replicaId: ReplicaId;
  readonly descriptor: Buffer;
  readonly snapshot: RecoveredReplica['snapshot'];
}

export interface OpenedBinlog {
  readonly binlog: Binlog;
  /** Every replica that ever lived here and whose records are kept, dead ones included; ordered by id. */
  readonly replicas: ReadonlyMap<ReplicaId, RecoveredReplica>;
  /** One sentence for each place where frames are missing. */
  readonly corruption: readonly string[];
  /** Such a place may have held the only traces of a replica: what is told of replicas may not be all that there were. */
  readonly replicasMayBeMissing: boolean;
  /** Bytes of a last batch that was never acknowledged, now cut off. */
  readonly tornBytes: number;
  /**
   * Reads the segments that were taken by their catalogues, with a pause after each few megabytes, and answers how many there were.
   * Rejects where one is not whole: the caller stops the process, and the next start judges what is lost.
   */
  scrub(pause: () => Promise<void>): Promise<number>;
}

/** Skipped where descriptors may have been lost: more than a segment could hold in any sane use. */
const LOST_IDS_MAX = 65_536;

/** `getAppliedIndex` tells up to where the engine holds the replica's entries, synced; it must be known beforehand. */
export async function openBinlog(
  files: Files,
  options: BinlogOptions,
  getAppliedIndex: (replica: ReplicaIdentity) => number,
): Promise<OpenedBinlog> {
  await files.createDirectory(BINLOG_DIRECTORY);
  await files.syncDirectory('.');
  const names = await files.list(BINLOG_DIRECTORY);
  const recovery = new Recovery(files, options, parseSegmentNumbers(names), getAppliedIndex);
  const { replay, entries, file } = await recovery.run(await readSegmentIndexes(files, names, options));
  const { index } = replay;
  await pruneSegmentIndexes(files, names, index);
  const replicas = new Map<ReplicaId, RecoveredReplica>();
  for (const log of index.sortedReplicas())
    replicas.set(log.replicaId, toRecoveredReplica(log, entries.get(log.replicaId) ?? []));
  const corruption = replay.corruption.map((corruption) => describeCorruption(corruption));
  const replicasMayBeMissing = replay.corruption.some(({ replicaId }) => replicaId === undefined);
  return {
    binlog: new SegmentedBinlog(files, options, index, file),
    replicas,
    corruption,
    replicasMayBeMissing,
    tornBytes: recovery.tornBytes,
    scrub: (pause) => scrubSegments(files, index, pause),
  };
}

interface ReplayResult {
  readonly replay: Replay;
  /** All that the engine doesn't have. */
  readonly entries: ReadonlyMap<ReplicaId, readonly BinlogEntry[]>;
  readonly file: AppendFile | undefined;
  /** False: frames are missing, or a replica is damaged otherwise. */
  readonly isIntact: boolean;
}

/** Goes by the catalogues first. Where something is wrong then, all frames are read: only they tell what, and whose it was. */
class Recovery {
  tornBytes = 0;

  constructor(
    private readonly files: Files,
    private readonly options: BinlogOptions,
    private readonly segments: readonly number[],
    private readonly getAppliedIndex: (replica: ReplicaIdentity) => number,
  ) {}

  async run(segmentIndexes: SegmentIndexes): Promise<ReplayResult> {
    const found = await this.replay(segmentIndexes);
    if (found.isIntact || segmentIndexes.size === 0) return found;
    await found.file?.close();
    return this.replay(new Map());
  }

  private async replay(segmentIndexes: SegmentIndexes): Promise<ReplayResult> {
    const reader = new SegmentReader(this.files, this.options.yieldToEventLoop ?? (() => Promise.resolve()));
    const replay = new Replay(this.files, reader, segmentIndexes);
    await replay.run(this.segments);
    this.tornBytes += replay.tornBytes;
    const file = await replay.openLast();
    const { index } = replay;
    const applied = new Map<ReplicaId, number>();
    for (const log of index.sortedReplicas())
      applied.set(log.replicaId, validateReplicaLog(log, this.getAppliedIndex));
    const entries = await readUnappliedEntries(reader, index, applied);
    const hasAllEntries = (log: ReplicaLog): boolean => {
      const { replicaId, compactedIndex, lastIndex } = log;
      const from = Math.max(applied.get(replicaId)!, compactedIndex);
      return log.corruptionReason === undefined && (entries.get(replicaId)?.length ?? 0) === lastIndex - from;
    };
    const isIntact = replay.corruption.length === 0 && index.sortedReplicas().every(hasAllEntries);
    return { replay, entries, file, isIntact };
  }
}

/** One pass over all segments, oldest first. */
class Replay {
  readonly index = new BinlogIndex();
  readonly corruption: Corruption[] = [];
  tornBytes = 0;
  /** Replicas that were created after the last place where anyone's frames may be missing. */
  private createdAfterCorruption = new Set<ReplicaId>();

  constructor(
    private readonly files: Files,
    private readonly reader: SegmentReader,
    private readonly segmentIndexes: SegmentIndexes,
  ) {}

  async run(segments: readonly number[]): Promise<void> {
    const bounds = await readBounds(this.files);
    const first = segments[0] ?? bounds?.oldest ?? 1;
    let expected = Math.min(bounds?.oldest ?? first, first);
    this.index.oldestSegment = expected;
    const newest = Math.max(bounds?.newest ?? 0, segments.at(-1) ?? 0);
    for (const [at, segment] of segments.entries()) {
      if (segment !== expected) this.recordCorruption({ segment: expected, offset: 0, replicaId: undefined });
      const mayBeUnused = segment === newest && segment > (bounds?.newest ?? 0);
      if (!mayBeUnused || !(await this.removeUnused(segment)))
        await this.replaySegment(segment, segment === newest, segments[at + 1]);
      expected = segment + 1;
    }
    if (expected <= newest) this.recordCorruption({ segment: expected, offset: 0, replicaId: undefined });
    const last = this.index.segments.at(-1)?.segment ?? 0;
    // One that was begun and never used has its number given again.
    this.index.newestSegment = Math.max(bounds?.newest ?? 0, last);
    this.applyUnattributedCorruption();
  }

  /**
   * Opens the last segment for the next frame, and cuts off its torn tail. It is synced with its name before its contents are used: the
   * process before this one may have been killed between writing and syncing, and then what was read is in memory only.
   */
  async openLast(): Promise<AppendFile | undefined> {
    const last = this.index.segments[this.index.segments.length - 1];
    if (last === undefined) return undefined;
    const file = await this.files.open(segmentPath(last.segment));
    if (file.lengthBytes > last.bytes) await file.truncate(last.bytes);
    await file.sync();
    await this.files.syncDirectory(BINLOG_DIRECTORY);
    return file;
  }

  /** Removes a segment that may never have got a frame. */
  private async removeUnused(segment: number): Promise<boolean> {
    if ((await this.reader.readHeader(segment)) !== undefined) return false;
    const bytes = await this.files.readFile(segmentPath(segment));
    if (bytes !== undefined && !isUnused(bytes, segment)) return false;
    await this.files.remove(segmentPath(segment));
    await this.files.syncDirectory(BINLOG_DIRECTORY);
    return true;
  }

  private async replaySegment(
    segment: number,
    isLast: boolean,
    nextSegment: number | undefined,
  ): Promise<void> {
    const segmentIndex = this.segmentIndexes.get(segment);
    if (segmentIndex !== undefined && !isLast) {
      this.checkHeader(segmentIndex.header);
      applySegmentIndex(this.index, segmentIndex);
      return;
    }
    this.checkHeader(await this.reader.readHeader(segment));
    const visitor = {
      frame: (frame: ValidFrame) => this.applyFrame(frame, segment),
      corruption: (corruption: Corruption) => this.recordCorruption(corruption),
    };
    const scan = await this.reader.scan(segment, isLast, visitor, nextSegment);
    this.tornBytes += scan.tornBytes;
    this.index.segments.push({ segment, bytes: scan.endBytes });
  }

  /** A file that lost its tail can't know it; the next one does. */
  private checkHeader(header: SegmentHeader | undefined): void {
    if (header === undefined) return;
    this.index.lastReplicaId = Math.max(this.index.lastReplicaId, header.lastReplicaId);
    const previous = this.index.segments[this.index.segments.length - 1];
    if (previous?.segment !== header.segment - 1 || previous.bytes === header.previousEndBytes) return;
    this.recordCorruption({ segment: previous.segment, offset: previous.bytes, replicaId: undefined });
  }

  private applyFrame(frame: ValidFrame, segment: number): void {
    const { offset, endOffset, replicaId, copied } = frame;
    const location = { segment, offset, endOffset };
    try {
      if (frame.recordKind === 'entries') {
        this.index.applyEntries(replicaId, decodeTermRuns(frame.payload), location, copied);
        return;
      }
      const record = decodeMetadataRecord({ ...frame, payload: Buffer.from(frame.payload) });
      this.index.applyMetadata(record, location);
      if (record.kind === 'birth' && !copied) this.createdAfterCorruption.add(replicaId);
    } catch (error) {
      if (!(error instanceof FormatError)) throw error;
      this.recordCorruption({ segment, offset, replicaId });
    }
  }

  private recordCorruption(corruption: Corruption): void {
    this.corruption.push(corruption);
    this.index.isCorrupt = true;
    if (corruption.replicaId === undefined) this.createdAfterCorruption = new Set();
    else markCorrupt(this.index.getOrCreateLog(corruption.replicaId), corruption);
  }

  /** Frames that may have been anyone's: only those are safe whose whole life lies after them. */
  private applyUnattributedCorruption(): void {
    const corruption = this.corruption.findLast((each) => each.replicaId === undefined);
    if (corruption === undefined) return;
    this.index.lastReplicaId += LOST_IDS_MAX;
    for (const log of this.index.sortedReplicas())
      if (!this.createdAfterCorruption.has(log.replicaId)) markCorrupt(log, corruption);
  }
}

function markCorrupt(log: ReplicaLog, corruption: Corruption): void {
  if (log.tombstone === undefined) log.corruptionReason ??= describeCorruption(corruption);
}

/** Looks for what no frame's damage shows, and answers up to where entries are applied. */
function validateReplicaLog(log: ReplicaLog, getAppliedIndex: (replica: ReplicaIdentity) => number): number {
  if (log.tombstone !== undefined) return 0;
  if (log.descriptor === undefined) {
    log.corruptionReason ??= 'its descriptor record is missing from the binlog';
    return 0;
  }
  const missingIndex = log.firstMissingIndex();
  if (missingIndex !== undefined) log.corruptionReason ??= `entry ${missingIndex} is missing`;
  const { replicaId, compactedIndex, lastIndex } = log;
  const applied = getAppliedIndex({
    replicaId,
    descriptor: log.descriptor.value,
    snapshot: log.snapshot?.value,
  });
  if (applied < compactedIndex)
    log.corruptionReason ??= `the log starts after index ${compactedIndex}, but the applied index is only ${applied}`;
  if (applied > lastIndex)
    log.corruptionReason ??= `the applied index is ${applied}, but the log ends at index ${lastIndex}`;
  return applied;
}

/** A damaged replica's entries are not handed out: with a part of its log it could only do harm. */
function toRecoveredReplica(log: ReplicaLog, entries: readonly BinlogEntry[]): RecoveredReplica {
  const { replicaId, compactedIndex, compactedTerm, corruptionReason } = log;
  const lastIndex = corruptionReason === undefined ? log.lastIndex : compactedIndex;
  const hardState = log.hardState?.value ?? { term: 0, votedFor: 0, commit: 0 };
  // The commit index is a hint that may lag, or be ahead of entries whose batch was torn.
  const commit = Math.max(compactedIndex, Math.min(hardState.commit, lastIndex));
  return {
    replicaId,
    descriptor: log.descriptor?.value ?? Buffer.alloc(0),
    tombstone: log.tombstone?.value,
    snapshot: log.snapshot?.value,
    hardState: { ...hardState, commit },
    ledTerms: log.led?.value ?? [],
    compactedIndex,
    compactedTerm,
    terms: corruptionReason === undefined ? log.terms() : [],
    lastIndex,
    runs:
      corruptionReason === undefined
        ? log.regions.map(({ last, replicaBytes }) => ({ last, bytes: replicaBytes }))
        : [],
    entries: corruptionReason === undefined ? entries : [],
    corruptionReason,
  };
}

export function describeCorruption(corruption: Corruption): string {
  const subject =
    corruption.replicaId === undefined
      ? 'frames of any replica'
      : `a frame of replica ${corruption.replicaId}`;
  return `${segmentPath(corruption.segment)} at offset ${corruption.offset}: ${subject} may be missing`;
}

// Reads the entries that the engine doesn't have yet, when the log is opened.

/**
 * After `applied`, in order. Each segment with wanted entries is read once, whoever's they are; where one of its frames is not
 * whole, entries are missing here.
 */
async function readUnappliedEntries(
  reader: SegmentReader,
  index: BinlogIndex,
  applied: ReadonlyMap<ReplicaId, number>,
): Promise<Map<ReplicaId, BinlogEntry[]>> {
  const found = new Map<ReplicaId, BinlogEntry[]>();
  const replicasBySegment = new Map<number, Set<ReplicaId>>();
  for (const { segment } of index.segments) {
    const logs = index.sortedReplicas().filter((log) => hasUnappliedEntriesIn(log, segment, applied));
    if (logs.length > 0) replicasBySegment.set(segment, new Set(logs.map(({ replicaId }) => replicaId)));
  }
  const segments = [...replicasBySegment.keys()];
  for (const [at, segment] of segments.entries()) {
    const wanted = replicasBySegment.get(segment)!;
    const frame = (validFrame: ValidFrame): void => {
      if (validFrame.recordKind !== 'entries' || !wanted.has(validFrame.replicaId)) return;
      const list = found.get(validFrame.replicaId) ?? [];
      found.set(validFrame.replicaId, list);
      collectLiveEntries(
        validFrame,
        segment,
        index.getOrCreateLog(validFrame.replicaId),
        applied.get(validFrame.replicaId) ?? 0,
        list,
      );
    };
    await reader.scan(segment, false, { frame, corruption: () => {} }, segments[at + 1]);
  }
  for (const list of found.values()) list.sort((a, b) => a.index - b.index);
  return found;
}

function hasUnappliedEntriesIn(
  log: ReplicaLog,
  segment: number,
  applied: ReadonlyMap<ReplicaId, number>,
): boolean {
  if (log.tombstone !== undefined || log.corruptionReason !== undefined) return false;
  const from = applied.get(log.replicaId) ?? 0;
  return log.regions.some((region) => region.segment === segment && region.last > from);
}

function collectLiveEntries(
  frame: ValidFrame,
  segment: number,
  log: ReplicaLog,
  applied: number,
  into: BinlogEntry[],
): void {
  const isLive = ({ index, term }: BinlogEntry): boolean => {
    const region = index > applied ? log.regionOf(index) : undefined;
    if (region === undefined || region.segment !== segment || region.term !== term) return false;
    return region.offset <= frame.offset && frame.endOffset <= region.endOffset;
  };
  const live = decodeEntries(frame.payload).filter(isLive);
  for (const entry of live) into.push({ ...entry, data: Buffer.from(entry.data) });
}
