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
/** Shorter runs are copied in a loop, which is faster than a native call. */
const BULK_COPY_BYTES_MIN = 192;
const HASH_BITS = 12;
/** The input is compressed in fragments of this size, so every distance fits into two bytes. */
const FRAGMENT_BYTES = 64 * 1024;
/** The compressor's step grows by one byte after this many attempts without a match. */
const SKIP_BITS = 4;
/** No element decompresses to more than this multiple of its own size. */
const EXPANSION_MAX = 22;

/** The latest input position for each hash of four bytes. */
const positions = new Uint16Array(1 << HASH_BITS);
const RECENT_MATCHES = 8;
/** A position in each of the latest matches. It is their second byte, because the first may have matched by chance. */
const recentMatches = new Int32Array(RECENT_MATCHES);
/** Holds a fragment, followed by its output. V8 omits most of its checks for a buffer that is a constant. */
const work = new Uint8Array(FRAGMENT_BYTES + compressedBytesMax(FRAGMENT_BYTES));
const words = new DataView(work.buffer);
const output = new Slicer(Buffer.from(work.buffer));

/** Holds the output of a decompression, followed by its input, unless they are unusually large. */
const decoding = new Slab(Buffer.allocUnsafeSlow(256 * 1024));
const decodingWords = decoding.words;
/** Short elements are copied in steps of this size, so a copy may overrun its end. */
const STEP_BYTES = 16;

/** Returns the space that `compressSnappy` may need for an input of this size. */
export function compressedBytesMax(inputBytes: number): number {
  return 32 + inputBytes + Math.ceil(inputBytes / 6);
}

/**
 * Compresses `input` into `out` at offset `start`, and returns the offset after the result. `predictsMatches` is faster
 * for rows with a fixed layout, and misses some matches in others.
 */
export function compressSnappy(input: Buffer, out: Buffer, start: number, predictsMatches = false): number {
  let to = writeVarint32(input.length, out, start);
  for (let from = 0; from < input.length; from += FRAGMENT_BYTES) {
    const fragment = input.length <= FRAGMENT_BYTES ? input : input.subarray(from, from + FRAGMENT_BYTES);
    work.set(fragment);
    const bytes = compressFragment(fragment.length, predictsMatches) - fragment.length;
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
function compressFragment(length: number, predictsMatches: boolean): number {
  positions.fill(0);
  const lastWord = length - MATCH_BYTES_MIN;
  let to = length;
  let literalFrom = 0;
  let matches = 0;
  for (let at = 1, misses = 0; at <= lastWord;) {
    const word = words.getInt32(at, true);
    const hash = Math.imul(word, 0x1e35a7bd) >>> (32 - HASH_BITS);
    const candidate = positions[hash]!;
    positions[hash] = at;
    if (words.getInt32(candidate, true) !== word) {
      at += 1 + (misses++ >> SKIP_BITS);
      continue;
    }
    const distance = at - candidate;
    do {
      let end = at + MATCH_BYTES_MIN;
      while (end <= lastWord && words.getInt32(end, true) === words.getInt32(end - distance, true)) end += 4;
      while (end < length && work[end] === work[end - distance]) end++;
      // Large steps may have skipped the beginning of the match.
      while (at > literalFrom && at > distance && work[at - 1] === work[at - 1 - distance]) at--;
      to = writeCopy(distance, end - at, writeLiteral(literalFrom, at, to));
      recentMatches[matches++ & (RECENT_MATCHES - 1)] = Math.min(at + 1, end - MATCH_BYTES_MIN);
      literalFrom = end;
      at = predictsMatches ? predictMatch(matches, end - distance) + distance : 0;
    } while (
      at > literalFrom &&
      at <= lastWord &&
      words.getInt32(at, true) === words.getInt32(at - distance, true)
    );
    at = literalFrom;
    misses = 0;
  }
  return writeLiteral(literalFrom, length, to);
}

/**
 * Returns the position of the first recent match after `sourceEnd`, or 0. If rows have the same layout, the current row
 * matches at the corresponding position too, so the hashes and ids in between need not be searched.
 */
function predictMatch(matches: number, sourceEnd: number): number {
  let next = 0;
  for (let match = matches - 1; match >= 0 && match >= matches - RECENT_MATCHES; match--) {
    const position = recentMatches[match & (RECENT_MATCHES - 1)]!;
    if (position <= sourceEnd) return next;
    next = position;
  }
  return 0;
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
  if (length >= BULK_COPY_BYTES_MIN) work.copyWithin(to, from, end);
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

/** Like `borrowDecompressed`. `allocate` supplies the output buffer, which may be larger than requested. */
export function decompressSnappy(
  input: Buffer,
  start = 0,
  prefixBytes = Number.POSITIVE_INFINITY,
  allocate: (bytes: number) => Buffer = Buffer.allocUnsafe,
): Buffer {
  const bytes = borrowDecompressed(input, start, prefixBytes);
  const out = allocate(bytes.length);
  out.set(bytes);
  return out.length === bytes.length ? out : sliceOf(out, 0, bytes.length);
}

/**
 * Decompresses `input` from offset `start` on, and throws `CorruptionError` if it is invalid. It may stop once it has
 * `prefixBytes`. The result is valid until the next decompression.
 */
export function borrowDecompressed(input: Buffer, start: number, prefixBytes: number): Buffer {
  let at = start;
  let total = 0;
  for (let scale = 1; at === start || input[at - 1]! >= 128; scale *= 128) {
    assertValid(at < Math.min(start + 5, input.length));
    total += (input[at++]! & 127) * scale;
  }
  const inputAt = total + STEP_BYTES;
  const end = inputAt + input.length;
  assertValid(total <= input.length * EXPANSION_MAX && end + STEP_BYTES < 2 ** 31);
  const slab =
    end + STEP_BYTES <= decoding.bytes.length ? decoding : new Slab(Buffer.allocUnsafeSlow(end + STEP_BYTES));
  slab.bytes.set(input, inputAt);
  const filled = decodeElements(
    slab,
    (inputAt + at) | 0,
    end | 0,
    total | 0,
    Math.min(prefixBytes, total + 1) | 0,
  );
  assertValid(filled === total || filled >= prefixBytes);
  return slab.slice(0, filled);
}

/** Decodes a part of the slab to its start. Returns the length of the output, or -1 if the input is invalid. */
function decodeElements(
  { words, bytes }: Slab,
  start: number,
  end: number,
  total: number,
  wantedBytes: number,
): number {
  let filled = 0;
  for (let at = start; at < end && filled < wantedBytes;) {
    const head = words.getInt32(at++, true);
    const kind = head & 3;
    let length = 1 + ((head & 0xff) >> 2);
    let from = at;
    if (kind === 0) {
      if (length > SHORT_LITERAL_BYTES_MAX) {
        from += length - SHORT_LITERAL_BYTES_MAX;
        length = ((words.getInt32(at, true) & (-1 >>> (32 - 8 * (from - at)))) + 1) | 0;
      }
      at = from + length;
    } else {
      if (kind === 1) {
        length = MATCH_BYTES_MIN + ((head >> 2) & 7);
        from = filled - (((head & 0xe0) << 3) | ((head >> 8) & 0xff));
      } else from = filled - (kind === 2 ? (head >> 8) & 0xffff : words.getInt32(at, true));
      at += 1 << (kind - 1);
      if (from < 0 || from >= filled) return -1;
      // A long match is stored as a run of equal elements.
      if ((head & 0xff) === LONGEST_COPY_TAG)
        for (
          ;
          at < end && filled + length < wantedBytes && (words.getInt32(at, true) ^ head) << 8 === 0;
          at += 3
        )
          length += COPY_BYTES_MAX;
    }
    if (at > end || length <= 0 || length > total - filled) return -1;
    const overlapsWord = kind !== 0 && filled - from < 4;
    if (length >= BULK_COPY_BYTES_MIN || overlapsWord || words !== decodingWords)
      copyElement(bytes, from, filled, length);
    else copyWords(from, filled, length);
    filled += length;
  }
  return filled;
}

function copyWords(source: number, start: number, length: number): void {
  const view = decodingWords;
  for (let from = source, to = start; to < start + length; to += STEP_BYTES, from += STEP_BYTES) {
    view.setInt32(to, view.getInt32(from, true), true);
    view.setInt32(to + 4, view.getInt32(from + 4, true), true);
    view.setInt32(to + 8, view.getInt32(from + 8, true), true);
    view.setInt32(to + 12, view.getInt32(from + 12, true), true);
  }
}

/** Earlier output may overlap the destination, and then repeats. */
function copyElement(bytes: Buffer, from: number, start: number, length: number): void {
  if (from > start) bytes.copyWithin(start, from, from + length);
  else if (length < BULK_COPY_BYTES_MIN) for (let i = 0; i < length; i++) bytes[start + i] = bytes[from + i]!;
  else
    for (let to = start, end = start + length; to < end; to += to - from)
      bytes.copyWithin(to, from, Math.min(to, from + end - to));
}

function assertValid(isValid: boolean): asserts isValid {
  if (!isValid) throw new CorruptionError('Snappy block is corrupt');
}
