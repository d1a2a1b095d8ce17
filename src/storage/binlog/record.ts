/**
 * The binlog frame format: encodes and decodes one record of one replica within a segment. This file does no
 * I/O. See docs/internals/binlog-format.md.
 *
 * A frame is `u32 length (entire frame) | u32 CRC32C | u32 replicaId | u8 kind | u24 header check | payload`.
 *
 * - The CRC covers everything after it, and is seeded with the segment number, so bytes written for another
 *   segment never parse in this one.
 * - The header check covers the length, replica ID, kind and segment number. A frame with a corrupt payload
 *   therefore still identifies its replica and the start of the next frame. It also lets the search for the
 *   next valid frame avoid computing a CRC at every offset.
 * - Bit 7 of the kind marks the first frame of a batch. A batch is everything between two syncs, whether in
 *   one write or several. It starts only after the previous sync has completed, so a valid frame with this
 *   bit proves that all earlier bytes were durable. Invalid bytes before it are corruption, not a torn tail.
 * - Bit 6 of the kind marks a frame that purge copied forward. Such a frame fills gaps and never implies a
 *   truncation.
 *
 * `storage/binlog/segment.ts` classifies the end of a segment as clean, torn or corrupt.
 */
import { crc32c } from '@node-rs/crc32';
import { ByteReader, ByteWriter, FormatError, Slicer } from '../../util/bytes.js';
import type { BinlogRecord, ReplicaId } from './binlog.js';
import { decodeEntries, writeEntries } from './entry-codec.js';

export { decodeEntries, encodeEntries } from './entry-codec.js';

export const FRAME_HEADER_BYTES = 16;

type Snapshot = Extract<BinlogRecord, { kind: 'snapshot' }>;

/**
 * A record as it is stored: the records that callers append, plus the binlog's internal fields and records.
 */
export type StoredRecord = (
  | Exclude<BinlogRecord, { kind: 'snapshot' }>
  /**
   * `keepsSuffix` is false if the entries after `index` belonged to a different history and were discarded
   * too. It is decided once, when the record is written.
   */
  | (Snapshot & { readonly keepsSuffix: boolean })
  /** Records that purge discarded the entries up to and including `index`. */
  | {
      readonly kind: 'logStart';
      readonly replicaId: ReplicaId;
      readonly index: number;
      readonly term: number;
    }
) & { readonly copied?: true };

/** Any record other than log entries. The index keeps these records in memory. */
export type MetadataRecord = Exclude<StoredRecord, { kind: 'entries' }>;
export type StoredKind = StoredRecord['kind'];

/**
 * The stored code of each kind of record. `birth` is the descriptor record, which creates a replica and names
 * its Raft group. `led` lists the terms in which a replica was the leader, and `tombstone` marks a replica as
 * deleted.
 */
const KIND_CODES: Readonly<Record<StoredKind, number>> = {
  entries: 1,
  hardState: 2,
  birth: 3,
  snapshot: 4,
  tombstone: 5,
  logStart: 6,
  led: 7,
};
const KINDS: readonly (StoredKind | undefined)[] = [
  undefined,
  'entries',
  'hardState',
  'birth',
  'snapshot',
  'tombstone',
  'logStart',
  'led',
];
const STARTS_BATCH = 0x80;
/**
 * Marks a frame that purge, the binlog's garbage collection, appended again so that it could delete the
 * segment with the original.
 */
const COPIED = 0x40;
const HEADER_PLACEHOLDER = Buffer.alloc(FRAME_HEADER_BYTES);

/** The byte range of a frame within its batch. */
export interface FrameSpan {
  readonly start: number;
  readonly end: number;
}

/** Encodes records into one buffer, for a single write to one segment. */
export class BatchEncoder {
  private readonly out: ByteWriter;
  private readonly frames: {
    readonly span: FrameSpan;
    readonly replicaId: ReplicaId;
    readonly code: number;
  }[] = [];

  constructor(
    bytesHint = 256,
    /** False if the previous write has not been synced yet, so that these frames continue its batch. */
    private readonly startsBatch = true,
  ) {
    this.out = new ByteWriter(bytesHint);
  }

  get count(): number {
    return this.frames.length;
  }

  add(record: StoredRecord): FrameSpan {
    const start = this.out.length;
    this.out.raw(HEADER_PLACEHOLDER);
    writePayload(this.out, record);
    const span = { start, end: this.out.length };
    const flags = (start === 0 && this.startsBatch ? STARTS_BATCH : 0) | (record.copied ? COPIED : 0);
    this.frames.push({ span, replicaId: record.replicaId, code: KIND_CODES[record.kind] | flags });
    return span;
  }

  /**
   * Fills in the frame headers and returns the bytes. The headers are written last, when the buffer can no
   * longer be reallocated.
   */
  finish(segment: number): Buffer {
    const batch = new Slicer(this.out.finish());
    const seed = segmentSeed(segment);
    for (const { span, replicaId, code } of this.frames)
      writeFrameHeader(batch, span.start, span.end, replicaId, code, seed);
    return batch.bytes;
  }
}

function writeFrameHeader(
  batch: Slicer,
  start: number,
  end: number,
  replicaId: ReplicaId,
  code: number,
  seed: number,
): void {
  const { bytes } = batch;
  const length = end - start;
  bytes.writeUInt32BE(length, start);
  bytes.writeUInt32BE(replicaId, start + 8);
  bytes[start + 12] = code;
  bytes.writeUIntBE(headerCheck(length, replicaId, code, seed), start + 13, 3);
  bytes.writeUInt32BE(crc32c(batch.slice(start + 8, length - 8), seed), start + 4);
}

function writePayload(out: ByteWriter, record: StoredRecord): void {
  switch (record.kind) {
    case 'entries':
      writeEntries(out, record.entries);
      return;
    case 'hardState':
      out.varint(record.term).varint(record.votedFor).varint(record.commit);
      return;
    case 'birth':
      out.raw(record.descriptor);
      return;
    case 'snapshot':
      out
        .varint(record.index)
        .varint(record.term)
        .u8(record.keepsSuffix ? 1 : 0);
      out.raw(record.metadata);
      return;
    case 'tombstone':
      out.raw(record.tombstone);
      return;
    case 'logStart':
      out.varint(record.index).varint(record.term);
      return;
    case 'led':
      out.varint(record.terms.length);
      for (const term of record.terms) out.varint(term);
      return;
  }
}

/** A frame with a valid header and CRC. Its payload is decoded only on demand. */
export interface ValidFrame {
  readonly kind: 'good';
  readonly offset: number;
  readonly endOffset: number;
  readonly replicaId: ReplicaId;
  readonly recordKind: StoredKind;
  readonly startsBatch: boolean;
  readonly copied: boolean;
  /** Aliases the parsed buffer. */
  readonly payload: Buffer;
}

export type ParsedFrame =
  | ValidFrame
  /** The header is valid, but the payload is corrupt or extends beyond the buffer. */
  | {
      readonly kind: 'badPayload';
      readonly endOffset: number;
      readonly replicaId: ReplicaId;
      readonly recordKind: ValidFrame['recordKind'] | undefined;
    }
  | { readonly kind: 'badHeader' };

/**
 * Parses the frame at the file offset `offset`. `bytes` holds the file's contents starting at the offset
 * `base`. Never throws.
 */
export function parseFrame(bytes: Buffer, offset: number, segment: number, base = 0): ParsedFrame {
  const seed = segmentSeed(segment);
  const at = offset - base;
  if (!isHeaderValid(bytes, at, seed)) return { kind: 'badHeader' };
  const end = at + bytes.readUInt32BE(at);
  const endOffset = base + end;
  const replicaId = bytes.readUInt32BE(at + 8);
  const code = bytes[at + 12]!;
  const recordKind = KINDS[code & ~(STARTS_BATCH | COPIED)];
  const isPayloadValid =
    end <= bytes.length && crc32c(bytes.subarray(at + 8, end), seed) === bytes.readUInt32BE(at + 4);
  if (!isPayloadValid || recordKind === undefined)
    return { kind: 'badPayload', endOffset, replicaId, recordKind };
  return {
    kind: 'good',
    offset,
    endOffset,
    replicaId,
    recordKind,
    startsBatch: (code & STARTS_BATCH) !== 0,
    copied: (code & COPIED) !== 0,
    payload: bytes.subarray(at + FRAME_HEADER_BYTES, end),
  };
}

/** Returns the first valid frame at or after `from`, searching to the end of the buffer. */
export function findFrame(bytes: Buffer, from: number, segment: number, base = 0): ValidFrame | undefined {
  const seed = segmentSeed(segment);
  for (let offset = from; offset - base + FRAME_HEADER_BYTES <= bytes.length; offset++) {
    if (!isHeaderValid(bytes, offset - base, seed)) continue;
    const frame = parseFrame(bytes, offset, segment, base);
    if (frame.kind === 'good') return frame;
  }
  return undefined;
}

/**
 * Returns the end of the last frame that fits entirely in `bytes`, starting at the frame boundary `from`. It
 * follows only the length fields, and validates nothing.
 */
export function endOfFrames(bytes: Buffer, from: number): number {
  for (let at = from; ;) {
    const length = at + FRAME_HEADER_BYTES > bytes.length ? 0 : bytes.readUInt32BE(at);
    if (length < FRAME_HEADER_BYTES || at + length > bytes.length) return at;
    at += length;
  }
}

/**
 * Decodes a frame's record, which aliases the payload. Throws `FormatError` if the payload is malformed
 * despite its valid CRC.
 */
export function decodeRecord(frame: ValidFrame): StoredRecord {
  if (frame.recordKind !== 'entries') return decodeMetadataRecord(frame);
  const { replicaId, copied, payload } = frame;
  return { kind: 'entries', replicaId, entries: decodeEntries(payload), ...(copied && { copied }) };
}

/** Decodes a record of any kind other than `entries`. */
export function decodeMetadataRecord(frame: ValidFrame): MetadataRecord {
  const { replicaId, payload } = frame;
  const input = new ByteReader(payload);
  const record = readPayload(frame.recordKind, replicaId, payload, input);
  input.end();
  return frame.copied ? { ...record, copied: true } : record;
}

function readPayload(
  kind: StoredKind,
  replicaId: ReplicaId,
  payload: Buffer,
  input: ByteReader,
): MetadataRecord {
  switch (kind) {
    case 'hardState':
      return { kind, replicaId, term: input.varint(), votedFor: input.varint(), commit: input.varint() };
    case 'birth':
      return { kind, replicaId, descriptor: input.raw(payload.length) };
    case 'tombstone':
      return { kind, replicaId, tombstone: input.raw(payload.length) };
    case 'snapshot': {
      const fields = { index: input.varint(), term: input.varint(), keepsSuffix: decodeFlag(input.u8()) };
      return { kind, replicaId, ...fields, metadata: input.raw(input.remaining) };
    }
    case 'logStart':
      return { kind, replicaId, index: input.varint(), term: input.varint() };
    case 'led':
      return { kind, replicaId, terms: readTerms(input) };
    case 'entries':
      throw new FormatError('expected a metadata record, found an entries record');
  }
}

function readTerms(input: ByteReader): number[] {
  const terms: number[] = [];
  for (let remaining = input.varint(); remaining > 0; remaining--) terms.push(input.varint());
  return terms;
}

function decodeFlag(value: number): boolean {
  if (value > 1) throw new FormatError(`invalid boolean flag ${value}`);
  return value === 1;
}

function isHeaderValid(bytes: Buffer, offset: number, seed: number): boolean {
  if (offset + FRAME_HEADER_BYTES > bytes.length) return false;
  const length = bytes.readUInt32BE(offset);
  if (length < FRAME_HEADER_BYTES) return false;
  const check = headerCheck(length, bytes.readUInt32BE(offset + 8), bytes[offset + 12]!, seed);
  return check === bytes.readUIntBE(offset + 13, 3);
}

/**
 * Hashes the header fields into 24 bits, applying MurmurHash3's finalizer to each field. This is only a quick
 * filter; the CRC decides whether a frame is valid.
 */
function headerCheck(length: number, replicaId: number, code: number, seed: number): number {
  let mix = seed;
  for (const field of [length, replicaId, code]) {
    mix = Math.imul(mix ^ field ^ (mix >>> 16), 0x85ebca6b);
    mix = Math.imul(mix ^ (mix >>> 13), 0xc2b2ae35);
  }
  return (mix ^ (mix >>> 16)) & 0xffffff;
}

let cachedSeed = { segment: -1, seed: 0 };

/**
 * Returns the checksum seed for a segment. The last result is cached, because the frames of a segment are
 * processed consecutively.
 */
function segmentSeed(segment: number): number {
  if (cachedSeed.segment !== segment) {
    const number = Buffer.allocUnsafe(4);
    number.writeUInt32BE(segment);
    cachedSeed = { segment, seed: crc32c(number) };
  }
  return cachedSeed.seed;
}
