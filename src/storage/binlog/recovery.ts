/**
 * Crash recovery for the binlog, the write-ahead log that all Raft replicas on a node share. It replays all
 * segment files into the in-memory index, detects corruption, truncates a torn tail, and reads the entries
 * that the storage engine has not applied yet. A node runs it at startup through `openBinlog`.
 *
 * Each record is stored as one checksummed *frame*. A replica's first record is its *descriptor record*
 * (`'birth'`), and its `led` record lists the terms in which it was the leader. A frame is `copied` if
 * garbage collection appended it again before deleting its original segment, so a copied descriptor does not
 * mark a new replica.
 *
 * - Replay makes one pass over the segments in order, and a second pass over those that hold unapplied
 *   entries.
 * - In a large log, closed segments are recovered from their *segment indexes*, which are summary files, and
 *   verified after startup. If the indexes reveal any inconsistency, recovery starts over and reads every
 *   frame. Corruption is only ever reported from the frames themselves.
 * - Only the tail of the last segment is ever truncated, and the truncation is durable before anything is
 *   appended.
 * - Corruption anywhere else is reported per replica, unless the frame was obsolete (`lost-frames.ts`).
 *   If the lost frames cannot be attributed, every replica
 *   is considered corrupt except those created after that point, and any replica IDs that the lost frames may
 *   have assigned are skipped. A corrupt replica must be rebuilt from its peers; the node must never start as
 *   if the replica had not existed.
 */

import { FormatError } from '../../util/bytes.js';
import { closeQuietly } from '../../util/closing.js';
import type { AppendFile, Files } from '../files.js';
import type { Binlog, BinlogEntry, BinlogOptions, RecoveredReplica, ReplicaId } from './binlog.js';
import { BinlogIndex, type ReplicaLog } from './binlog-index.js';
import { expectedExtent, readBounds } from './bounds.js';
import { decodeEntries, decodeTermRuns } from './entry-codec.js';
import { LostFrames } from './lost-frames.js';
import { decodeMetadataRecord, type ValidFrame } from './record.js';
import { scrubSegments } from './scrub.js';
import {
  BINLOG_DIRECTORY,
  type Corruption,
  isUnused,
  type SegmentHeader,
  type SegmentVisitor,
  segmentPath,
} from './segment.js';
import {
  applySegmentIndex,
  pruneSegmentIndexes,
  readSegmentIndexes,
  type SegmentIndexes,
} from './segment-index.js';
import { parseSegmentNumbers, SegmentReader } from './segment-reader.js';
import type { BinlogPosition, SyncMark } from './sync-mark.js';
import { SegmentedBinlog } from './writer.js';

/** Identifies a replica to the `getAppliedIndex` callback, which is never called for a deleted replica. */
export interface ReplicaIdentity {
  readonly replicaId: ReplicaId;
  readonly descriptor: Buffer;
  readonly snapshot: RecoveredReplica['snapshot'];
}

export interface OpenedBinlog {
  readonly binlog: Binlog;
  /** Every replica that has records in the log, including deleted ones, ordered by ID. */
  readonly replicas: ReadonlyMap<ReplicaId, RecoveredReplica>;
  /** One message for each location where frames are corrupt or missing. */
  readonly corruption: readonly string[];
  /**
   * True if some lost frames could not be attributed. They may have been the only records of a replica, so
   * `replicas` may be incomplete.
   */
  readonly replicasMayBeMissing: boolean;
  /** Size of the unacknowledged final batch that recovery truncated. */
  readonly tornBytes: number;
  /**
   * Verifies the segments that were recovered from their indexes, calling `pause` every few megabytes, and
   * resolves with their number. Rejects with a `CorruptionError` if a segment is corrupt. The log stays usable,
   * and `purge` deletes the segment.
   */
  scrub(pause: () => Promise<void>): Promise<number>;
}

/**
 * Number of replica IDs to skip when descriptor records may have been lost. This is more than a segment would
 * realistically hold.
 */
const LOST_IDS_MAX = 65_536;

/**
 * Opens and recovers the binlog. `getAppliedIndex` must return the index up to which the storage engine
 * durably holds a replica's entries, so the engine has to be read first.
 */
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
  await using onFailure = new AsyncDisposableStack();
  onFailure.adopt(file, closeQuietly);
  const { index } = replay;
  await pruneSegmentIndexes(files, names, index);
  const replicas = new Map<ReplicaId, RecoveredReplica>();
  for (const log of index.sortedReplicas())
    replicas.set(log.replicaId, toRecoveredReplica(log, entries.get(log.replicaId) ?? []));
  const corruption = replay.corruption.map((corruption) => describeCorruption(corruption));
  const replicasMayBeMissing = replay.corruption.some(({ replicaId }) => replicaId === undefined);
  onFailure.move();
  return {
    binlog: new SegmentedBinlog(files, options, index, file),
    replicas,
    corruption,
    replicasMayBeMissing,
    tornBytes: recovery.tornBytes,
    scrub: (pause) => scrubSegments(files, options, index, pause),
  };
}

/** What can be read of a binlog. Corrupt replicas keep their entries, which may have gaps. */
export interface BinlogRemains {
  readonly index: BinlogIndex;
  readonly corruption: readonly string[];
  entriesAfter(replicaId: ReplicaId, index: number): Promise<readonly BinlogEntry[]>;
}

/** Replays a binlog without opening it for appends. */
export async function readBinlogRemains(
  files: Files,
  syncMark: SyncMark,
  getAppliedIndex: (replica: ReplicaIdentity) => number,
): Promise<BinlogRemains> {
  const reader = new SegmentReader(files, () => Promise.resolve());
  const replay = new Replay(files, reader, new Map(), await syncMark.read());
  await replay.run(parseSegmentNumbers(await files.list(BINLOG_DIRECTORY)));
  const { index } = replay;
  for (const log of index.sortedReplicas()) validateReplicaLog(log, replay, getAppliedIndex);
  return {
    index,
    corruption: replay.corruption.map(describeCorruption),
    entriesAfter: async (replicaId, after) =>
      (await readUnappliedEntries(reader, index, new Map([[replicaId, after]]))).get(replicaId) ?? [],
  };
}

interface ReplayResult {
  readonly replay: Replay;
  /** For each replica, the entries that the storage engine has not applied. */
  readonly entries: ReadonlyMap<ReplicaId, readonly BinlogEntry[]>;
  readonly file: AppendFile | undefined;
  /** False if frames are missing or a replica is otherwise corrupt. */
  readonly isIntact: boolean;
}

/**
 * Recovers from the segment indexes first. If that finds an inconsistency, it reads every frame, because only
 * the frames show what is corrupt and which replicas are affected.
 */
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
    const replay = new Replay(this.files, reader, segmentIndexes, await this.options.syncMark?.read());
    await replay.run(this.segments);
    this.tornBytes += replay.tornBytes;
    await using onFailure = new AsyncDisposableStack();
    const file = onFailure.adopt(await replay.openLast(), closeQuietly);
    const { index } = replay;
    const applied = new Map<ReplicaId, number>();
    for (const log of index.sortedReplicas()) {
      const appliedIndex = validateReplicaLog(log, replay, this.getAppliedIndex);
      if (log.corruptionReason === undefined) applied.set(log.replicaId, appliedIndex);
    }
    const entries = await readUnappliedEntries(reader, index, applied);
    const hasAllEntries = (log: ReplicaLog): boolean => {
      const { replicaId, compactedIndex, lastIndex } = log;
      const from = Math.max(applied.get(replicaId)!, compactedIndex);
      return log.corruptionReason === undefined && (entries.get(replicaId)?.length ?? 0) === lastIndex - from;
    };
    const isIntact = replay.corruption.length === 0 && index.sortedReplicas().every(hasAllEntries);
    for (const log of index.sortedReplicas())
      if (!hasAllEntries(log)) log.corruptionReason ??= 'some of its unapplied entries cannot be read';
    onFailure.move();
    return { replay, entries, file, isIntact };
  }
}

/** One pass over all segments, oldest first. */
class Replay {
  readonly index = new BinlogIndex();
  readonly corruption: Corruption[] = [];
  tornBytes = 0;
  readonly lostFrames = new LostFrames();
  /** True if the last segment has lost frames at its end that may have been acknowledged. */
  private isTailLost = false;
  /** The replicas created after the last corruption that could not be attributed to a replica. */
  private createdAfterCorruption = new Set<ReplicaId>();

  constructor(
    private readonly files: Files,
    private readonly reader: SegmentReader,
    private readonly segmentIndexes: SegmentIndexes,
    private readonly synced: BinlogPosition | undefined,
  ) {}

  async run(segments: readonly number[]): Promise<void> {
    const bounds = await readBounds(this.files);
    const { oldest, newest, newestUsed, syncedBytes } = expectedExtent(segments, bounds, this.synced);
    this.index.oldestSegment = oldest;
    let expected = oldest;
    for (const [at, segment] of segments.entries()) {
      if (segment !== expected) this.recordCorruption({ segment: expected, offset: 0, replicaId: undefined });
      const isLast = segment === newest;
      const mayBeUnused = isLast && segment > newestUsed;
      if (!mayBeUnused || !(await this.removeUnused(segment)))
        await this.replaySegment(segment, isLast, isLast ? syncedBytes : 0, segments[at + 1]);
      expected = segment + 1;
    }
    if (expected <= newest) this.recordCorruption({ segment: expected, offset: 0, replicaId: undefined });
    const last = this.index.segments.at(-1)?.segment ?? 0;
    // If a segment was created but never used, its number is reused.
    this.index.newestSegment = Math.max(newestUsed, last);
    this.applyUnattributedCorruption();
  }

  /**
   * Opens the last segment for appending, and truncates its torn tail. The file and its directory are synced
   * before the contents are relied on. The previous process may have been killed between a write and its
   * sync, in which case the replayed data is only in the page cache.
   */
  async openLast(): Promise<AppendFile | undefined> {
    const last = this.index.segments[this.index.segments.length - 1];
    // After a lost tail, the log continues in a new segment, whose header preserves the evidence.
    if (last === undefined || this.isTailLost) return undefined;
    await using onFailure = new AsyncDisposableStack();
    const file = onFailure.adopt(await this.files.open(segmentPath(last.segment)), closeQuietly);
    if (file.lengthBytes > last.bytes) await file.truncate(last.bytes);
    await file.sync();
    await this.files.syncDirectory(BINLOG_DIRECTORY);
    onFailure.move();
    return file;
  }

  /**
   * Deletes the segment if it has neither a valid header nor a valid frame. Returns true if it was deleted.
   */
  private async removeUnused(segment: number): Promise<boolean> {
    if ((await this.reader.readHeader(segment)) !== undefined) return false;
    if (!isUnused(await this.reader.readAll(segment), segment)) return false;
    await this.files.remove(segmentPath(segment));
    await this.files.syncDirectory(BINLOG_DIRECTORY);
    return true;
  }

  private async replaySegment(
    segment: number,
    isLast: boolean,
    syncedBytes: number,
    nextSegment: number | undefined,
  ): Promise<void> {
    const segmentIndex = this.segmentIndexes.get(segment);
    if (segmentIndex !== undefined && !isLast) {
      this.checkHeader(segmentIndex.header);
      applySegmentIndex(this.index, segmentIndex);
      return;
    }
    this.checkHeader(await this.reader.readHeader(segment));
    const visitor: SegmentVisitor = {
      frame: (frame) => this.applyFrame(frame, segment),
      corruption: (corruption, recordKind) => this.recordCorruption(corruption, recordKind),
      syncedBytes,
    };
    const { endBytes, tornBytes } = await this.reader.scan(segment, isLast, visitor, nextSegment);
    // What looks torn in a segment with bad sectors may have been anything.
    const unreadableBytes = this.reader.unreadable?.segment === segment ? tornBytes : 0;
    const bytes = Math.max(endBytes + unreadableBytes, syncedBytes);
    this.isTailLost = bytes > endBytes;
    if (this.isTailLost) this.recordCorruption({ segment, offset: endBytes, replicaId: undefined });
    else this.tornBytes += tornBytes;
    this.index.segments.push({ segment, bytes });
  }

  /**
   * Checks the previous segment's length against this header. A segment that has lost its tail looks intact
   * on its own.
   */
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
        const runs = decodeTermRuns(frame.payload);
        this.index.applyEntries(replicaId, runs, location, copied);
        if (!copied) this.lostFrames.onAppended(replicaId, runs[0]!);
        return;
      }
      const record = decodeMetadataRecord({ ...frame, payload: Buffer.from(frame.payload) });
      this.index.applyMetadata(record, location);
      if (record.kind === 'hardState') this.lostFrames.onHardState(replicaId);
      if (record.kind === 'birth' && !copied) this.createdAfterCorruption.add(replicaId);
    } catch (error) {
      if (!(error instanceof FormatError)) throw error;
      this.recordCorruption({ segment, offset, replicaId });
    }
  }

  private recordCorruption(corruption: Corruption, kind?: ValidFrame['recordKind']): void {
    const { replicaId, segment } = corruption;
    this.corruption.push(corruption);
    this.index.isCorrupt = true;
    this.index.corruptSegment = Math.max(this.index.corruptSegment, segment);
    const log = replicaId === undefined ? undefined : this.index.getOrCreateLog(replicaId);
    if (log === undefined) this.createdAfterCorruption = new Set();
    else if (kind === 'entries' || kind === 'hardState') this.lostFrames.add(log.replicaId, kind, corruption);
    else markCorrupt(log, corruption);
  }

  /**
   * Handles lost frames that could have belonged to any replica, by marking every replica as corrupt unless
   * it was created after them.
   */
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

/**
 * Checks a replica's log for corruption that no individual frame reveals, and returns the replica's applied
 * index.
 */
function validateReplicaLog(
  log: ReplicaLog,
  replay: Replay,
  getAppliedIndex: (replica: ReplicaIdentity) => number,
): number {
  if (log.tombstone !== undefined) return 0;
  if (log.descriptor === undefined) {
    log.corruptionReason ??= 'its descriptor record is missing from the binlog';
    return 0;
  }
  const applied = getAppliedIndex({
    replicaId: log.replicaId,
    descriptor: log.descriptor.value,
    snapshot: log.snapshot?.value,
  });
  const lost = replay.lostFrames.resolve(log, applied, replay.index.segments[0]!.segment);
  if (lost !== undefined) markCorrupt(log, lost);
  const missingIndex = log.firstMissingIndex();
  if (missingIndex !== undefined) log.corruptionReason ??= `entry ${missingIndex} is missing`;
  const { compactedIndex, lastIndex } = log;
  if (applied < compactedIndex)
    log.corruptionReason ??= `the log starts after index ${compactedIndex}, but the applied index is only ${applied}`;
  if (applied > lastIndex)
    log.corruptionReason ??= `the applied index is ${applied}, but the log ends at index ${lastIndex}`;
  return applied;
}

/**
 * Builds the recovery result for one replica. A corrupt replica's entries are withheld, because running with
 * a partial log is unsafe.
 */
function toRecoveredReplica(log: ReplicaLog, entries: readonly BinlogEntry[]): RecoveredReplica {
  const { replicaId, compactedIndex, compactedTerm, corruptionReason } = log;
  const lastIndex = corruptionReason === undefined ? log.lastIndex : compactedIndex;
  const hardState = log.hardState?.value ?? { term: 0, votedFor: 0, commit: 0 };
  // The stored commit index is only a hint. It may lag behind, or refer to entries that were lost in a torn
  // batch.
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
  const detail =
    corruption.replicaId === undefined
      ? 'frames that could belong to any replica are unreadable or missing'
      : `a frame that belongs to replica ${corruption.replicaId} is unreadable`;
  return `${segmentPath(corruption.segment)} at offset ${corruption.offset}: the binlog is corrupt; ${detail}`;
}

/**
 * Returns the entries after the applied index for each replica in `applied`, in order.
 * Each relevant segment is read once for
 * all replicas. The entries of corrupt frames are missing from the result.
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
  const from = applied.get(log.replicaId);
  if (from === undefined) return false;
  return log.regions.some((region) => region.segment === segment && region.last > from);
}

/**
 * Adds the frame's unapplied entries to `into`, provided that the index locates them in this frame. Any other
 * entry was truncated or copied to a later frame.
 */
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
