/**
 * The records that say which keys a group owns. A slot without them is its table's only one, or takes its range from the topology
 * (table-layout.ts) until its leader has logged it.
 *
 * They are internal records of the state, so checkpoints and snapshots include them, and FLUSHALL leaves them.
 */

import type { MemberId } from '../../raft/message.js';
import { ByteReader, ByteWriter } from '../../util/bytes.js';
import { decodeList } from './list-codec.js';
import type { Interval } from './position.js';
import * as position from './position.js';

/** The slot's interval, encoded as in position.ts. */
export const INTERVAL = 'interval';
/** The interval that the slot had when its table was created. Its leader logs it before its first entry of feature level 7. */
export const INITIAL_INTERVAL = 'initialInterval';
/** The slot that a split makes, until its rows are handed over (node/splits/reassign-rows.ts). */
export const NEW_SLOT = 'sister';
/** The group that has taken over all keys of this slot, or is about to. */
export const MERGE_TARGET = 'mergeTarget';
/** varint: the group that is to be merged into this one. Until then the members of both must not change. */
export const EXPECTED_SOURCE = 'expected';
/** varint: the group whose keys a logged merge adds to this state, until its rows are taken in. */
export const MERGE_SOURCE = 'guest';
/** varint: an offset added to the log index when generations are numbered, so that none repeats a number from a merged slot. */
export const GENERATION_OFFSET = 'lives';

/** The slot that a split makes. It gets the upper part of the interval. */
export interface NewSlot {
  readonly groupId: number;
  readonly interval: Interval;
  /** Number of keys that it gets. */
  readonly keys: number;
  readonly members: readonly MemberId[];
}

export interface MergeTarget {
  readonly groupId: number;
  /** True once the target has all keys, and none is left here. Until then requests for these keys wait. */
  readonly isComplete: boolean;
}

export function encodeMergeTarget({ groupId, isComplete }: MergeTarget): Buffer {
  return new ByteWriter(8)
    .u8(isComplete ? 1 : 0)
    .varint(groupId)
    .finish();
}

export function decodeMergeTarget(bytes: Buffer): MergeTarget {
  const input = new ByteReader(bytes);
  return { isComplete: input.u8() === 1, groupId: input.varint() };
}

export function encodeInterval(interval: Interval): Buffer {
  const out = new ByteWriter(8);
  position.encodeInterval(out, interval);
  return out.finish();
}

export function decodeInterval(bytes: Buffer): Interval {
  return position.decodeInterval(new ByteReader(bytes));
}

export function encodeNewSlot({ groupId, interval, keys, members }: NewSlot): Buffer {
  const out = new ByteWriter().varint(groupId);
  position.encodeInterval(out, interval);
  out.varint(keys).varint(members.length);
  for (const member of members) out.varint(member);
  return out.finish();
}

export function decodeNewSlot(bytes: Buffer): NewSlot {
  const input = new ByteReader(bytes);
  return {
    groupId: input.varint(),
    interval: position.decodeInterval(input),
    keys: input.varint(),
    members: decodeList(input, () => input.varint()),
  };
}

export function encodeNumber(number: number): Buffer {
  return new ByteWriter(8).varint(number).finish();
}

export function decodeNumber(bytes: Buffer): number {
  return new ByteReader(bytes).varint();
}
