/**
 * The rows that the value log stores in the tree (docs/internals/value-log.md). They are written in the same
 * atomic batches as the data, so they always agree with it.
 *
 * A *pointer* takes the place of a value that is in the log. It ends with the value's *head*, the first few
 * bytes, which are all that a key scan needs. A value that starts like a pointer is escaped.
 *
 *   pointer  u8 0xff | u8 2 | varints: file, block offset, block length, position, value length | head
 *   short    u8 0xff | u8 3 | the same varints                  (the head is `COMMON_HEAD`)
 *   legacy   u8 0xff | u8 1 | u32 file | u32 block offset | u32 block length | u8 position | u32 value length | head
 *   escaped  u8 0xff | u8 0 | value
 *
 * The bookkeeping rows are in the key range that is reserved for the node:
 *
 *   file      u32 0 | u8 0xf0 | u32 file                    ->  varint length | varint garbage bytes
 *   progress  u32 0 | u8 0xf1 | u32 0                       ->  varint next file | next key to migrate, if any
 *   sample    u32 0 | u8 0xf2 | key | u32 file | u32 offset ->  varint bytes that the sample represents
 */
import { ByteReader, ByteWriter, sliceOf, u32, writeVarint32 } from '../../util/bytes.js';
import type { Slab } from '../../util/slab.js';
import type { EngineRange, EngineWrite } from '../engine/engine.js';
import { keyBytesAt, ROW_HEADER_BYTES, type Slabs, writeRowHeader } from '../engine/packed-batch.js';
import type { BlockLocation, ValueExtent } from './block.js';

const MARKER = 0xff;
const [ESCAPED, LEGACY_POINTER, POINTER, SHORT_POINTER] = [0, 1, 2, 3];
/** The head of a string without an expiry. */
const COMMON_HEAD = Buffer.from([1, 1, 0]);
const ESCAPE = Buffer.from([MARKER, ESCAPED]);
const LEGACY_POINTER_BYTES = 19;
const POINTER_VARINTS = 5;
const POINTER_BYTES_MAX = 2 + 5 * POINTER_VARINTS;

export interface ValuePointer extends BlockLocation, ValueExtent {
  readonly blockBytes: number;
}

/** Appends a copy of a packed row, with a pointer in place of its value. */
export function addPointerRow(
  tree: Slabs,
  source: Slab,
  at: number,
  pointer: ValuePointer,
  headBytes: number,
): void {
  const keyBytes = keyBytesAt(source, at);
  const slab = tree.reserve(ROW_HEADER_BYTES + keyBytes + POINTER_BYTES_MAX + headBytes);
  const out = slab.bytes;
  const start = source.copy(at + ROW_HEADER_BYTES, keyBytes, slab, tree.used + ROW_HEADER_BYTES);
  out[start] = MARKER;
  const headAt = at + ROW_HEADER_BYTES + keyBytes;
  const keptBytes = Math.min(headBytes, pointer.valueBytes);
  const isShort = isCommonHead(source.bytes, headAt, keptBytes);
  out[start + 1] = isShort ? SHORT_POINTER : POINTER;
  let end = writeVarint32(pointer.file, out, start + 2);
  end = writeVarint32(pointer.offset, out, end);
  end = writeVarint32(pointer.blockBytes, out, end);
  end = writeVarint32(pointer.position, out, end);
  end = writeVarint32(pointer.valueBytes, out, end);
  if (!isShort) end = source.copy(headAt, keptBytes, slab, end);
  writeRowHeader(slab, tree.used, keyBytes, end - start);
  tree.used = end;
}

function isCommonHead(bytes: Buffer, start: number, length: number): boolean {
  if (length !== COMMON_HEAD.length) return false;
  for (let at = 0; at < length; at++) if (bytes[start + at] !== COMMON_HEAD[at]) return false;
  return true;
}

/** Decodes a stored value if it is a pointer. */
export function parsePointer(stored: Buffer | undefined): ValuePointer | undefined {
  if (stored === undefined || stored[0] !== MARKER || stored[1] === ESCAPED) return undefined;
  const input = new ByteReader(stored, ESCAPE.length);
  const isLegacy = stored[1] === LEGACY_POINTER;
  return {
    file: isLegacy ? input.u32() : input.varint(),
    offset: isLegacy ? input.u32() : input.varint(),
    blockBytes: isLegacy ? input.u32() : input.varint(),
    position: isLegacy ? input.u8() : input.varint(),
    valueBytes: isLegacy ? input.u32() : input.varint(),
  };
}

/** Returns true if the stored value is a pointer into the given block. */
export function pointsInto(stored: Buffer | undefined, { file, offset }: BlockLocation): boolean {
  const pointer = parsePointer(stored);
  return pointer?.file === file && pointer.offset === offset;
}

/** Returns true if the stored value is a pointer or an escaped value. */
export function isMarked(stored: Buffer): boolean {
  return stored[0] === MARKER;
}

export function escapeValue(value: Buffer): Buffer {
  return Buffer.concat([ESCAPE, value]);
}

/** Returns the part of a value that is in the tree: the head for a pointer, and otherwise the whole value. */
export function inlinePart(stored: Buffer): Buffer {
  if (!isMarked(stored)) return stored;
  if (stored[1] === SHORT_POINTER) return COMMON_HEAD;
  if (stored[1] === LEGACY_POINTER) return stored.subarray(LEGACY_POINTER_BYTES);
  let at = ESCAPE.length;
  if (stored[1] === POINTER)
    for (let left = POINTER_VARINTS; left > 0 && at < stored.length; at++) if (stored[at]! < 128) left--;
  return sliceOf(stored, at);
}

/** The bounds of all keys, and the first key after the range that is reserved for the node. */
export const FIRST_KEY = Buffer.from([0]);
export const FIRST_DATA_KEY = u32(1);
export const BEYOND_ALL_KEYS = Buffer.alloc(16, 0xff);

const bookkeepingPrefix = (area: number): Buffer => Buffer.from([0, 0, 0, 0, area]);
const FILE_PREFIX = bookkeepingPrefix(0xf0);
const PROGRESS_PREFIX = bookkeepingPrefix(0xf1);
const SAMPLE_PREFIX = bookkeepingPrefix(0xf2);

export const FILE_ROWS: EngineRange = { from: FILE_PREFIX, to: PROGRESS_PREFIX };
export const SAMPLE_ROWS: EngineRange = { from: SAMPLE_PREFIX, to: bookkeepingPrefix(0xf3) };
export const PROGRESS_KEY = Buffer.concat([PROGRESS_PREFIX, u32(0)]);

/** What is known about one file of the log. */
export interface ValueFile {
  readonly number: number;
  /** The number of bytes that are durable and may be referred to. */
  lengthBytes: number;
  /** An estimate of the bytes that belong to overwritten or deleted rows (`storage/values/garbage-survey.ts`). */
  garbageBytes: number;
}

export function fileKey(file: number): Buffer {
  return Buffer.concat([FILE_PREFIX, u32(file)]);
}

export function fileRow({ number, lengthBytes, garbageBytes }: ValueFile): EngineWrite {
  const value = new ByteWriter(16).varint(lengthBytes).varint(garbageBytes).finish();
  return { kind: 'put', key: fileKey(number), value };
}

export function parseFileRow(key: Buffer, value: Buffer): ValueFile {
  const input = new ByteReader(value);
  const number = key.readUInt32BE(FILE_PREFIX.length);
  return { number, lengthBytes: input.varint(), garbageBytes: input.varint() };
}

export interface Progress {
  /** File numbers are never reused, because samples may outlive their file. */
  nextFile: number;
  /** The first key that may still have a large value in the tree, or undefined if there is none. */
  migrateFrom: Buffer | undefined;
}

export function progressRow({ nextFile, migrateFrom }: Progress): EngineWrite {
  const out = new ByteWriter(16).varint(nextFile);
  if (migrateFrom !== undefined) out.raw(migrateFrom);
  return { kind: 'put', key: PROGRESS_KEY, value: out.finish() };
}

export function parseProgress(value: Buffer): Progress {
  const input = new ByteReader(value);
  const nextFile = input.varint();
  return { nextFile, migrateFrom: input.remaining === 0 ? undefined : input.raw(input.remaining) };
}

/** One row of the log, which stands for the `bytes` that were written since the previous sample. */
export interface Sample extends BlockLocation {
  readonly key: Buffer;
  readonly bytes: number;
}

export function sampleKey({ key, file, offset }: Sample): Buffer {
  return Buffer.concat([SAMPLE_PREFIX, key, u32(file), u32(offset)]);
}

export function sampleRow(sample: Sample): EngineWrite {
  return { kind: 'put', key: sampleKey(sample), value: new ByteWriter(8).varint(sample.bytes).finish() };
}

export function parseSampleRow(row: Buffer, value: Buffer): Sample {
  const end = row.length - 8;
  return {
    key: row.subarray(SAMPLE_PREFIX.length, end),
    file: row.readUInt32BE(end),
    offset: row.readUInt32BE(end + 4),
    bytes: new ByteReader(value).varint(),
  };
}

/** Returns the range of the samples whose keys are in the given range. */
export function sampleRange({ from, to }: EngineRange): EngineRange {
  return { from: Buffer.concat([SAMPLE_PREFIX, from]), to: Buffer.concat([SAMPLE_PREFIX, to]) };
}
