/**
 * The names and encodings of the internal records that store which keys a slot (a shard) owns, and the
 * progress of a split or merge. Internal records are replicated bookkeeping values that clients cannot see.
 * They are included in checkpoints and snapshots, and survive FLUSHALL.
 *
 * A slot owns an *interval*: a range of hash slots, or of keys in a table that is partitioned by key order. A
 * slot without these records either is the only slot of its table, or takes its interval from the topology
 * (`slot/model/table-layout.ts`) until its leader has logged it.
 *
 * The string values of the constants, such as `'sister'`, `'guest'` and `'lives'`, are stored on disk and
 * must not change. The constants' names say what they mean.
 */

import type { MemberId } from '../../raft/message.js';
import { ByteReader, ByteWriter } from '../../util/bytes.js';
import { decodeList } from './list-codec.js';
import type { Interval } from './position.js';
import * as position from './position.js';

/** The slot's interval, encoded as in `slot/model/position.ts`. */
export const INTERVAL = 'interval';
/**
 * The interval that the slot had when its table was created. The leader logs it before its first entry at
 * feature level 7.
 */
export const INITIAL_INTERVAL = 'initialInterval';
/**
 * The new slot (the right-hand side) of a split. Present until the storage engine rows of its keys have been
 * reassigned to it (`node/splits/reassign-rows.ts`).
 */
export const NEW_SLOT = 'sister';
/** The Raft group that has taken over all keys of this slot in a merge, or is about to. */
export const MERGE_TARGET = 'mergeTarget';
/**
 * The id (varint) of the group that will be merged into this one. The membership of both groups must not
 * change until the merge is done.
 */
export const EXPECTED_SOURCE = 'expected';
/**
 * The id (varint) of the source group of a logged merge. Present until the storage engine rows of that group
 * have been reassigned to this slot.
 */
export const MERGE_SOURCE = 'guest';
/**
 * An offset (varint) for numbering generations. A *generation* is the id under which the pages of a large
 * value are stored, and is derived from the index of the log entry that created the value. The offset is
 * added to that index, so that new generations cannot collide with those of a merged slot, which had its own
 * log.
 */
export const GENERATION_OFFSET = 'lives';

/** The slot that a split creates. It gets the upper part of the interval. */
export interface NewSlot {
  readonly groupId: number;
  readonly interval: Interval;
  /** Number of keys that move to the new slot. */
  readonly keys: number;
  readonly members: readonly MemberId[];
}

export interface MergeTarget {
  readonly groupId: number;
  /** True once the target owns all keys and none are left here. Until then, requests for these keys wait. */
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
