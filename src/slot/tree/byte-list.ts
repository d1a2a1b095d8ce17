/**
 * A list of byte strings in one piece of memory: what the pages of a collection are made of.
 *
 * A page of thirty entries as sixty Buffers would take several times its bytes, and burden the garbage collector: freeing three hundred
 * thousand Buffers at once takes half a second. So a small list is one JavaScript string of one character a byte. The end offsets are in
 * that string, too: a write to a large collection usually meets a page that is in no processor cache, and a separate array would double the
 * memory accesses. A list larger than a usual page is a Buffer, which is quick to copy and lies outside the bounded heap.
 *
 * A list never changes, and owns its memory: joining copies, so that a list keeps nothing larger alive (a log entry, a shared slab).
 * Strings given out are Buffers of their own, or parts of one that was made for them together.
 */
import { invariant } from '../../util/assert.js';
import { ownBytes, unpacked } from '../../util/bytes.js';

export interface ByteList {
  readonly count: number;
  /** A Buffer holds only the strings. A JavaScript string begins with their end offsets: two characters each, the low byte first. */
  readonly bytes: string | Buffer;
  /** Where each string of a Buffer ends; it begins where the one before ends. */
  readonly ends: readonly number[] | undefined;
}

/** A list unpacked for reading all of it: strings taken from it alias its Buffer. */
export interface OpenList extends ByteList {
  readonly bytes: Buffer;
  readonly ends: readonly number[];
}

/** The strings from `from` up to but excluding `to`. */
export interface ListSlice {
  readonly list: ByteList;
  readonly from: number;
  readonly to: number;
}

export const NO_BYTES = Buffer.alloc(0);

/** Up to here strings are compared byte by byte: for short ones a call out of JavaScript costs more than the loop. */
const NEAR_BYTES = 32;
/** A list that is larger than this, end offsets included, is a Buffer. */
const STRING_BYTES_MAX = 4096;
const END_BYTES = 2;
/** Small lists are put together here. */
const scratch = Buffer.alloc(STRING_BYTES_MAX);

/** A list that is being built. Only one may exist at a time, since small ones share `scratch`. */
class Draft {
  private readonly out: Buffer;
  /** Where the strings begin in `out`. */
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
    this.endsAt(this.used);
  }

  /** Appends the strings of another list from `from` up to but excluding `to`. */
  take(list: ByteList, from: number, to: number): void {
    if (from >= to) return;
    const start = startOf(list, from);
    const shift = this.used - start;
    for (let i = from; i < to; i++) this.endsAt(endOf(list, i) + shift);
    const length = endOf(list, to - 1) - start;
    const at = baseOf(list) + start;
    copyBytes(list.bytes, at, at + length, this.out, this.base + this.used);
    this.used += length;
  }

  list(): ByteList {
    const { count, ends, out, added, used } = this;
    // `out` is not cleared: what is left unfilled would hold other values' bytes.
    if (added !== count || used !== this.bytes)
      invariant(false, 'a list is not filled as planned', { count, added, bytes: this.bytes, used });
    const bytes = ends === undefined ? out.toString('latin1', 0, this.base + this.used) : out;
    return { count, bytes, ends };
  }

  private endsAt(end: number): void {
    const i = this.added++;
    if (this.ends !== undefined) {
      this.ends[i] = end;
      return;
    }
    this.out[END_BYTES * i] = end & 255;
    this.out[END_BYTES * i + 1] = end >>> 8;
  }
}

export function listOf(strings: readonly Uint8Array[]): ByteList {
  let total = 0;
  for (const string of strings) total += string.length;
  const draft = new Draft(strings.length, total);
  for (const string of strings) draft.add(string);
  return draft.list();
}

/** Takes strings with one character a byte. */
export function listOfTexts(texts: readonly string[]): ByteList {
  let end = 0;
  const ends = texts.map((text) => {
    end += text.length;
    return end;
  });
  return closed(openList(unpacked(texts.join('')), ends));
}

export function openList(bytes: Buffer, ends: readonly number[]): OpenList {
  return { count: ends.length, bytes, ends };
}

/** Converts an open list to the stored form. A large one keeps its Buffer, unless that is a part of a larger allocation. */
export function closed(open: OpenList): ByteList {
  const { count, bytes, ends } = open;
  if (bytes.length + END_BYTES * count > STRING_BYTES_MAX)
    // Copy `ends`: an array that grew item by item has up to half as much spare capacity.
    return { count, bytes: ownBytes(bytes), ends: ends.slice() };
  return joinLists([{ list: open, from: 0, to: count }]);
}

export function opened(list: ByteList): OpenList {
  const { count, ends } = list;
  return openList(bytesOf(list), ends ?? endsOf(list, count));
}

/** A plain loop: a large collection is opened leaf by leaf, and array methods took a fifth of reading it. */
function endsOf(list: ByteList, count: number): number[] {
  const ends = new Array<number>(count);
  for (let i = 0; i < count; i++) ends[i] = endOf(list, i);
  return ends;
}

/** All strings concatenated; may be the list's own memory. */
export function bytesOf(list: ByteList): Buffer {
  const content = contentOf(list);
  return typeof content === 'string' ? unpacked(content) : content;
}

/** Like `bytesOf`, but a JavaScript string is not converted to a Buffer. */
export function contentOf(list: ByteList): string | Buffer {
  return typeof list.bytes === 'string' ? list.bytes.slice(baseOf(list)) : list.bytes;
}

/** The byte at an offset in the concatenated strings; 0 beyond the end. */
export function byteAt(list: ByteList, place: number): number {
  const { bytes } = list;
  return (typeof bytes === 'string' ? bytes.charCodeAt(baseOf(list) + place) : bytes[place]!) | 0;
}

export function stringAt(list: ByteList, i: number): Buffer {
  const { bytes } = list;
  const base = baseOf(list);
  const start = base + startOf(list, i);
  const end = base + endOf(list, i);
  return typeof bytes === 'string' ? unpacked(bytes.slice(start, end)) : bytes.subarray(start, end);
}

/** Where a string ends, counted from where the first begins. */
export function endOf({ bytes, ends }: ByteList, i: number): number {
  if (ends !== undefined) return ends[i]!;
  const at = END_BYTES * i;
  return (bytes as string).charCodeAt(at) | ((bytes as string).charCodeAt(at + 1) << 8);
}

/** Total length of the strings from `from` up to but excluding `to`. */
export function bytesBetween(list: ByteList, from: number, to: number): number {
  return startOf(list, to) - startOf(list, from);
}

export function joinLists(slices: readonly ListSlice[]): ByteList {
  let count = 0;
  let total = 0;
  for (const { list, from, to } of slices) {
    count += to - from;
    total += bytesBetween(list, from, to);
  }
  const draft = new Draft(count, total);
  for (const { list, from, to } of slices) draft.take(list, from, to);
  return draft.list();
}

/** The list with `added` in place of the strings from `from` up to but excluding `to`. */
export function replacedIn(list: ByteList, from: number, to: number, added: readonly Uint8Array[]): ByteList {
  const { count } = list;
  let bytes = bytesBetween(list, 0, count) - bytesBetween(list, from, to);
  for (const string of added) bytes += string.length;
  const draft = new Draft(count - (to - from) + added.length, bytes);
  draft.take(list, 0, from);
  for (const string of added) draft.add(string);
  draft.take(list, to, count);
  return draft.list();
}

function copyBytes(from: string | Buffer, start: number, end: number, to: Buffer, at: number): number {
  return typeof from === 'string'
    ? to.write(from.slice(start, end), at, 'latin1')
    : from.copy(to, at, start, end);
}

/** Bytewise: negative where string `i` is before `key`, 0 where they are equal. */
export function compareAt(list: ByteList, i: number, key: Buffer): number {
  const { bytes } = list;
  const base = baseOf(list);
  const start = base + startOf(list, i);
  const end = base + endOf(list, i);
  return typeof bytes === 'string'
    ? compareText(bytes, start, end, key)
    : compareBytes(bytes, start, end, key, 0, key.length);
}

/** Whether string `i` equals `value`. Checks the length and the last byte first: numbered or sorted values tend to begin alike. */
export function isAt(list: ByteList, i: number, value: Buffer): boolean {
  const { bytes } = list;
  const { length } = value;
  const end = endOf(list, i);
  if (end - startOf(list, i) !== length) return false;
  if (length === 0) return true;
  const at = baseOf(list) + end - 1;
  const last = typeof bytes === 'string' ? bytes.charCodeAt(at) : bytes[at];
  return last === value[length - 1] && compareAt(list, i, value) === 0;
}

/** Like `compareAt`, for two strings of one list. */
export function compareWithin(list: OpenList, i: number, j: number): number {
  const { bytes, ends } = list;
  return compareBytes(bytes, startOf(list, i), ends[i]!, bytes, startOf(list, j), ends[j]!);
}

function compareText(text: string, start: number, end: number, key: Buffer): number {
  const near = Math.min(end - start, key.length, NEAR_BYTES);
  for (let k = 0; k < near; k++) {
    const difference = text.charCodeAt(start + k) - key[k]!;
    if (difference !== 0) return difference;
  }
  if (near < NEAR_BYTES) return end - start - key.length;
  return unpacked(text.slice(start + near, end)).compare(key, near);
}

function compareBytes(
  a: Buffer,
  aStart: number,
  aEnd: number,
  b: Buffer,
  bStart: number,
  bEnd: number,
): number {
  const near = Math.min(aEnd - aStart, bEnd - bStart, NEAR_BYTES);
  for (let k = 0; k < near; k++) {
    const difference = a[aStart + k]! - b[bStart + k]!;
    if (difference !== 0) return difference;
  }
  if (near < NEAR_BYTES) return aEnd - aStart - (bEnd - bStart);
  return a.compare(b, bStart + near, bEnd, aStart + near, aEnd);
}

export function sameList(a: ByteList, b: ByteList): boolean {
  if (a === b) return true;
  if (a.count !== b.count) return false;
  if (typeof a.bytes === 'string' || typeof b.bytes === 'string') return a.bytes === b.bytes;
  return sameNumbers(a.ends!, b.ends!) && a.bytes.equals(b.bytes);
}

export function sameNumbers(a: readonly number[], b: readonly number[]): boolean {
  return a === b || (a.length === b.length && a.every((number, i) => number === b[i]));
}

function startOf(list: ByteList, i: number): number {
  return i === 0 ? 0 : endOf(list, i - 1);
}

/** Where the strings begin in `bytes`. */
function baseOf({ count, ends }: ByteList): number {
  return ends === undefined ? END_BYTES * count : 0;
}
