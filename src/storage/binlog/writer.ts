/**
 * The writer of the binlog, the write-ahead log that all Raft replicas on a node share. It implements group
 * commit: records that arrive together are written with one write and one sync.
 *
 * One batch is in flight at a time, and records appended in the meantime form the next batch. Records are
 * applied to the in-memory index in append order when their batch is encoded. Purge, which deletes old
 * segment files, first appends their live records again (`copied`). Those records are also selected when
 * their batch is encoded, so a copy can never resurrect an older vote or a truncated entry.
 *
 * A failed write or sync is fatal, because the contents of the disk are then unknown. Nothing is retried, and
 * all pending and future appends are rejected. The exception is a full disk: the segment is truncated to its
 * last valid frame, and the same bytes are written again when there is space (`storage/disk-space.ts`).
 * Nothing in the batch is acknowledged until then.
 *
 * A batch never spans segments. A new segment's header and directory entry are synced before a batch is
 * written to it.
 *
 * There are three kinds of append. An ordinary append is written and synced at once. A *lazy* append stays in
 * the queue until another append triggers a write. An *unsynced* append is written at once, but waits for the
 * next sync. That happens when another append needs one, when `sync` is called, when too much is unsynced, or
 * before the segment is closed. Unsynced appends all become durable together, and are acknowledged before
 * later appends.
 */
import { invariant } from '../../util/assert.js';
import { closeInOrder, closeQuietly } from '../../util/closing.js';
import { pushAll } from '../../util/lists.js';
import { DiskFullRetrier, DiskSpaceMonitor, type DiskState } from '../disk-space.js';
import type { AppendFile, Files } from '../files.js';
import type {
  Binlog,
  BinlogEntry,
  BinlogOptions,
  BinlogRecord,
  ReplicaId,
  UnsyncedAppend,
} from './binlog.js';
import {
  type BinlogIndex,
  checkAppend,
  type FrameLocation,
  type LogExtent,
  toStoredRecord,
} from './binlog-index.js';
import { BoundsWriter } from './bounds.js';
import { computeTermRuns, estimateEntriesBytes } from './entry-codec.js';
import { BinlogPurger } from './purge.js';
import { BinlogReader } from './reader.js';
import { BatchEncoder, FRAME_HEADER_BYTES, type StoredRecord } from './record.js';
import {
  BINLOG_DIRECTORY,
  encodeSegmentHeader,
  parseSegmentName,
  SEGMENT_HEADER_BYTES,
  SEGMENT_NUMBER_MAX,
  type SegmentHeader,
  scanSegment,
  segmentPath,
} from './segment.js';
import { writeSegmentIndex } from './segment-index.js';

/** Maximum size of a batch, so that a sync is never delayed by a flood of later records. */
const BATCH_BYTES_MAX = 4 * 1024 * 1024;
/**
 * Lazy records normally wait for the next urgent record, but are written anyway once they exceed this size.
 */
const LAZY_BYTES_MAX = 64 * 1024;
/** A write that would leave more than this unsynced is synced even if no caller requested it. */
const UNSYNCED_BYTES_MAX = 4 * 1024 * 1024;
const METADATA_RECORD_BYTES = 64;

/** A queued append: its records, and how soon they must be durable. */
interface PendingAppend {
  /** Called when the batch is encoded. */
  readonly records: () => readonly (BinlogRecord | StoredRecord)[];
  readonly bytes: number;
  /**
   * `now` requires a sync, `later` requires only a write, and `none` waits for another append to trigger a
   * write.
   */
  readonly sync: 'now' | 'later' | 'none';
  readonly written: () => void;
  readonly resolve: () => void;
  readonly reject: (error: unknown) => void;
}

const NO_CALLBACK = (): void => {};

export class SegmentedBinlog implements Binlog {
  readonly stats = { batches: 0, records: 0, entries: 0, bytes: 0 };
  private readonly reader: BinlogReader;
  private readonly purger: BinlogPurger;
  private readonly bounds: BoundsWriter;
  private readonly diskMonitor: DiskSpaceMonitor;
  private readonly diskFullRetrier: DiskFullRetrier;
  private queue: PendingAppend[] = [];
  /** Size of the queued lazy records, for which no caller is waiting. */
  private lazyBytes = 0;
  /** Number of appends at the front of the queue that must be written before the flush loop may stop. */
  private urgentCount = 0;
  private flushing: Promise<void> | undefined;
  /** The segment and offset up to which the log has been written to the file. */
  private writtenSegment = 0;
  private writtenBytes = 0;
  /** The appends that are written but not yet synced, oldest first. */
  private unsynced: PendingAppend[] = [];
  private unsyncedBytes = 0;
  /** The first write or sync failure. Once it is set, all appends are rejected. */
  private fatalError: Error | undefined;
  private closed = false;
  /** The latest segment that `rotate` has closed to further batches. */
  private rotatedSegment = 0;
  private segmentIndexWrites: Promise<void> = Promise.resolve();

  constructor(
    private readonly files: Files,
    private readonly options: BinlogOptions,
    private readonly index: BinlogIndex,
    /** The last segment, opened for appending, or undefined in a new log. */
    private file: AppendFile | undefined,
  ) {
    this.diskMonitor = new DiskSpaceMonitor(files, options.freeBytesMin);
    this.diskFullRetrier = new DiskFullRetrier(this.diskMonitor);
    this.reader = new BinlogReader(files, options, index, (location) => this.waitUntilWritten(location));
    this.bounds = new BoundsWriter(files, { oldest: index.oldestSegment, newest: index.newestSegment });
    this.purger = new BinlogPurger(files, this.bounds, options, index, this.reader, {
      enqueue: (records, bytes) => this.enqueue(records, bytes, 'now'),
      diskState: () => this.diskMonitor.diskState,
    });
    this.writtenSegment = this.current?.segment ?? 0;
    this.writtenBytes = file?.lengthBytes ?? this.current?.bytes ?? 0;
    void this.diskMonitor.sample();
  }

  get sizeBytes(): number {
    return this.index.sizeBytes;
  }

  get lastReplicaId(): ReplicaId {
    return this.index.lastReplicaId;
  }

  get diskState(): DiskState {
    return this.diskMonitor.diskState;
  }

  get sampleAfterMs(): number {
    return this.diskMonitor.sampleAfterMs;
  }

  append(records: readonly BinlogRecord[], options: { readonly lazy?: boolean } = {}): Promise<void> {
    this.reserveReplicaIds(records);
    return this.enqueue(() => records, estimateRecordsBytes(records), options.lazy === true ? 'none' : 'now');
  }

  appendUnsynced(records: readonly BinlogRecord[]): UnsyncedAppend {
    this.reserveReplicaIds(records);
    let durable = Promise.resolve();
    const written = new Promise<void>((resolve, reject) => {
      durable = this.enqueue(() => records, estimateRecordsBytes(records), 'later', resolve);
      durable.catch(reject);
    });
    return { written, durable };
  }

  sync(): Promise<void> {
    return this.enqueue(() => [], 0, 'now');
  }

  read(replicaId: ReplicaId, from: number, bytesMax: number): Promise<readonly BinlogEntry[]> {
    return this.reader.read(replicaId, from, bytesMax);
  }

  extentOf(replicaId: ReplicaId): LogExtent | undefined {
    return this.index.replicas.get(replicaId);
  }

  async readFrames(location: FrameLocation): Promise<Buffer> {
    await this.waitUntilWritten(location);
    return this.files.read(
      segmentPath(location.segment),
      location.offset,
      location.endOffset - location.offset,
    );
  }

  get oldestSegment(): number {
    return this.index.segments[0]?.segment ?? 0;
  }

  release(replicaId: ReplicaId, index: number): void {
    const log = this.index.replicas.get(replicaId);
    if (log !== undefined) log.releasedIndex = Math.max(log.releasedIndex, Math.min(index, log.lastIndex));
  }

  async sampleDiskState(): Promise<DiskState> {
    await this.diskFullRetrier.sample();
    return this.diskMonitor.diskState;
  }

  purge(): Promise<void> {
    const { current } = this;
    if (current === undefined || current.segment > this.index.corruptSegment) return this.purger.run();
    this.rotatedSegment = current.segment;
    return this.sync().then(() => (this.closed ? undefined : this.purger.run()));
  }

  async rotate(): Promise<void> {
    const { current } = this;
    if (current === undefined || current.bytes <= SEGMENT_HEADER_BYTES) return;
    this.rotatedSegment = current.segment;
    await this.sync();
    this.purger.renewLowDiskTarget();
  }

  stopWaiting(): void {
    this.diskFullRetrier.close();
  }

  async close(): Promise<void> {
    this.stopWaiting();
    await this.purger.settled();
    this.urgentCount = this.queue.length;
    if (this.urgentCount > 0) this.scheduleFlush();
    this.closed = true;
    await this.flushing;
    await this.segmentIndexWrites; // Otherwise the next open could find a partially written segment index.
    const { file } = this;
    this.file = undefined;
    await closeInOrder([
      () => (file !== undefined && this.fatalError === undefined ? this.syncUnsynced(file) : undefined),
      () => file?.close(),
      () => this.options.syncMark?.flush(),
    ]);
  }

  /**
   * Reserves the IDs of new replicas immediately, so that two replicas created in the same event loop
   * iteration cannot get the same ID. A `'birth'` record is the descriptor record that creates a replica.
   */
  private reserveReplicaIds(records: readonly BinlogRecord[]): void {
    for (const { kind, replicaId } of records) {
      if (kind !== 'birth') continue;
      const { lastReplicaId } = this.index;
      invariant(replicaId > lastReplicaId, 'binlog: replica ID has already been used', {
        replicaId,
        lastReplicaId,
      });
      invariant(replicaId <= 0xffffffff, 'binlog: replica ID exceeds 32 bits', { replicaId });
      this.index.lastReplicaId = replicaId;
    }
  }

  private get current(): { readonly segment: number; bytes: number } | undefined {
    return this.index.segments[this.index.segments.length - 1];
  }

  private enqueue(
    records: PendingAppend['records'],
    bytes: number,
    sync: PendingAppend['sync'],
    written = NO_CALLBACK,
  ): Promise<void> {
    if (this.fatalError !== undefined) return Promise.reject(this.fatalError);
    if (this.closed) return Promise.reject(new Error('binlog: closed'));
    const promise = new Promise<void>((resolve, reject) => {
      this.queue.push({ records, bytes, sync, written, resolve, reject });
    });
    const lazy = sync === 'none';
    if (lazy) this.lazyBytes += bytes;
    if (!lazy || this.lazyBytes > LAZY_BYTES_MAX) {
      this.urgentCount = this.queue.length;
      this.scheduleFlush();
    }
    return promise;
  }

  private scheduleFlush(): void {
    this.flushing ??= this.flush();
  }

  /** Writes batches until no urgent append remains in the queue. */
  private async flush(): Promise<void> {
    await undefined; // Lets appends from the currently running code join the first batch.
    let batch: readonly PendingAppend[] = [];
    try {
      while (this.urgentCount > 0) {
        batch = this.takeBatch();
        await this.writeBatch(batch);
      }
    } catch (error) {
      this.fail(batch, error);
    } finally {
      this.flushing = undefined;
    }
  }

  private takeBatch(): readonly PendingAppend[] {
    let count = 0;
    for (let bytes = 0; count < this.queue.length && bytes < BATCH_BYTES_MAX; count++) {
      bytes += this.queue[count]!.bytes;
    }
    const batch = this.queue.splice(0, count);
    this.urgentCount = Math.max(0, Math.min(this.urgentCount - count, this.queue.length));
    if (this.queue.length === 0) this.lazyBytes = 0;
    return batch;
  }

  private async writeBatch(batch: readonly PendingAppend[]): Promise<void> {
    const file = await this.ensureActiveSegment();
    const current = this.current!;
    const bytes = this.encode(batch, current.segment, file.lengthBytes);
    const syncLater = maySyncLater(batch) && this.unsyncedBytes + bytes.length <= UNSYNCED_BYTES_MAX;
    pushAll(this.unsynced, batch);
    this.unsyncedBytes += bytes.length;
    if (bytes.length > 0) await this.appendAtomically(file, current.segment, bytes, syncLater);
    current.bytes = file.lengthBytes;
    this.writtenSegment = current.segment;
    this.writtenBytes = file.lengthBytes;
    for (const pending of batch) pending.written();
    if (!syncLater) await this.syncUnsynced(file);
    if (bytes.length === 0) return;
    this.stats.batches += 1;
    this.stats.bytes += bytes.length;
    this.diskMonitor.recordWrite(bytes.length);
  }

  /**
   * Appends all of `bytes` or none, and retries while the disk is full. The index already holds the records'
   * locations, so they must be written at exactly this offset.
   */
  private appendAtomically(
    file: AppendFile,
    segment: number,
    bytes: Buffer,
    syncLater: boolean,
  ): Promise<void> {
    const { lengthBytes } = file;
    return this.diskFullRetrier.write(
      bytes.length,
      () => file.append([bytes], { syncLater }),
      () => truncatePartialWrite(this.files, file, segment, lengthBytes),
    );
  }

  private async syncUnsynced(file: AppendFile): Promise<void> {
    if (this.unsyncedBytes > 0) {
      await file.sync();
      this.options.syncMark?.advance({ segment: this.writtenSegment, offset: this.writtenBytes });
    }
    this.unsyncedBytes = 0;
    for (const pending of this.unsynced.splice(0)) pending.resolve();
  }

  /**
   * Encodes a batch and applies its records to the index one by one, because the meaning of a record can
   * depend on the previous one.
   */
  private encode(batch: readonly PendingAppend[], segment: number, base: number): Buffer {
    const bytesHint = batch.reduce((sum, pending) => sum + pending.bytes, 0);
    const encoder = new BatchEncoder(bytesHint, this.unsyncedBytes === 0);
    for (const pending of batch) {
      for (const appended of pending.records()) {
        const record = toStoredRecord(this.index, appended);
        if (!record.copied) checkAppend(this.index, record);
        const { start, end } = encoder.add(record);
        this.applyToIndex(record, { segment, offset: base + start, endOffset: base + end });
      }
    }
    return encoder.finish(segment);
  }

  private applyToIndex(record: StoredRecord, location: FrameLocation): void {
    this.stats.records += 1;
    if (record.kind !== 'entries') this.index.applyMetadata(record, location);
    else {
      this.stats.entries += record.entries.length;
      const runs = computeTermRuns(record.entries);
      this.index.applyEntries(record.replicaId, runs, location, record.copied === true);
    }
  }

  private async ensureActiveSegment(): Promise<AppendFile> {
    const { newestSegment } = this.index;
    const isOpen = this.current?.segment === newestSegment && newestSegment > this.rotatedSegment;
    if (this.file !== undefined && isOpen && this.file.lengthBytes < this.options.segmentBytes)
      return this.file;
    const segment = newestSegment + 1;
    invariant(segment <= SEGMENT_NUMBER_MAX, 'binlog: segment numbers are exhausted', { segment });
    if (this.file !== undefined) await this.syncUnsynced(this.file);
    await this.file?.close();
    this.file = undefined;
    const file = await this.diskFullRetrier.write(
      METADATA_RECORD_BYTES,
      () => {
        const previousEndBytes = this.current?.bytes ?? 0;
        const { lastReplicaId } = this.index;
        return createSegment(this.files, { segment, previousEndBytes, lastReplicaId }, this.bounds);
      },
      () => abandonSegment(this.files, segment),
    );
    this.index.newestSegment = segment;
    this.index.segments.push({ segment, bytes: file.lengthBytes });
    const indexWrite = writeSegmentIndex(this.files, this.options, this.index).catch((error) =>
      this.fail([], error),
    );
    this.segmentIndexWrites = this.segmentIndexWrites.then(() => indexWrite);
    this.file = file;
    return file;
  }

  /**
   * Waits until the log has been written up to `location`. Entries appear in the index as soon as their batch
   * is encoded, which is before they can be read from the file.
   */
  private async waitUntilWritten(location: FrameLocation): Promise<void> {
    const isWritten = (): boolean =>
      location.segment < this.writtenSegment ||
      (location.segment === this.writtenSegment && location.endOffset <= this.writtenBytes);
    while (!isWritten() && this.flushing !== undefined) await this.flushing;
    if (!isWritten())
      throw this.fatalError ?? new Error('binlog: cannot read entries that were never written');
  }

  private fail(batch: readonly PendingAppend[], error: unknown): void {
    const cause = error instanceof Error ? error : new Error(String(error));
    this.fatalError = cause;
    const waiting = new Set([...this.unsynced.splice(0), ...batch, ...this.queue.splice(0)]);
    this.urgentCount = 0;
    for (const pending of waiting) pending.reject(cause);
  }
}

/** Returns true if the batch contains an unsynced append, and no append that needs a sync now. */
function maySyncLater(batch: readonly PendingAppend[]): boolean {
  return batch.some(({ sync }) => sync === 'later') && batch.every(({ sync }) => sync !== 'now');
}

function estimateRecordsBytes(records: readonly BinlogRecord[]): number {
  let bytes = 0;
  for (const record of records) {
    const payload = record.kind === 'entries' ? estimateEntriesBytes(record.entries) : METADATA_RECORD_BYTES;
    bytes += FRAME_HEADER_BYTES + payload;
  }
  return bytes;
}

// Creates a segment. Its header, its directory entry and the bounds file that lists it as the newest are all
// durable before a batch is written to it. If the disk fills up partway, the segment is deleted and created
// again with the same number.

async function createSegment(files: Files, header: SegmentHeader, bounds: BoundsWriter): Promise<AppendFile> {
  const { segment } = header;
  await using onFailure = new AsyncDisposableStack();
  const file = onFailure.adopt(await files.create(segmentPath(segment)), closeQuietly);
  await file.append([encodeSegmentHeader(header)]);
  await file.sync();
  await files.syncDirectory(BINLOG_DIRECTORY);
  await bounds.update({ newest: segment });
  onFailure.move();
  return file;
}

/** Deletes a partially created segment, which has no frames yet. */
async function abandonSegment(files: Files, segment: number): Promise<void> {
  const names = await files.list(BINLOG_DIRECTORY);
  if (names.some((name) => parseSegmentName(name) === segment)) await files.remove(segmentPath(segment));
  await files.syncDirectory(BINLOG_DIRECTORY);
}

/**
 * Removes the remains of a write that ran out of disk space, before the write is retried. Truncates and syncs
 * the segment, which needs no free space, and then scans it to verify that it ends at its last valid frame. A
 * failure is fatal, because the end of the log is then unknown.
 */
async function truncatePartialWrite(
  files: Files,
  file: AppendFile,
  segment: number,
  lengthBytes: number,
): Promise<void> {
  await file.truncate(lengthBytes);
  await file.sync();
  const bytes = (await files.readFile(segmentPath(segment))) ?? Buffer.alloc(0);
  const found = scanSegment(bytes, segment, true, { frame: () => {}, corruption: () => {} });
  invariant(
    file.lengthBytes === lengthBytes && bytes.length === lengthBytes && found.endBytes === lengthBytes,
    'binlog: truncated segment does not end at its last valid frame',
    { segment, lengthBytes, bytes: bytes.length, endBytes: found.endBytes },
  );
}
