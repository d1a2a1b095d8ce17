/**
 * B+tree pages: their immutable in-memory form and their on-disk encoding. Large collections are stored as
 * trees of these pages (`slot/tree/tree.ts`).
 *
 * A page is a sequence of cells. A leaf cell is an entry: either a value, or a key and a value. An inner cell
 * refers to a child. It holds the child's page number, the number of entries in the child's subtree and, in
 * an ordered tree, a separator. Keys in the child's subtree are >= the separator, and keys in earlier
 * children are < the separator. The first cell's separator is empty, because the parent stores that lower
 * bound.
 *
 * An encoded page consists of:
 *
 * - u8 version (1)
 * - u8 kind: 0 = leaf of values, 1 = leaf of keys and values, 2 = inner page, 3 = inner page with separators
 * - varint number of cells
 * - for an inner page, per cell: varint page number, varint entry count
 * - varint length of each string
 * - the strings
 *
 * Decoding validates lengths, page numbers, counts, and the order of keys and separators. Detecting that a
 * page is not the one its parent refers to is left to the engine's checksum and the tree's own checks.
 */
import { ByteReader, ByteWriter, FormatError } from '../../util/bytes.js';
import {
  type ByteList,
  byteListOf,
  bytesBetween,
  compareAt,
  compareWithin,
  concatLists,
  endOffset,
  type ListSlice,
  listsEqual,
  NO_BYTES,
  numbersEqual,
  packList,
  rawContent,
  type UnpackedList,
  unpackedListOf,
} from './byte-list.js';

/** A page number, from 1 to 2^32 - 1. Zero means no page. */
export type PageNumber = number;
export type TreePage = LeafPage | InnerPage;

export interface LeafPage {
  readonly kind: 'leaf';
  /** Number of strings per entry: 1 for a value, 2 for a key and a value. */
  readonly width: 1 | 2;
  readonly strings: ByteList;
}

export interface InnerPage {
  readonly kind: 'inner';
  readonly children: readonly PageNumber[];
  /** Number of entries in each child's subtree. */
  readonly counts: readonly number[];
  /** One separator per child; the first one is empty. Undefined in a tree without keys. */
  readonly separators: ByteList | undefined;
}

/** The cells of a page with indexes in [`from`, `to`). */
export interface PageSlice {
  readonly page: TreePage;
  readonly from: number;
  readonly to: number;
  /** The page's separator in its parent, which is the lower bound of its first cell. */
  readonly separator: Buffer;
}

const VERSION = 1;
const PAGE_NUMBER_MAX = 0xffffffff;
/**
 * Size estimates, based on typical varint sizes: `LENGTH_BYTES` for a string's length, `CHILD_BYTES` for a
 * child's page number and count.
 */
export const LENGTH_BYTES = 2;
export const CHILD_BYTES = 6;
const EMPTY_SEPARATOR = byteListOf([NO_BYTES]);

/** Returns the number of cells in the page: entries in a leaf, children in an inner page. */
export function cellCount(page: TreePage): number {
  return page.kind === 'leaf' ? page.strings.count / page.width : page.children.length;
}

/** Returns the number of entries in the page's subtree. */
export function subtreeCount(page: TreePage): number {
  if (page.kind === 'leaf') return cellCount(page);
  let count = 0;
  for (const childCount of page.counts) count += childCount;
  return count;
}

/** Returns the estimated encoded size of the cells in [`from`, `to`) as a page of their own. */
export function sizeOfCells(page: TreePage, from: number, to: number): number {
  const cells = to - from;
  if (cells <= 0) return 0;
  if (page.kind === 'leaf') {
    const { strings, width } = page;
    return bytesBetween(strings, from * width, to * width) + cells * width * LENGTH_BYTES;
  }
  const { separators } = page;
  if (separators === undefined) return cells * CHILD_BYTES;
  return bytesBetween(separators, from + 1, to) + cells * (CHILD_BYTES + LENGTH_BYTES);
}

export function pageSize(page: TreePage): number {
  return sizeOfCells(page, 0, cellCount(page));
}

/**
 * Concatenates the slices into one page, regardless of its size. All slices must come from the same kind of
 * page as `template`.
 */
export function concatSlices(template: TreePage, slices: readonly PageSlice[]): TreePage {
  const pageSlices = slices.filter(({ from, to }) => from < to);
  return template.kind === 'leaf'
    ? concatLeaves(template.width, pageSlices)
    : concatInnerPages(template, pageSlices);
}

function concatLeaves(width: 1 | 2, pageSlices: readonly PageSlice[]): LeafPage {
  const slices = pageSlices.map(({ page, from, to }) => {
    const { strings } = page as LeafPage;
    return { list: strings, from: from * width, to: to * width };
  });
  return leafFromSlices(width, slices);
}

export function leafFromSlices(width: 1 | 2, slices: readonly ListSlice[]): LeafPage {
  return { kind: 'leaf', width, strings: concatLists(slices) };
}

function concatInnerPages(template: InnerPage, pageSlices: readonly PageSlice[]): InnerPage {
  // `flatMap` is much slower than these loops.
  const children: PageNumber[] = [];
  const counts: number[] = [];
  for (const { page, from, to } of pageSlices)
    for (let at = from; at < Math.min(to, cellCount(page)); at++) {
      children.push((page as InnerPage).children[at]!);
      counts.push((page as InnerPage).counts[at]!);
    }
  if (template.separators === undefined) return { kind: 'inner', children, counts, separators: undefined };
  const slices: ListSlice[] = [];
  pageSlices.forEach(({ page, from, to, separator }, i) => {
    const { separators } = page as InnerPage;
    if (i > 0 && from > 0) {
      slices.push({ list: separators!, from, to });
      return;
    }
    slices.push({ list: i === 0 ? EMPTY_SEPARATOR : byteListOf([separator]), from: 0, to: 1 });
    slices.push({ list: separators!, from: from + 1, to });
  });
  return { kind: 'inner', children, counts, separators: concatLists(slices) };
}

export function pagesEqual(a: TreePage, b: TreePage): boolean {
  if (a === b) return true;
  if (a.kind === 'leaf') return b.kind === 'leaf' && a.width === b.width && listsEqual(a.strings, b.strings);
  if (b.kind === 'leaf' || !numbersEqual(a.children, b.children) || !numbersEqual(a.counts, b.counts))
    return false;
  if (a.separators === undefined || b.separators === undefined) return a.separators === b.separators;
  return listsEqual(a.separators, b.separators);
}

/** Returns the index of the first entry whose key is >= `key`, or the number of entries if there is none. */
export function findKeyIndex(leaf: LeafPage, key: Buffer): number {
  return lowerBound(leaf.strings, leaf.width, cellCount(leaf), key);
}

export function hasKeyAt(leaf: LeafPage, index: number, key: Buffer): boolean {
  return index < cellCount(leaf) && compareAt(leaf.strings, index * leaf.width, key) === 0;
}

/** Returns the index of the child whose subtree covers `key`. */
export function findChildIndex(page: InnerPage, key: Buffer): number {
  const { separators, children } = page;
  const index = lowerBound(separators!, 1, children.length, key);
  return index < children.length && compareAt(separators!, index, key) === 0 ? index : Math.max(0, index - 1);
}

/** Returns whether `key` sorts before the child at `index`, which must not be the first child. */
export function isKeyBeforeChild(page: InnerPage, index: number, key: Buffer): boolean {
  return compareAt(page.separators!, index, key) > 0;
}

/** Returns the shortest string that is > `below` and <= `above`. It is a prefix of `above`. */
export function shortestSeparator(below: Buffer, above: Buffer): Buffer {
  let common = 0;
  while (common < below.length && below[common] === above[common]) common++;
  return above.subarray(0, common + 1);
}

function lowerBound(list: ByteList, width: number, cells: number, key: Buffer): number {
  let low = 0;
  let high = cells;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (compareAt(list, middle * width, key) < 0) low = middle + 1;
    else high = middle;
  }
  return low;
}

export function encodePage(page: TreePage): Buffer {
  const strings = stringsOf(page);
  const out = new ByteWriter(pageSize(page) + 16);
  out.u8(VERSION).u8(kindCode(page)).varint(cellCount(page));
  if (page.kind === 'inner') {
    for (const [i, child] of page.children.entries()) out.varint(child).varint(page.counts[i]!);
  }
  if (strings !== undefined) writeStrings(out, strings);
  return out.finish();
}

function writeStrings(out: ByteWriter, strings: ByteList): void {
  let start = 0;
  for (let i = 0; i < strings.count; i++) {
    const end = endOffset(strings, i);
    out.varint(end - start);
    start = end;
  }
  const content = rawContent(strings);
  if (typeof content === 'string') out.rawLatin1(content);
  else out.raw(content);
}

/** Decodes a page. Throws a `FormatError` on any input that `encodePage` could not have produced. */
export function decodePage(bytes: Buffer): TreePage {
  const input = new ByteReader(bytes);
  const version = input.u8();
  if (version !== VERSION) throw new FormatError(`unsupported page version ${version}, expected ${VERSION}`);
  const kind = input.u8();
  if (kind > 3) throw new FormatError(`unknown page kind ${kind}`);
  const cells = input.varint();
  if (cells === 0) throw new FormatError('page is empty');
  if (kind < 2) {
    const width = kind === 0 ? 1 : 2;
    const strings = readStrings(input, cells * width);
    input.end();
    if (width === 2) checkOrder(strings, 2, cells);
    return { kind: 'leaf', width, strings: packList(strings) };
  }
  const children: PageNumber[] = [];
  const counts: number[] = [];
  for (let i = 0; i < cells; i++) {
    children.push(input.varint());
    counts.push(input.varint());
  }
  const separators = kind === 2 ? undefined : readStrings(input, cells);
  input.end();
  return validateInnerPage(children, counts, separators);
}

function kindCode(page: TreePage): number {
  if (page.kind === 'leaf') return page.width - 1;
  return page.separators === undefined ? 2 : 3;
}

function stringsOf(page: TreePage): ByteList | undefined {
  return page.kind === 'leaf' ? page.strings : page.separators;
}

/**
 * Reads `count` strings. Each length consumes at least one input byte, so a huge count in corrupt data fails
 * before much memory is allocated.
 */
function readStrings(input: ByteReader, count: number): UnpackedList {
  const ends: number[] = [];
  let end = 0;
  for (let i = 0; i < count; i++) {
    end += input.varint();
    ends.push(end);
  }
  return unpackedListOf(input.raw(end), ends);
}

function validateInnerPage(
  children: readonly PageNumber[],
  counts: readonly number[],
  separators: UnpackedList | undefined,
): InnerPage {
  for (const child of children) {
    if (child === 0 || child > PAGE_NUMBER_MAX) throw new FormatError(`invalid child page number ${child}`);
  }
  if (counts.includes(0)) throw new FormatError('invalid page: a child page has an entry count of 0');
  const page: InnerPage = { kind: 'inner', children, counts, separators: separators && packList(separators) };
  if (!Number.isSafeInteger(subtreeCount(page)))
    throw new FormatError('invalid page: the entry count exceeds the safe integer range');
  if (separators === undefined) return page;
  if (separators.ends[0] !== 0)
    throw new FormatError('invalid page: the separator of the first child is not empty');
  checkOrder(separators, 1, children.length);
  return page;
}

function checkOrder(list: UnpackedList, width: number, cells: number): void {
  for (let i = 1; i < cells; i++) {
    if (compareWithin(list, (i - 1) * width, i * width) >= 0) {
      throw new FormatError(`page cells ${i - 1} and ${i} are out of order`);
    }
  }
}
