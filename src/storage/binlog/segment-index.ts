/**
 * Segment index files (`binlog/*.cat`), which speed up recovery of a large binlog. Each one summarizes the
 * frames of one closed segment. Recovery reads the index file instead of the segment. The frames are verified
 * later in the background (`storage/binlog/scrub.ts`), or immediately if anything looks inconsistent.
 *
 * A file consists of:
 * - `"TALUSCAT" | u32 version | u32 segment | u64 end offset of the frames | u32 last replica ID`
 * - a varint count, followed by the extent of each replica's log at the end of the segment
 * - the segment's metadata records, encoded as frames
 * - a u32 CRC32C of all preceding bytes
 *
 * If an index file is missing, torn or corrupt, the segment itself is read. An index file is deleted before
 * its segment is deleted or written to again.
 */
import { crc32c } from '@node-rs/crc32';
import { ByteReader, ByteWriter, FormatError } from '../../util/bytes.js';
import { ignoreBadSector, ignoreMissing } from '../corruption.js';
import { isDiskFull } from '../disk-full.js';
import type { Files } from '../files.js';
import type { BinlogOptions, ReplicaId } from './binlog.js';
import type { LogExtent, Region, ReplicaLog } from './binlog-index.js';
import { type BinlogIndex, metadataRecordsIn, type SegmentInfo } from './binlog-index.js';
import { BatchEncoder, decodeMetadataRecord, type StoredRecord, type ValidFrame } from './record.js';
import {
  BINLOG_DIRECTORY,
  decodeSegmentHeader,
  parseSegmentName,
  SEGMENT_HEADER_BYTES,
  type SegmentHeader,
  segmentPath,
  visitValidFrames,
} from './segment.js';

const MAGIC = Buffer.from('TALUSCAT');
const VERSION = 1;
const CRC_BYTES = 4;

/**
 * A log larger than this is recovered from its segment indexes. Scanning this much takes about half a second.
 */
const FULL_SCAN_BYTES_MAX = 128 * 1024 * 1024;

export interface SegmentIndex {
  readonly segment: number;
  /** The header of the segment file itself. */
  readonly header: SegmentHeader;
  readonly endBytes: number;
  readonly lastReplicaId: ReplicaId;
  /** For each replica, where its log begins and ends, and which of its entries this segment holds. */
  readonly logs: ReadonlyMap<ReplicaId, LogExtent>;
  /**
   * The latest metadata record (any record other than log entries, such as the hard state) of each kind per
   * replica that is stored in this segment, encoded as frames of this segment.
   */
  readonly metadataRecords: Buffer;
}

function segmentIndexPath(segment: number): string {
  return segmentPath(segment).replace(/seg$/, 'cat');
}

/** Returns the segment number for the name of a segment index file, or undefined for any other name. */
function parseSegmentIndexName(name: string): number | undefined {
  return name.endsWith('.cat') ? parseSegmentName(name.replace(/cat$/, 'seg')) : undefined;
}

/**
 * Encodes the index file of a segment. `index` must contain the segment's last frame, and no frame of a later
 * segment.
 */
function encodeSegmentIndex(index: BinlogIndex, { segment, bytes: endBytes }: SegmentInfo): Buffer {
  const out = new ByteWriter(64 * 1024);
  out.raw(MAGIC).u32(VERSION).u32(segment).u64(endBytes).u32(index.lastReplicaId);
  const logs = index.sortedReplicas();
  const metadataEncoder = new BatchEncoder();
  out.varint(logs.length);
  for (const log of logs) {
    const { replicaId, compactedIndex, compactedTerm, lastIndex } = log;
    out.varint(replicaId).varint(compactedIndex).varint(compactedTerm).varint(lastIndex);
    writeRegions(out, log.regionsIn(segment, 'newest'));
    for (const record of metadataRecordsIn(log, segment, logStartRecordIn(log, segment)))
      metadataEncoder.add(record);
  }
  out.bytes(metadataEncoder.finish(segment));
  const encoded = out.u32(0).finish();
  const end = encoded.length - CRC_BYTES;
  encoded.writeUInt32BE(crc32c(encoded.subarray(0, end)), end);
  return encoded;
}

function logStartRecordIn(log: ReplicaLog, segment: number): StoredRecord | undefined {
  const { replicaId, compactedIndex: index, compactedTerm: term } = log;
  return log.logStart?.segment === segment ? { kind: 'logStart', replicaId, index, term } : undefined;
}

/**
 * Writes a replica's regions. A region is a run of consecutive entries of one term, and the byte range of the
 * segment that holds them.
 */
function writeRegions(out: ByteWriter, regions: readonly Region[]): void {
  out.varint(regions.length);
  for (const { first, last, term, offset, endOffset, replicaBytes } of regions) {
    out
      .varint(first)
      .varint(last - first)
      .varint(term);
    out
      .varint(offset)
      .varint(endOffset - offset)
      .varint(replicaBytes);
  }
}

function fullScanLimit({ fullScanBytesMax }: BinlogOptions): number {
  return fullScanBytesMax ?? FULL_SCAN_BYTES_MAX;
}

/** Segment indexes by segment number. */
export type SegmentIndexes = ReadonlyMap<number, SegmentIndex>;

/** Reads all valid segment indexes. Returns an empty map if the log is small enough to be scanned in full. */
export async function readSegmentIndexes(
  files: Files,
  names: readonly string[],
  options: BinlogOptions,
): Promise<SegmentIndexes> {
  const existingNames = new Set(names);
  const found = new Map<number, SegmentIndex>();
  let bytes = 0;
  for (const name of names) {
    const segment = parseSegmentIndexName(name);
    if (segment === undefined || !existingNames.has(name.replace(/cat$/, 'seg'))) continue;
    const segmentIndex = await readSegmentIndex(files, segment).catch(ignoreBadSector);
    if (segmentIndex === undefined) continue;
    found.set(segment, segmentIndex);
    bytes += segmentIndex.endBytes;
  }
  return bytes > fullScanLimit(options) ? found : new Map();
}

/**
 * Reads the index of one segment. Returns undefined if the index file is missing or corrupt, or if the
 * segment has no valid header or is shorter than the index states.
 */
async function readSegmentIndex(files: Files, segment: number): Promise<SegmentIndex | undefined> {
  const bytes = await files.readFile(segmentIndexPath(segment));
  const header = decodeSegmentHeader(
    await files.read(segmentPath(segment), 0, SEGMENT_HEADER_BYTES),
    segment,
  );
  const segmentIndex = bytes && header && decodeSegmentIndex(bytes, header);
  if (!segmentIndex) return undefined;
  const last = await files.read(segmentPath(segment), segmentIndex.endBytes - 1, 1);
  return last.length === 1 ? segmentIndex : undefined;
}

function decodeSegmentIndex(bytes: Buffer, header: SegmentHeader): SegmentIndex | undefined {
  const { segment } = header;
  if (bytes.length < MAGIC.length + CRC_BYTES) return undefined;
  const end = bytes.length - CRC_BYTES;
  const isIntact = crc32c(bytes.subarray(0, end)) === bytes.readUInt32BE(end);
  if (!isIntact || !bytes.subarray(0, MAGIC.length).equals(MAGIC)) return undefined;
  const input = new ByteReader(bytes.subarray(0, end), MAGIC.length);
  if (input.u32() !== VERSION || input.u32() !== segment) return undefined;
  try {
    const endBytes = input.u64();
    const lastReplicaId = input.u32();
    const logs = readLogs(input, segment);
    const metadataRecords = input.bytes();
    input.end();
    return { segment, header, endBytes, lastReplicaId, logs, metadataRecords };
  } catch (error) {
    if (error instanceof FormatError) return undefined;
    throw error;
  }
}

function readLogs(input: ByteReader, segment: number): Map<ReplicaId, LogExtent> {
  const logs = new Map<ReplicaId, LogExtent>();
  for (let remaining = input.varint(); remaining > 0; remaining--) {
    const replicaId = input.varint();
    const ends = {
      compactedIndex: input.varint(),
      compactedTerm: input.varint(),
      lastIndex: input.varint(),
    };
    const regions = Array.from({ length: input.varint() }, () => readRegion(input, segment));
    logs.set(replicaId, { ...ends, regions });
  }
  return logs;
}

function readRegion(input: ByteReader, segment: number): Region {
  const first = input.varint();
  const last = first + input.varint();
  const term = input.varint();
  const offset = input.varint();
  const endOffset = offset + input.varint();
  return { segment, offset, endOffset, first, last, term, replicaBytes: input.varint(), sealed: true };
}

/**
 * Adds a segment to the in-memory index from its index file. The result is the same as that of replaying the
 * segment's frames.
 */
export function applySegmentIndex(index: BinlogIndex, segmentIndex: SegmentIndex): void {
  const { segment, metadataRecords } = segmentIndex;
  index.lastReplicaId = Math.max(index.lastReplicaId, segmentIndex.lastReplicaId);
  for (const [replicaId, extent] of segmentIndex.logs) {
    const log = index.getOrCreateLog(replicaId);
    if (log.tombstone === undefined) log.restore(extent);
  }
  // The payload is copied so that it does not keep the entire index file in memory.
  const frame = (validFrame: ValidFrame): void =>
    index.applyMetadata(decodeMetadataRecord({ ...validFrame, payload: Buffer.from(validFrame.payload) }), {
      ...validFrame,
      segment,
    });
  visitValidFrames(metadataRecords, 0, 0, segment, { frame, corruption: () => {} });
  index.segments.push({ segment, bytes: segmentIndex.endBytes });
  index.unverifiedSegments.push(segment);
}

/**
 * Writes the index file of the segment that was just closed, concurrently with further appends. Writes
 * nothing if the log is configured to be small, if the disk is full, or if recovery found corruption, which
 * an index file would hide.
 */
export async function writeSegmentIndex(
  files: Files,
  options: BinlogOptions,
  index: BinlogIndex,
): Promise<void> {
  const closedSegment = index.segments.at(-2);
  if (closedSegment === undefined || index.isCorrupt || options.binlogBytesMax <= fullScanLimit(options))
    return;
  try {
    await files.writeFileAtomic(
      segmentIndexPath(closedSegment.segment),
      encodeSegmentIndex(index, closedSegment),
    );
  } catch (error) {
    if (!isDiskFull(error)) throw error;
    return;
  }
  index.indexedSegments.add(closedSegment.segment);
  if (!index.segments.includes(closedSegment)) await dropSegmentIndex(files, index, closedSegment.segment);
}

/**
 * Deletes a segment's index file, if it has one. Called before the segment is deleted, and when the segment
 * has a corrupt frame, so that the next recovery scans its frames.
 */
export async function dropSegmentIndex(files: Files, index: BinlogIndex, segment: number): Promise<void> {
  if (index.indexedSegments.delete(segment)) await deleteSegmentIndexFile(files, segment);
}

/**
 * Deletes index files that must not be trusted, before anything is appended to a newly opened log: those of
 * the active segment and of deleted segments. If the log is corrupt, all of them are deleted, so that the
 * next recovery finds the corruption again.
 */
export async function pruneSegmentIndexes(
  files: Files,
  names: readonly string[],
  index: BinlogIndex,
): Promise<void> {
  const closedSegments = new Set(index.segments.slice(0, -1).map(({ segment }) => segment));
  for (const name of names) {
    const segment = parseSegmentIndexName(name);
    if (segment === undefined) continue;
    if (closedSegments.has(segment) && !index.isCorrupt) index.indexedSegments.add(segment);
    else await deleteSegmentIndexFile(files, segment);
  }
}

async function deleteSegmentIndexFile(files: Files, segment: number): Promise<void> {
  await files.remove(segmentIndexPath(segment)).catch(ignoreMissing);
  await files.syncDirectory(BINLOG_DIRECTORY);
}
