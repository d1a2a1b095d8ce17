/**
 * The format of a binlog segment file: its name, its header, and a scanner that distinguishes torn writes
 * from corruption. This file does no I/O.
 *
 * The header is `"TALUSLOG" | u32 version | u32 segment number | u64 end offset of the previous segment | u32
 * last replica ID | u32 CRC32C`. The header and the directory are synced before the first frame is written.
 * The end offset chains the segments together, and reveals when a segment other than the last has lost its
 * tail.
 *
 * A sequence of valid frames can end in three ways:
 * - Clean: only zeros follow. Files may be preallocated with zeros.
 * - Torn: the remaining bytes belong to the final batch of the last segment, whose sync never completed. They
 *   can be truncated.
 * - Corrupt: anything else. Later valid frames are still used, and the replica that lost frames is reported
 *   if it can be identified.
 */
import { crc32c } from '@node-rs/crc32';
import { ByteReader, ByteWriter, FormatError } from '../../util/bytes.js';
import type { ReplicaId } from './binlog.js';
import { findFrame, parseFrame, type ValidFrame } from './record.js';

export const BINLOG_DIRECTORY = 'binlog';
export const SEGMENT_HEADER_BYTES = 32;
export const SEGMENT_NUMBER_MAX = 0xffffffff;

const MAGIC = Buffer.from('TALUSLOG');
const VERSION = 1;

export interface SegmentHeader {
  readonly segment: number;
  /** The end offset of the previous segment, or 0 if there was none. */
  readonly previousEndBytes: number;
  /**
   * The highest replica ID assigned before this segment. These IDs are never reused, even if their records
   * are lost.
   */
  readonly lastReplicaId: ReplicaId;
}

export function segmentPath(segment: number): string {
  return `${BINLOG_DIRECTORY}/${String(segment).padStart(8, '0')}.seg`;
}

/** Returns the segment number for a segment's file name, or undefined for any other name. */
export function parseSegmentName(name: string): number | undefined {
  return /^\d{8,10}\.seg$/.test(name) ? Number.parseInt(name, 10) : undefined;
}

export function encodeSegmentHeader(header: SegmentHeader): Buffer {
  const out = new ByteWriter(SEGMENT_HEADER_BYTES);
  out.raw(MAGIC).u32(VERSION).u32(header.segment).u64(header.previousEndBytes).u32(header.lastReplicaId);
  out.u32(0);
  const bytes = out.finish();
  bytes.writeUInt32BE(crc32c(bytes.subarray(0, SEGMENT_HEADER_BYTES - 4)), SEGMENT_HEADER_BYTES - 4);
  return bytes;
}

/**
 * Decodes a segment header. Returns undefined if it is torn or corrupt, and throws if it is intact but has an
 * unsupported version.
 */
export function decodeSegmentHeader(bytes: Buffer, segment: number): SegmentHeader | undefined {
  if (bytes.length < SEGMENT_HEADER_BYTES || !bytes.subarray(0, MAGIC.length).equals(MAGIC)) return undefined;
  const crc = crc32c(bytes.subarray(0, SEGMENT_HEADER_BYTES - 4));
  if (crc !== bytes.readUInt32BE(SEGMENT_HEADER_BYTES - 4)) return undefined;
  const input = new ByteReader(bytes, MAGIC.length);
  const version = input.u32();
  if (version !== VERSION)
    throw new FormatError(
      `${segmentPath(segment)}: unsupported format version ${version} (expected ${VERSION})`,
    );
  if (input.u32() !== segment) return undefined;
  return { segment, previousEndBytes: input.u64(), lastReplicaId: input.u32() };
}

/** A location in the binlog where frames are corrupt or missing. */
export interface Corruption {
  readonly segment: number;
  readonly offset: number;
  /** The replica that the lost frame belonged to, or undefined if that cannot be determined. */
  readonly replicaId: ReplicaId | undefined;
}

export interface SegmentScan {
  /**
   * The offset at which the next frame would be written. Any later bytes are zeros, a torn batch, or corrupt.
   */
  readonly endBytes: number;
  /** Size of the torn final batch, which was never acknowledged. */
  readonly tornBytes: number;
}

/** Receives the valid frames and the corruption of a segment, in file order. */
export interface SegmentVisitor {
  frame(frame: ValidFrame): void;
  /** `recordKind` is set if the frame's header is intact. */
  corruption(corruption: Corruption, recordKind?: ValidFrame['recordKind']): void;
  /** The segment is known to have been synced up to this offset, so no earlier frame can be torn. */
  readonly syncedBytes?: number;
}

/**
 * Returns true if a segment has neither a valid header nor a valid frame. If it is the last segment, the
 * process died while creating it.
 */
export function isUnused(bytes: Buffer, segment: number): boolean {
  return decodeSegmentHeader(bytes, segment) === undefined && findFrame(bytes, 0, segment) === undefined;
}

/**
 * Visits consecutive valid frames starting at the offset `from`, and returns the offset at which they end.
 * `bytes` holds the file's contents starting at the offset `base`.
 */
export function visitValidFrames(
  bytes: Buffer,
  base: number,
  from: number,
  segment: number,
  visitor: SegmentVisitor,
): number {
  for (let position = from; ;) {
    const frame = parseFrame(bytes, position, segment, base);
    if (frame.kind !== 'good') return position;
    visitor.frame(frame);
    position = frame.endOffset;
  }
}

/**
 * Scans a segment to its end. `bytes` holds the file's contents from the frame boundary `base` onward, or the
 * entire file including its header if `base` is 0.
 */
export function scanSegment(
  bytes: Buffer,
  segment: number,
  isLast: boolean,
  visitor: SegmentVisitor,
  base = 0,
): SegmentScan {
  if (base === 0 && decodeSegmentHeader(bytes, segment) === undefined)
    visitor.corruption({ segment, offset: 0, replicaId: undefined });
  const scanner = new SegmentScanner(bytes, segment, isLast, visitor, base);
  scanner.run(base === 0 ? SEGMENT_HEADER_BYTES : base);
  return scanner;
}

class SegmentScanner implements SegmentScan {
  endBytes = SEGMENT_HEADER_BYTES;
  tornBytes = 0;
  private readonly fileBytes: number;

  constructor(
    private readonly bytes: Buffer,
    private readonly segment: number,
    private readonly isLast: boolean,
    private readonly visitor: SegmentVisitor,
    private readonly base: number,
  ) {
    this.fileBytes = base + bytes.length;
  }

  run(from: number): void {
    const { bytes, base, segment, visitor } = this;
    this.endBytes = from;
    for (let position = from; position < this.fileBytes;) {
      const end = visitValidFrames(bytes, base, position, segment, visitor);
      if (end > position) this.endBytes = end;
      position =
        end === this.fileBytes || isZeros(bytes, end - base) ? this.fileBytes : this.skipInvalidBytes(end);
    }
  }

  /**
   * Classifies the invalid bytes at `position` as a torn tail or as corruption, and returns the offset at
   * which to resume scanning.
   */
  private skipInvalidBytes(position: number): number {
    const { bytes, base, fileBytes, segment, visitor } = this;
    const frame = parseFrame(bytes, position, segment, base);
    const skippable = frame.kind === 'badPayload' && frame.endOffset <= fileBytes;
    const searchFrom = skippable ? frame.endOffset : position + 1;
    if (this.isLast && position >= (visitor.syncedBytes ?? 0) && !this.hasLaterBatch(searchFrom)) {
      this.tornBytes = fileBytes - this.endBytes;
      return fileBytes;
    }
    const header = skippable ? frame : undefined;
    visitor.corruption({ segment, offset: position, replicaId: header?.replicaId }, header?.recordKind);
    if (!skippable) return findFrame(bytes, searchFrom, segment, base)?.offset ?? fileBytes;
    this.endBytes = frame.endOffset;
    return frame.endOffset;
  }

  /**
   * Returns true if a batch starts at or after `searchFrom`, which proves that all earlier bytes had been
   * synced.
   */
  private hasLaterBatch(searchFrom: number): boolean {
    for (let from = searchFrom; ;) {
      const frame = findFrame(this.bytes, from, this.segment, this.base);
      if (frame === undefined) return false;
      if (frame.startsBatch) return true;
      from = frame.endOffset;
    }
  }
}

function isZeros(bytes: Buffer, from: number): boolean {
  const zeros = Buffer.alloc(Math.min(65_536, bytes.length - from));
  for (let at = from; at < bytes.length; at += zeros.length) {
    const end = Math.min(at + zeros.length, bytes.length);
    if (bytes.compare(zeros, 0, end - at, at, end) !== 0) return false;
  }
  return true;
}
