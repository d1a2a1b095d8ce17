/**
 * `ByteList`: an immutable list of byte strings packed into one allocation. B+tree pages store their keys and
 * values in this form.
 *
 * Storing a page of 30 entries as 60 Buffers would take several times the size of the data and burden the
 * garbage collector: freeing 300,000 Buffers at once takes half a second. A small list is therefore a single
 * JavaScript string with one character per byte. The end offsets are stored in the same string, because a
 * write to a large collection usually touches a page that is not in the CPU cache, and a separate array would
 * double the memory accesses. A list larger than a typical page is a Buffer, which is fast to copy and is
 * stored outside the size-limited heap.
 *
 * A list owns its memory. Concatenation copies, so that a list never keeps a larger allocation (a log entry
 * or a shared slab) alive. Strings are returned as separate Buffers, or as slices of one Buffer that was
 * allocated for all of them.
 */
import { invariant } from '../../util/assert.js';
import { copyIfSmallSlice, fromLatin1, writeLatin1 } from '../../util/bytes.js';

export interface ByteList {
  readonly count: number;
  /**
   * A Buffer holds only the concatenated strings. A JavaScript string starts with their end offsets, two
   * characters each, low byte first.
   */
  readonly bytes: string | Buffer;
  /** The end offset of each string if `bytes` is a Buffer. Each string starts where the previous one ends. */
  readonly ends: readonly number[] | undefined;
}

/** A list that has been unpacked for reading in full. Strings taken from it alias its Buffer. */
export interface UnpackedList extends ByteList {
  readonly bytes: Buffer;
  readonly ends: readonly number[];
}

/** The strings of a list with indexes in [`from`, `to`). */
export interface ListSlice {
  readonly list: ByteList;
  readonly from: number;
  readonly to: number;
}

export const NO_BYTES = Buffer.alloc(0);

/**
 * The first this many bytes are compared in JavaScript, because for short strings a native call costs more
 * than the loop.
 */
const INLINE_COMPARE_BYTES = 96;
/** A list larger than this, including its end offsets, is stored as a Buffer. */
const STRING_BYTES_MAX = 4096;
const END_BYTES = 2;
/** Scratch space in which small lists are assembled. */
const scratch = Buffer.alloc(STRING_BYTES_MAX);
const scratchWords = new DataView(scratch.buffer);
/** From this many end offsets on, a native copy is faster than reading their characters. */
const COPIED_ENDS_MIN = 16;

/**
 * Builds a list of known size. Only one builder may be in use at a time, because small lists share `scratch`.
 */
class ByteListBuilder {
  private readonly out: Buffer;
  /** Offset in `out` at which the strings start. */
  private readonly base: number;
  private readonly ends: number[] | undefined;
  private added = 0;
  private used = 0;

  constructor(
    private readonly count: number,
    private readonly bytes: number,
  ) {
    const isSmall = bytes + END_BYTES * count <= STRING_BYTES_MAX;
    this.base = isSmall ? END_BYTES * count : 0;
    this.out = isSmall ? scratch : Buffer.allocUnsafeSlow(bytes);
    this.ends = isSmall ? undefined : new Array<number>(count);
  }

  add(string: Uint8Array): void {
    this.out.set(string, this.base + this.used);
    this.used += string.length;
    this.pushEnd(this.used);
  }

  /** Appends the strings of `list` with indexes in [`from`, `to`). */
  addRange(list: ByteList, from: number, to: number): void {
    if (from >= to) return;
    const start = startOffset(list, from);
    const shift = this.used - start;
    if (typeof list.bytes === 'string' && this.ends === undefined && to - from >= COPIED_ENDS_MIN)
      this.copyEnds(list.bytes.slice(END_BYTES * from, END_BYTES * to), shift);
    else for (let i = from; i < to; i++) this.pushEnd(endOffset(list, i) + shift);
    const length = endOffset(list, to - 1) - start;
    const at = dataOffset(list) + start;
    copyBytes(list.bytes, at, at + length, this.out, this.base + this.used);
    this.used += length;
  }

  finish(): ByteList {
    const { count, ends, out, added, used } = this;
    // `out` is not zeroed, so any unfilled part would expose bytes of other values.
    if (added !== count || used !== this.bytes)
      invariant(false, 'byte list does not match its declared count and size', {
        count,
        added,
        bytes: this.bytes,
        used,
      });
    const bytes = ends === undefined ? out.toString('latin1', 0, this.base + this.used) : out;
    return { count, bytes, ends };
  }

  private copyEnds(ends: string, shift: number): void {
    const start = END_BYTES * this.added;
    writeLatin1(ends, scratch, start);
    this.added += ends.length / END_BYTES;
    if (shift === 0) return;
    const words = scratchWords;
    for (let at = start, end = start + ends.length; at < end; at += END_BYTES)
      words.setUint16(at, words.getUint16(at, true) + shift, true);
  }

  private pushEnd(end: number): void {
    const i = this.added++;
    if (this.ends !== undefined) {
      this.ends[i] = end;
      return;
    }
    this.out[END_BYTES * i] = end & 255;
    this.out[END_BYTES * i + 1] = end >>> 8;
  }
}

export function byteListOf(strings: readonly Uint8Array[]): ByteList {
  let total = 0;
  for (const string of strings) total += string.length;
  const builder = new ByteListBuilder(strings.length, total);
  for (const string of strings) builder.add(string);
  return builder.finish();
}

/** Builds a list from Latin-1 strings (one character per byte). */
export function byteListFromLatin1(texts: readonly string[]): ByteList {
  let end = 0;
  const ends = texts.map((text) => {
    end += text.length;
    return end;
  });
  return packList(unpackedListOf(fromLatin1(texts.join('')), ends));
}

export function unpackedListOf(bytes: Buffer, ends: readonly number[]): UnpackedList {
  return { count: ends.length, bytes, ends };
}

/**
 * Converts an unpacked list to the stored form. A large list keeps its Buffer, unless the Buffer is a slice
 * of a larger allocation.
 */
export function packList(list: UnpackedList): ByteList {
  const { count, bytes, ends } = list;
  if (bytes.length + END_BYTES * count > STRING_BYTES_MAX)
    // Copy `ends`, because an array that grew by appending has up to 50% unused capacity.
    return { count, bytes: copyIfSmallSlice(bytes), ends: ends.slice() };
  return concatLists([{ list, from: 0, to: count }]);
}

export function unpackList(list: ByteList): UnpackedList {
  const { count, ends } = list;
  return unpackedListOf(concatenatedBytes(list), ends ?? readEndOffsets(list, count));
}

/**
 * Returns the end offsets as an array. It uses a plain loop because every leaf of a large collection is
 * unpacked, and array methods took 20% of the read time.
 */
function readEndOffsets(list: ByteList, count: number): number[] {
  const ends = new Array<number>(count);
  for (let i = 0; i < count; i++) ends[i] = endOffset(list, i);
  return ends;
}

/** Returns all strings concatenated. The result may alias the list's memory. */
export function concatenatedBytes(list: ByteList): Buffer {
  const content = rawContent(list);
  return typeof content === 'string' ? fromLatin1(content) : content;
}

/** Like `concatenatedBytes`, but does not convert a JavaScript string to a Buffer. */
export function rawContent(list: ByteList): string | Buffer {
  return typeof list.bytes === 'string' ? list.bytes.slice(dataOffset(list)) : list.bytes;
}

/** Returns the byte at `offset` in the concatenated strings, or 0 beyond the end. */
export function byteAt(list: ByteList, offset: number): number {
  const { bytes } = list;
  return (typeof bytes === 'string' ? bytes.charCodeAt(dataOffset(list) + offset) : bytes[offset]!) | 0;
}

export function stringAt(list: ByteList, i: number): Buffer {
  const { bytes } = list;
  const base = dataOffset(list);
  const start = base + startOffset(list, i);
  const end = base + endOffset(list, i);
  return typeof bytes === 'string' ? fromLatin1(bytes.slice(start, end)) : bytes.subarray(start, end);
}

/** Returns the end offset of string `i`, relative to the start of the first string. */
export function endOffset({ bytes, ends }: ByteList, i: number): number {
  if (ends !== undefined) return ends[i]!;
  const at = END_BYTES * i;
  return (bytes as string).charCodeAt(at) | ((bytes as string).charCodeAt(at + 1) << 8);
}

/** Returns the total length of the strings with indexes in [`from`, `to`). */
export function bytesBetween(list: ByteList, from: number, to: number): number {
  return startOffset(list, to) - startOffset(list, from);
}

export function concatLists(slices: readonly ListSlice[]): ByteList {
  let count = 0;
  let total = 0;
  for (const { list, from, to } of slices) {
    count += to - from;
    total += bytesBetween(list, from, to);
  }
  const builder = new ByteListBuilder(count, total);
  for (const { list, from, to } of slices) builder.addRange(list, from, to);
  return builder.finish();
}

/** Returns a new list in which the strings with indexes in [`from`, `to`) are replaced by `added`. */
export function replaceRange(
  list: ByteList,
  from: number,
  to: number,
  added: readonly Uint8Array[],
): ByteList {
  const { count } = list;
  let bytes = bytesBetween(list, 0, count) - bytesBetween(list, from, to);
  for (const string of added) bytes += string.length;
  const builder = new ByteListBuilder(count - (to - from) + added.length, bytes);
  builder.addRange(list, 0, from);
  for (const string of added) builder.add(string);
  builder.addRange(list, to, count);
  return builder.finish();
}

function copyBytes(from: string | Buffer, start: number, end: number, to: Buffer, at: number): void {
  if (typeof from !== 'string') from.copy(to, at, start, end);
  else if (end > start) writeLatin1(from.slice(start, end), to, at);
}

/**
 * Compares string `i` with `key` bytewise. The result is negative if the string sorts first, 0 if they are
 * equal, and positive otherwise.
 */
export function compareAt(list: ByteList, i: number, key: Buffer): number {
  const { bytes } = list;
  const base = dataOffset(list);
  const start = base + startOffset(list, i);
  const end = base + endOffset(list, i);
  return typeof bytes === 'string'
    ? compareText(bytes, start, end, key)
    : compareBytes(bytes, start, end, key, 0, key.length);
}

/**
 * Returns whether string `i` equals `value`. Checks the length and the last byte first, because numbered or
 * sorted values tend to share a prefix.
 */
export function equalsAt(list: ByteList, i: number, value: Buffer): boolean {
  const { bytes } = list;
  const { length } = value;
  const end = endOffset(list, i);
  if (end - startOffset(list, i) !== length) return false;
  if (length === 0) return true;
  const at = dataOffset(list) + end - 1;
  const last = typeof bytes === 'string' ? bytes.charCodeAt(at) : bytes[at];
  return last === value[length - 1] && compareAt(list, i, value) === 0;
}

/** Like `compareAt`, but compares two strings of the same list. */
export function compareWithin(list: UnpackedList, i: number, j: number): number {
  const { bytes, ends } = list;
  return compareBytes(bytes, startOffset(list, i), ends[i]!, bytes, startOffset(list, j), ends[j]!);
}

function compareText(text: string, start: number, end: number, key: Buffer): number {
  const prefixLength = Math.min(end - start, key.length, INLINE_COMPARE_BYTES);
  for (let k = 0; k < prefixLength; k++) {
    const difference = text.charCodeAt(start + k) - key[k]!;
    if (difference !== 0) return difference;
  }
  if (prefixLength < INLINE_COMPARE_BYTES) return end - start - key.length;
  return fromLatin1(text.slice(start + prefixLength, end)).compare(key, prefixLength);
}

function compareBytes(
  a: Buffer,
  aStart: number,
  aEnd: number,
  b: Buffer,
  bStart: number,
  bEnd: number,
): number {
  const prefixLength = Math.min(aEnd - aStart, bEnd - bStart, INLINE_COMPARE_BYTES);
  for (let k = 0; k < prefixLength; k++) {
    const difference = a[aStart + k]! - b[bStart + k]!;
    if (difference !== 0) return difference;
  }
  if (prefixLength < INLINE_COMPARE_BYTES) return aEnd - aStart - (bEnd - bStart);
  return a.compare(b, bStart + prefixLength, bEnd, aStart + prefixLength, aEnd);
}

export function listsEqual(a: ByteList, b: ByteList): boolean {
  if (a === b) return true;
  if (a.count !== b.count) return false;
  if (typeof a.bytes === 'string' || typeof b.bytes === 'string') return a.bytes === b.bytes;
  return numbersEqual(a.ends!, b.ends!) && a.bytes.equals(b.bytes);
}

export function numbersEqual(a: readonly number[], b: readonly number[]): boolean {
  return a === b || (a.length === b.length && a.every((number, i) => number === b[i]));
}

function startOffset(list: ByteList, i: number): number {
  return i === 0 ? 0 : endOffset(list, i - 1);
}

/** Returns the offset in `bytes` at which the strings start. */
function dataOffset({ count, ends }: ByteList): number {
  return ends === undefined ? END_BYTES * count : 0;
}
