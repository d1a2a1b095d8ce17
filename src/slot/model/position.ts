/**
 * Key positions and intervals. A table is divided into slots (shards), either by hash or by key order. A
 * *position* locates a key in its table under both schemes, so routing, splits and merges need only one
 * implementation. Each slot owns the keys in one interval of positions.
 *
 * In a hash-partitioned table a key's position is its Redis Cluster hash slot (a number). In a
 * range-partitioned table it is the key's *name* (its bytes as a latin1 string), so keys are in byte order.
 * All positions of a table have the same type, and the intervals of its slots are contiguous.
 */

import type { Position } from '../../cluster/topology.js';
import { type ByteReader, type ByteWriter, fromLatin1, toLatin1 } from '../../util/bytes.js';
import { quoted } from '../../util/quote.js';
import { HASH_SLOTS, hash14 } from './hash-slot.js';

export type { Position };

export interface Interval {
  readonly from: Position;
  /** The exclusive end of the interval. */
  readonly to: Position;
}

/**
 * Maximum length of a split key. It is limited because the placement manager (PM) sends every split key to
 * every node.
 */
export const SPLIT_KEY_BYTES_MAX = 128;

/** Sorts after every key name, because names contain only characters up to 0xff. */
const AFTER_ALL_NAMES = '\u0100';
export const ALL_HASH_SLOTS: Interval = { from: 0, to: HASH_SLOTS };
export const ALL_NAMES: Interval = { from: '', to: AFTER_ALL_NAMES };

export function isByName(position: Position): position is string {
  return typeof position === 'string';
}

export function isBefore(a: Position, b: Position): boolean {
  // Both positions are numbers or both are strings, so `<` is correct. The casts only satisfy the type
  // checker.
  return (a as number) < (b as number);
}

export function comparePositions(a: Position, b: Position): number {
  return isBefore(a, b) ? -1 : isBefore(b, a) ? 1 : 0;
}

export function minPosition(a: Position, b: Position): Position {
  return isBefore(b, a) ? b : a;
}

export function maxPosition(a: Position, b: Position): Position {
  return isBefore(a, b) ? b : a;
}

export function isWithin(position: Position, { from, to }: Interval): boolean {
  return !isBefore(position, from) && isBefore(position, to);
}

/** Returns a key's position. `byName` is true for a range-partitioned table. */
export function positionOfKey(key: Buffer, byName: boolean): Position {
  return byName ? toLatin1(key) : hash14(key);
}

export function containsKey(interval: Interval, key: Buffer): boolean {
  return isWithin(positionOfKey(key, isByName(interval.from)), interval);
}

export function isSameInterval(a: Interval | undefined, b: Interval | undefined): boolean {
  return a?.from === b?.from && a?.to === b?.to;
}

export function isEmptyInterval({ from, to }: Interval): boolean {
  return !isBefore(from, to);
}

export function contains(outer: Interval, inner: Interval): boolean {
  return !isBefore(inner.from, outer.from) && !isBefore(outer.to, inner.to);
}

/** An empty interval, such as that of a slot that has been merged into another, is adjacent to none. */
export function areAdjacent(a: Interval, b: Interval): boolean {
  return !isEmptyInterval(a) && !isEmptyInterval(b) && (a.to === b.from || b.to === a.from);
}

export function intersectIntervals(a: Interval, b: Interval): Interval {
  return { from: maxPosition(a.from, b.from), to: minPosition(a.to, b.to) };
}

/** Returns the union of two adjacent intervals. */
export function joinIntervals(a: Interval, b: Interval): Interval {
  return { from: minPosition(a.from, b.from), to: maxPosition(a.to, b.to) };
}

/** Formats an interval for display and comparison: hash slots as `0-1023`, key names in quotes. */
export function formatInterval({ from, to }: Interval): string {
  if (!isByName(from)) return `${from}-${(to as number) - 1}`;
  return `${formatPosition(from)} to ${to === AFTER_ALL_NAMES ? 'the end' : formatPosition(to)}`;
}

export function formatPosition(position: Position): string {
  return isByName(position) ? quoted(fromLatin1(position)) : String(position);
}

/** Markers in the encoding of a position. Both are larger than any hash slot. */
const [NAME_MARKER, END_OF_NAMES_MARKER] = [0x8000, 0xffff];

/**
 * Encodes a position as a u16 hash slot, as u16 0x8000 | varint length | name, or as u16 0xffff for the end
 * of all names.
 */
export function encodePosition(out: ByteWriter, position: Position): void {
  if (!isByName(position)) out.u16(position);
  else if (position === AFTER_ALL_NAMES) out.u16(END_OF_NAMES_MARKER);
  else out.u16(NAME_MARKER).latin1(position);
}

export function decodePosition(input: ByteReader): Position {
  const marker = input.u16();
  if (marker === END_OF_NAMES_MARKER) return AFTER_ALL_NAMES;
  return marker === NAME_MARKER ? input.latin1() : marker;
}

export function encodeInterval(out: ByteWriter, { from, to }: Interval): void {
  encodePosition(out, from);
  encodePosition(out, to);
}

export function decodeInterval(input: ByteReader): Interval {
  return { from: decodePosition(input), to: decodePosition(input) };
}
