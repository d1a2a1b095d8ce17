/**
 * The Snappy compression format. The value log compresses its blocks with it, and the integrity check needs
 * it to read the index of a LevelDB table file. docs/internals/decisions.md explains why Talus does not use a
 * native binding.
 *
 * A compressed block is a varint with the decompressed length, followed by elements. Each element starts with
 * a tag byte, whose two low bits select a literal (0) or a copy of earlier output (1, 2 or 3).
 */
import { Slicer, sliceOf, writeVarint32 } from '../util/bytes.js';
import { Slab } from '../util/slab.js';
import { CorruptionError } from './corruption.js';

const MATCH_BYTES_MIN = 4;
const COPY_BYTES_MAX = 64;
const LONGEST_COPY_TAG = 2 | ((COPY_BYTES_MAX - 1) << 2);
/** A literal up to this length stores its length in the tag. */
const SHORT_LITERAL_BYTES_MAX = 60;
/** Four bytes of length follow this tag. */
const LONGEST_LITERAL_TAG = 63 << 2;
/** Shorter runs are copied in a loop, which is faster than creating a view of them. */
const BULK_COPY_BYTES_MIN = 48;
const HASH_BITS = 12;
/** The input is compressed in fragments of this size, so every distance fits into two bytes. */
const FRAGMENT_BYTES = 64 * 1024;
/** The compressor's step grows by one byte after this many attempts without a match. */
const SKIP_BITS = 4;
/** No element decompresses to more than this multiple of its own size. */
const EXPANSION_MAX = 22;

/** The latest input position for each hash of four bytes. */
const positions = new Uint16Array(1 << HASH_BITS);
/** Holds a fragment, followed by its output. V8 omits most of its checks for a buffer that is a constant. */
const work = new Uint8Array(FRAGMENT_BYTES + compressedBytesMax(FRAGMENT_BYTES));
const words = new DataView(work.buffer);
const output = new Slicer(Buffer.from(work.buffer));

/** Callers usually decompress into the same buffer again. */
let latestTarget = new Slab(Buffer.alloc(0));
const KEPT_TARGET_BYTES_MAX = 128 * 1024;

/** Returns the space that `compressSnappy` may need for an input of this size. */
export function compressedBytesMax(inputBytes: number): number {
  return 32 + inputBytes + Math.ceil(inputBytes / 6);
}

/** Compresses `input` into `out` at offset `start`, and returns the offset after the result. */
export function compressSnappy(input: Buffer, out: Buffer, start: number): number {
  let to = writeVarint32(input.length, out, start);
  for (let from = 0; from < input.length; from += FRAGMENT_BYTES) {
    const fragment = input.length <= FRAGMENT_BYTES ? input : input.subarray(from, from + FRAGMENT_BYTES);
    work.set(fragment);
    const bytes = compressFragment(fragment.length) - fragment.length;
    out.set(output.slice(fragment.length, bytes), to);
    to += bytes;
  }
  return to;
}

/** Like `compressSnappy`, but stores the input as one literal. It must not be empty. */
export function storeAsSnappy(input: Buffer, out: Buffer, start: number): number {
  const tagAt = writeVarint32(input.length, out, start);
  out[tagAt] = LONGEST_LITERAL_TAG;
  const to = out.writeUInt32LE(input.length - 1, tagAt + 1);
  out.set(input, to);
  return to + input.length;
}

/** Returns the data without copying it, if `storeAsSnappy` has written the rest of the input. */
export function borrowStored(input: Buffer, start: number): Buffer | undefined {
  let tagAt = start + 1;
  while (input[tagAt - 1]! >= 128) tagAt++;
  const from = tagAt + 5;
  const isStored =
    from < input.length &&
    input[tagAt] === LONGEST_LITERAL_TAG &&
    input.readUInt32LE(tagAt + 1) === input.length - from - 1;
  return isStored ? sliceOf(input, from) : undefined;
}

/** Returns the end of the output, which starts at `length`. */
function compressFragment(length: number): number {
  positions.fill(0);
  const lastWord = length - MATCH_BYTES_MIN;
  let to = length;
  let literalFrom = 0;
  for (let at = 1, misses = 0; at <= lastWord; ) {
    const word = words.getInt32(at, true);
    const hash = Math.imul(word, 0x1e35a7bd) >>> (32 - HASH_BITS);
    const candidate = positions[hash]!;
    positions[hash] = at;
    if (words.getInt32(candidate, true) !== word) {
      at += 1 + (misses++ >> SKIP_BITS);
      continue;
    }
    const distance = at - candidate;
    let end = at + MATCH_BYTES_MIN;
    while (end <= lastWord && words.getInt32(end, true) === words.getInt32(end - distance, true)) end += 4;
    while (end < length && work[end] === work[end - distance]) end++;
    // Large steps may have skipped the beginning of the match.
    while (at > literalFrom && at > distance && work[at - 1] === work[at - 1 - distance]) at--;
    to = writeCopy(distance, end - at, writeLiteral(literalFrom, at, to));
    at = end;
    literalFrom = end;
    misses = 0;
  }
  return writeLiteral(literalFrom, length, to);
}

function writeLiteral(from: number, end: number, start: number): number {
  const length = end - from;
  if (length === 0) return start;
  let to = start + 1;
  if (length <= SHORT_LITERAL_BYTES_MAX) work[start] = (length - 1) << 2;
  else {
    for (let rest = length - 1; rest > 0; rest >>>= 8) work[to++] = rest;
    work[start] = (SHORT_LITERAL_BYTES_MAX + to - start - 2) << 2;
  }
  if (length >= 4 * BULK_COPY_BYTES_MIN) work.copyWithin(to, from, end);
  else for (let at = 0; at < length; at += 4) words.setInt32(to + at, words.getInt32(from + at, true), true);
  return to + length;
}

function writeCopy(distance: number, length: number, start: number): number {
  let to = start;
  for (let rest = length; rest > 0; rest -= COPY_BYTES_MAX) {
    if (rest >= MATCH_BYTES_MIN && rest < 12 && distance < 2048) {
      work[to++] = 1 | ((rest - MATCH_BYTES_MIN) << 2) | ((distance >> 8) << 5);
      work[to++] = distance;
    } else {
      work[to++] = 2 | ((Math.min(rest, COPY_BYTES_MAX) - 1) << 2);
      work[to++] = distance;
      work[to++] = distance >> 8;
    }
  }
  return to;
}

/**
 * Decompresses `input` from offset `start` on, and throws `CorruptionError` if it is invalid. With `prefixBytes`, it
 * may stop once it has that many bytes. `allocate` supplies the output buffer, which may be larger than requested.
 */
export function decompressSnappy(
  input: Buffer,
  start = 0,
  prefixBytes = Number.POSITIVE_INFINITY,
  allocate: (bytes: number) => Buffer = Buffer.allocUnsafe,
): Buffer {
  let at = start;
  let total = 0;
  for (let scale = 1; at === start || input[at - 1]! >= 128; scale *= 128) {
    assertValid(at < Math.min(start + 5, input.length));
    total += (input[at++]! & 127) * scale;
  }
  assertValid(total <= input.length * EXPANSION_MAX && total < 2 ** 30);
  const out = allocate(total);
  const target = out === latestTarget.bytes ? latestTarget : new Slab(out);
  if (out.length <= KEPT_TARGET_BYTES_MAX) latestTarget = target;
  const filled = decodeElements(new Slab(input), at, target, total | 0, Math.min(prefixBytes, total + 1) | 0);
  assertValid(filled === total || filled >= prefixBytes);
  return filled === out.length ? out : target.slice(0, filled);
}

/** Returns the length of the output, or -1 if the input is invalid. */
function decodeElements(
  source: Slab,
  start: number,
  target: Slab,
  total: number,
  wantedBytes: number,
): number {
  const input = source.words;
  const end = source.bytes.length | 0;
  let filled = 0;
  for (let at = start; at < end && filled < wantedBytes; ) {
    const tag = input.getUint8(at++);
    const kind = tag & 3;
    let length = kind === 1 ? MATCH_BYTES_MIN + ((tag >> 2) & 7) : 1 + (tag >> 2);
    const operandBytes = kind === 0 ? Math.max(0, length - SHORT_LITERAL_BYTES_MAX) : 1 << (kind - 1);
    if (at + operandBytes > end) return -1;
    let operand = 0;
    for (let shift = 0; shift < 8 * operandBytes; shift += 8) operand |= input.getUint8(at++) << shift;
    if (kind === 0) {
      if (operandBytes > 0) length = 1 + operand;
      if (operand < 0 || length > end - at || length > total - filled) return -1;
      source.copy(at, length, target, filled);
      at += length;
    } else {
      const distance = kind === 1 ? ((tag >> 5) << 8) | operand : operand;
      // A long match is stored as a run of equal elements.
      while (tag === LONGEST_COPY_TAG && isRepeated(source.bytes, at) && filled + length < wantedBytes) {
        length += COPY_BYTES_MAX;
        at += 3;
      }
      if (distance <= 0 || distance > filled || length > total - filled) return -1;
      if (length <= distance) target.copy(filled - distance, length, target, filled);
      else repeatBytes(target.bytes, filled - distance, filled, length);
    }
    filled += length;
  }
  return filled;
}

/** Returns true if the element of three bytes at `at` equals the one before it. */
function isRepeated(input: Buffer, at: number): boolean {
  return (
    at + 3 <= input.length &&
    input[at] === input[at - 3] &&
    input[at + 1] === input[at - 2] &&
    input[at + 2] === input[at - 1]
  );
}

/** Copies earlier output. The source overlaps the destination, and thus repeats. */
function repeatBytes(out: Buffer, from: number, start: number, length: number): void {
  if (length < BULK_COPY_BYTES_MIN) for (let i = 0; i < length; i++) out[start + i] = out[from + i]!;
  else
    for (let to = start, end = start + length; to < end; to += to - from)
      out.copyWithin(to, from, Math.min(to, from + end - to));
}

function assertValid(isValid: boolean): asserts isValid {
  if (!isValid) throw new CorruptionError('Snappy block is corrupt');
}
