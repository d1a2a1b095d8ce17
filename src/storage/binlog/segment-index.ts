/**
 * A segment's catalogue: the index of its frames, in a small file beside it. A start reads the catalogue, and the segment's frames only afterwards
 * (scrub.ts), or when something looks wrong.
 *
 *   "TALUSCAT" | u32 version | u32 segment | u64 end of its frames | u32 last replica id
 *   | varint count, then each replica's log as it was at the segment's end | small records as frames | u32 CRC32C of all before
 *
 * A catalogue may be missing, torn or damaged: then the segment is read. It is removed before its segment is removed, and before anything is written to
 * that segment again.
 */
import { crc32c } from '@node-rs/crc32';
import { ByteReader, ByteWriter, FormatError } from '../../util/bytes.js';
import { isDiskFull } from '../disk-full.js';
import type { Files } from '../files.js';
import type { BinlogOptions, ReplicaId } from './binlog.js';
import type { LogExtent, Region, ReplicaLog } from './binlog-index.js';
import { type BinlogIndex, type SegmentInfo, smallRecordsOf } from './binlog-index.js';
import { BatchEncoder, decodeSmall, type GoodFrame, type StoredRecord } from './record.js';
import {
  BINLOG_FOLDER,
  decodeSegmentHeader,
  goodFrames,
  SEGMENT_HEADER_BYTES,
  type SegmentHeader,
  segmentOfName,
  segmentPath,
} from './segment.js';

const MAGIC = Buffer.from('TALUSCAT');
const VERSION = 1;
const CRC_BYTES = 4;

/** A larger log is opened by its catalogues; this much is read in half a second. */
const READ_WHOLE_BYTES_MAX = 128 * 1024 * 1024;

export interface SegmentCatalogue {
  readonly segment: number;
  /** Header of the segment. */
  readonly header: SegmentHeader;
  readonly endBytes: number;
  readonly lastReplicaId: ReplicaId;
  readonly logs: ReadonlyMap<ReplicaId, LogExtent>;
  /** The newest records of each kind that lie in the segment, as frames of it. */
  readonly smallRecords: Buffer;
}

function cataloguePath(segment: number): string {
  return segmentPath(segment).replace(/seg$/, 'cat');
}

/** Number of the segment that a catalogue's file name belongs to; undefined for other names. */
function segmentOfCatalogue(name: string): number | undefined {
  return name.endsWith('.cat') ? segmentOfName(name.replace(/cat$/, 'seg')) : undefined;
}

/** Must be called when the index has the segment's last frame, and none of a later segment. */
function encodeCatalogue(index: BinlogIndex, { segment, bytes: endBytes }: SegmentInfo): Buffer {
  const out = new ByteWriter(64 * 1024);
  out.raw(MAGIC).u32(VERSION).u32(segment).u64(endBytes).u32(index.lastReplicaId);
  const logs = index.sorted();
  const small = new BatchEncoder();
  out.varint(logs.length);
  for (const log of logs) {
    const { replicaId, compactedIndex, compactedTerm, lastIndex } = log;
    out.varint(replicaId).varint(compactedIndex).varint(compactedTerm).varint(lastIndex);
    writeRegions(out, log.regionsIn(segment, 'newest'));
    for (const record of smallRecordsOf(log, segment, startOf(log, segment))) small.add(record);
  }
  out.bytes(small.finish(segment));
  const catalogue = out.u32(0).finish();
  const end = catalogue.length - CRC_BYTES;
  catalogue.writeUInt32BE(crc32c(catalogue.subarray(0, end)), end);
  return catalogue;
}

function startOf(log: ReplicaLog, segment: number): StoredRecord | undefined {
  const { replicaId, compactedIndex: index, compactedTerm: term } = log;
  return log.logStart?.segment === segment ? { kind: 'logStart', replicaId, index, term } : undefined;
}

function writeRegions(out: ByteWriter, regions: readonly Region[]): void {
  out.varint(regions.length);
  for (const { first, last, term, offset, endOffset, ownBytes } of regions) {
    out
      .varint(first)
      .varint(last - first)
      .varint(term);
    out
      .varint(offset)
      .varint(endOffset - offset)
      .varint(ownBytes);
  }
}

function wholeBytesMax({ readWholeBytesMax }: BinlogOptions): number {
  return readWholeBytesMax ?? READ_WHOLE_BYTES_MAX;
}

/** Catalogues by segment number. */
export type Catalogues = ReadonlyMap<number, SegmentCatalogue>;

/** Reads the catalogues, if the log is too large to be read as a whole. */
export async function readCatalogues(
  files: Files,
  names: readonly string[],
  options: BinlogOptions,
): Promise<Catalogues> {
  const there = new Set(names);
  const found = new Map<number, SegmentCatalogue>();
  let bytes = 0;
  for (const name of names) {
    const segment = segmentOfCatalogue(name);
    if (segment === undefined || !there.has(name.replace(/cat$/, 'seg'))) continue;
    const catalogue = await readCatalogue(files, segment);
    if (catalogue === undefined) continue;
    found.set(segment, catalogue);
    bytes += catalogue.endBytes;
  }
  return bytes > wholeBytesMax(options) ? found : new Map();
}

/** A segment's catalogue; undefined: there is none, or it is damaged, or the segment has no header or is shorter than it says. */
async function readCatalogue(files: Files, segment: number): Promise<SegmentCatalogue | undefined> {
  const bytes = await files.readWhole(cataloguePath(segment));
  const header = decodeSegmentHeader(
    await files.read(segmentPath(segment), 0, SEGMENT_HEADER_BYTES),
    segment,
  );
  const catalogue = bytes && header && decodeCatalogue(bytes, header);
  if (!catalogue) return undefined;
  const last = await files.read(segmentPath(segment), catalogue.endBytes - 1, 1);
  return last.length === 1 ? catalogue : undefined;
}

function decodeCatalogue(bytes: Buffer, header: SegmentHeader): SegmentCatalogue | undefined {
  const { segment } = header;
  if (bytes.length < MAGIC.length + CRC_BYTES) return undefined;
  const end = bytes.length - CRC_BYTES;
  const isWhole = crc32c(bytes.subarray(0, end)) === bytes.readUInt32BE(end);
  if (!isWhole || !bytes.subarray(0, MAGIC.length).equals(MAGIC)) return undefined;
  const input = new ByteReader(bytes.subarray(0, end), MAGIC.length);
  if (input.u32() !== VERSION || input.u32() !== segment) return undefined;
  try {
    const endBytes = input.u64();
    const lastReplicaId = input.u32();
    const logs = readLogs(input, segment);
    const smallRecords = input.bytes();
    input.end();
    return { segment, header, endBytes, lastReplicaId, logs, smallRecords };
  } catch (why) {
    if (why instanceof FormatError) return undefined;
    throw why;
  }
}

function readLogs(input: ByteReader, segment: number): Map<ReplicaId, LogExtent> {
  const logs = new Map<ReplicaId, LogExtent>();
  for (let left = input.varint(); left > 0; left--) {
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
  return { segment, offset, endOffset, first, last, term, ownBytes: input.varint(), sealed: true };
}

/** Adds a segment to the index from its catalogue: the result is the same as from its frames. */
export function takeSegment(index: BinlogIndex, catalogue: SegmentCatalogue): void {
  const { segment, smallRecords } = catalogue;
  index.lastReplicaId = Math.max(index.lastReplicaId, catalogue.lastReplicaId);
  for (const [replicaId, extent] of catalogue.logs) {
    const log = index.log(replicaId);
    if (log.tombstone === undefined) log.restore(extent);
  }
  // Copied, or a few bytes would keep the whole catalogue in memory.
  const frame = (each: GoodFrame): void =>
    index.applySmall(decodeSmall({ ...each, payload: Buffer.from(each.payload) }), { ...each, segment });
  goodFrames(smallRecords, 0, 0, segment, { frame, damage: () => {} });
  index.segments.push({ segment, bytes: catalogue.endBytes });
  index.unread.push(segment);
}

/**
 * Writes the catalogue of the segment before the one that was just begun, while the log goes on. There is none where the log is small, where damage
 * was found that no catalogue may hide, or where the disk has no room.
 */
export async function writeCatalogue(
  files: Files,
  options: BinlogOptions,
  index: BinlogIndex,
): Promise<void> {
  const ended = index.segments.at(-2);
  if (ended === undefined || index.isDamaged || options.binlogBytesMax <= wholeBytesMax(options)) return;
  try {
    await files.writeWhole(cataloguePath(ended.segment), encodeCatalogue(index, ended));
  } catch (why) {
    if (!isDiskFull(why)) throw why;
    return;
  }
  index.catalogued.add(ended.segment);
  if (!index.segments.includes(ended)) await dropCatalogue(files, index, ended.segment);
}

/** Removes a catalogue: before its segment is removed, or when a frame there is damaged, so that the next start reads all frames. */
export async function dropCatalogue(files: Files, index: BinlogIndex, segment: number): Promise<void> {
  if (index.catalogued.delete(segment)) await removeCatalogue(files, segment);
}

/**
 * Before anything is written to the log that was opened: none stays of the segment that goes on, of one that is gone, or where there is
 * damage, which the next start must find again.
 */
export async function keepCatalogues(
  files: Files,
  names: readonly string[],
  index: BinlogIndex,
): Promise<void> {
  const ended = new Set(index.segments.slice(0, -1).map(({ segment }) => segment));
  for (const name of names) {
    const segment = segmentOfCatalogue(name);
    if (segment === undefined) continue;
    if (ended.has(segment) && !index.isDamaged) index.catalogued.add(segment);
    else await removeCatalogue(files, segment);
  }
}

async function removeCatalogue(files: Files, segment: number): Promise<void> {
  await files.remove(cataloguePath(segment));
  await files.syncFolder(BINLOG_FOLDER);
}
