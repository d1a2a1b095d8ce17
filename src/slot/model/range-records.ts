/**
 * The internal records that store which keys a slot owns, and the progress of a split or merge. A slot
 * without these records either is the only slot of its table, or takes its range from the topology
 * (`slot/model/table-layout.ts`) until its leader has logged the range.
 *
 * Like all internal records, they are included in checkpoints and snapshots and survive FLUSHALL. The string
 * values of the constants are stored on disk and must not change.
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
 * The new slot (the right-hand side) of a split. Present until its rows have been handed over
 * (`node/splits/reassign-rows.ts`).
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
 * The id (varint) of the group whose keys a logged merge adds to this state. Present until its rows have been
 * taken over.
 */
export const MERGE_SOURCE = 'guest';
/**
 * An offset (varint) that is added to the log index to number generations, so that they cannot collide with
 * those of a merged slot.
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
