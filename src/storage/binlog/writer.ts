/**
 * The Binlog: takes records of all replicas, and turns what came together into one write and one sync.
 *
 * One batch is in flight; what is appended meanwhile waits and goes as the next. A record takes effect in the index when its batch is
 * encoded, in the order of the appends: what purge copies forward is decided at that moment too, so a copy can never bring back an older
 * vote or a cut entry.
 *
 * Any failure of a write or a sync is final: what is on the disk is unknown, so nothing is tried again, and everything that waits or comes
 * later is rejected. A full disk is another matter: the segment is cut back to its last good frame, and the same bytes go there when there
 * is room (storage/disk-space.ts); until then nothing of the batch is durable, and nobody is told that it is.
 *
 * A batch never spans segments. A new segment is created, its header synced and its name synced before a batch goes there.
 *
 * Writes that may be synced later gather until a sync comes: with the next append that wants one, when asked for, when too much has
 * gathered, or before the segment ends. Then all of them are durable together, and are told so first.
 */
import { invariant } from '../../util/assert.js';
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
import { type BinlogIndex, checkAppend, type FrameLocation, toStoredRecord } from './binlog-index.js';
import { BoundsWriter } from './bounds.js';
import { computeTermRuns, estimateEntriesBytes } from './entry-codec.js';
import { BinlogPurger } from './purge.js';
import { BinlogReader } from './reader.js';
import { BatchEncoder, FRAME_HEADER_BYTES, type StoredRecord } from './record.js';
import {
  BINLOG_DIRECTORY,
  encodeSegmentHeader,
  parseSegmentName,
  SEGMENT_NUMBER_MAX,
  type SegmentHeader,
  scanSegment,
  segmentPath,
} from './segment.js';
import { writeSegmentIndex } from './segment-index.js';

/** Largest batch, so that a sync never waits for a flood of later records. */
const BATCH_BYTES_MAX = 4 * 1024 * 1024;
/** Lazy records wait for the next urgent one; with more bytes than this they are written anyway. */
const LAZY_BYTES_MAX = 64 * 1024;
/** With more than this written and not synced, the next write is synced although nobody asks. */
const UNSYNCED_BYTES_MAX = 4 * 1024 * 1024;
const METADATA_RECORD_BYTES = 64;

/** Records that wait to be written, and how soon they must be durable. */
interface PendingAppend {
  /** Called when the batch is encoded. */
  readonly records: () => readonly (BinlogRecord | StoredRecord)[];
  readonly bytes: number;
  /** `none`: rides with what others want. */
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
  /** Bytes in the queue that no caller waits for: they are written with the next urgent record, or when there are too many. */
  private lazyBytes = 0;
  private urgentCount = 0;
  private flushing: Promise<void> | undefined;
  /** The place up to which all is written. */
  private writtenSegment = 0;
  private writtenBytes = 0;
  /** Records that are written and not synced, the oldest first. */
  private unsynced: PendingAppend[] = [];
  private unsyncedBytes = 0;
  /** The first failure. It is final. */
  private fatalError: Error | undefined;
  private closed = false;
  private segmentIndexWrites: Promise<void> = Promise.resolve();

  constructor(
    private readonly files: Files,
    private readonly options: BinlogOptions,
    private readonly index: BinlogIndex,
    /** The last segment, opened at its end; undefined in a new log. */
    private file: AppendFile | undefined,
  ) {
    this.diskMonitor = new DiskSpaceMonitor(files, options.freeBytesMin);
    this.diskFullRetrier = new DiskFullRetrier(this.diskMonitor);
    this.reader = new BinlogReader(files, index, (location) => this.waitUntilWritten(location));
    this.bounds = new BoundsWriter(files, { oldest: index.oldestSegment, newest: index.newestSegment });
    this.purger = new BinlogPurger(files, this.bounds, options, index, this.reader, {
      enqueue: (records, bytes) => this.enqueue(records, bytes, 'now'),
      diskState: () => this.diskMonitor.diskState,
    });
    this.writtenSegment = this.current?.segment ?? 0;
    this.writtenBytes = file?.lengthBytes ?? 0;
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
    const waitUntilWritten = new Promise<void>((resolve, reject) => {
      durable = this.enqueue(() => records, estimateRecordsBytes(records), 'later', resolve);
      durable.catch(reject);
    });
    return { written: waitUntilWritten, durable };
  }

  sync(): Promise<void> {
    return this.enqueue(() => [], 0, 'now');
  }

  read(replicaId: ReplicaId, from: number, bytesMax: number): Promise<readonly BinlogEntry[]> {
    return this.reader.read(replicaId, from, bytesMax);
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
    return this.purger.run();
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
    await this.segmentIndexWrites; // Or who opens the log next meets a half-written one.
    if (this.file !== undefined && this.fatalError === undefined) await this.syncUnsynced(this.file);
    await this.file?.close();
    this.file = undefined;
  }

  /** Reserves the ids of new replicas at once: two that are created in one turn must not get the same. */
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
    waitUntilWritten = NO_CALLBACK,
  ): Promise<void> {
    if (this.fatalError !== undefined) return Promise.reject(this.fatalError);
    if (this.closed) return Promise.reject(new Error('binlog: closed'));
    const promise = new Promise<void>((resolve, reject) => {
      this.queue.push({ records, bytes, sync, written: waitUntilWritten, resolve, reject });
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

  /** Writes batches until no caller waits for any more. */
  private async flush(): Promise<void> {
    await undefined; // What is appended in this turn of the event loop still joins the first batch.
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

  /** All or nothing. The index holds the records' places already, so they must come to stand there and nowhere else. */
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
    if (this.unsyncedBytes > 0) await file.sync();
    this.unsyncedBytes = 0;
    for (const pending of this.unsynced.splice(0)) pending.resolve();
  }

  /** Records take effect one after the other: what a record means may depend on the one before it. */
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
    const isLast = this.current?.segment === this.index.newestSegment;
    if (this.file !== undefined && isLast && this.file.lengthBytes < this.options.segmentBytes)
      return this.file;
    const segment = this.index.newestSegment + 1;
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

  /** Entries are in the index from the moment their batch is encoded; a reader waits until they can be read. */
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

/** True if some write may be synced later and none must be synced now. */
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

// How a segment begins: its file, its header and its name are durable, and so are the bounds that name it as the newest, before a
// batch goes there. One that found no room half-way is taken away again, and begun once more under the same number.

async function createSegment(files: Files, header: SegmentHeader, bounds: BoundsWriter): Promise<AppendFile> {
  const { segment } = header;
  const file = await files.create(segmentPath(segment));
  try {
    await file.append([encodeSegmentHeader(header)]);
    await file.sync();
    await files.syncDirectory(BINLOG_DIRECTORY);
    await bounds.update({ newest: segment });
  } catch (error) {
    await file.close();
    throw error;
  }
  return file;
}

/** Removes a segment that was begun and has not got as far as its first frame. */
async function abandonSegment(files: Files, segment: number): Promise<void> {
  const names = await files.list(BINLOG_DIRECTORY);
  if (names.some((name) => parseSegmentName(name) === segment)) await files.remove(segmentPath(segment));
  await files.syncDirectory(BINLOG_DIRECTORY);
}

// Removes the remains of a write that found the disk full, before the write is tried again.
//
// This needs no space and is synced. A failure is final: the end of the log is unknown then.

/** Cuts a segment back to where its last good frame ends, and reads it whole to see that it does end there. */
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
