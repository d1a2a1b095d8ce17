/**
 * Where keys stand in their table, and which of them a slot has: those of an interval of positions.
 *
 * In a table by hash a key's position is its hash slot; in one by range it is its name (key-encoding.ts), so that keys lie in their own order. Positions
 * of one table are of one kind, and the intervals of its slots lie side by side.
 */

import type { Position } from '../../cluster/topology.js';
import { type ByteReader, type ByteWriter, packed, unpacked } from '../../util/bytes.js';
import { quoted } from '../../util/quote.js';
import { HASH_SLOTS, hash14 } from './hash-slot.js';

export type { Position };

export interface Interval {
  readonly from: Position;
  /** The first position that is not included. */
  readonly to: Position;
}

/** Most bytes of a name at which a slot is split: PM sends all such names to all nodes. */
export const CUT_BYTES_MAX = 128;

/** Sorts after every name, since names have only characters up to 0xff. */
const BEHIND_NAMES = '\u0100';
export const ALL_HASH_SLOTS: Interval = { from: 0, to: HASH_SLOTS };
export const ALL_NAMES: Interval = { from: '', to: BEHIND_NAMES };

export function isByName(position: Position): position is string {
  return typeof position === 'string';
}

export function isBefore(one: Position, other: Position): boolean {
  // Both are numbers or both are strings, so `<` is right; the casts only satisfy the type checker.
  return (one as number) < (other as number);
}

export function compared(one: Position, other: Position): number {
  return isBefore(one, other) ? -1 : isBefore(other, one) ? 1 : 0;
}

export function earlierOf(one: Position, other: Position): Position {
  return isBefore(other, one) ? other : one;
}

export function laterOf(one: Position, other: Position): Position {
  return isBefore(one, other) ? other : one;
}

export function isWithin(position: Position, { from, to }: Interval): boolean {
  return !isBefore(position, from) && isBefore(position, to);
}

/** `byName`: whether the table is by range. */
export function positionOfKey(key: Buffer, byName: boolean): Position {
  return byName ? packed(key) : hash14(key);
}

export function hasKey(interval: Interval, key: Buffer): boolean {
  return isWithin(positionOfKey(key, isByName(interval.from)), interval);
}

export function isSame(one: Interval | undefined, other: Interval | undefined): boolean {
  return one?.from === other?.from && one?.to === other?.to;
}

export function isEmpty({ from, to }: Interval): boolean {
  return !isBefore(from, to);
}

export function contains(outer: Interval, inner: Interval): boolean {
  return !isBefore(inner.from, outer.from) && !isBefore(outer.to, inner.to);
}

export function areAdjacent(one: Interval, other: Interval): boolean {
  return one.to === other.from || other.to === one.from;
}

export function overlapOf(one: Interval, other: Interval): Interval {
  return { from: laterOf(one.from, other.from), to: earlierOf(one.to, other.to) };
}

/** The union of two adjacent intervals. */
export function joined(one: Interval, other: Interval): Interval {
  return { from: earlierOf(one.from, other.from), to: laterOf(one.to, other.to) };
}

/** An interval as text, for display and comparison: hash slots as `0-1023`, names in quotes. */
export function textOf({ from, to }: Interval): string {
  if (!isByName(from)) return `${from}-${(to as number) - 1}`;
  return `${shown(from)} to ${to === BEHIND_NAMES ? 'the end' : shown(to)}`;
}

export function shown(position: Position): string {
  return isByName(position) ? quoted(unpacked(position)) : String(position);
}

/** Markers in the encoding of a position; all hash slots are smaller. */
const [NAME, END_OF_NAMES] = [0x8000, 0xffff];

/** u16 hash slot, or u16 0x8000 | varint length | name, or u16 0xffff for the end of all names. */
export function encodePosition(out: ByteWriter, position: Position): void {
  if (!isByName(position)) out.u16(position);
  else if (position === BEHIND_NAMES) out.u16(END_OF_NAMES);
  else out.u16(NAME).latin1(position);
}

export function decodePosition(input: ByteReader): Position {
  const written = input.u16();
  if (written === END_OF_NAMES) return BEHIND_NAMES;
  return written === NAME ? input.latin1() : written;
}

export function encodeInterval(out: ByteWriter, { from, to }: Interval): void {
  encodePosition(out, from);
  encodePosition(out, to);
}

export function decodeInterval(input: ByteReader): Interval {
  return { from: decodePosition(input), to: decodePosition(input) };
}
