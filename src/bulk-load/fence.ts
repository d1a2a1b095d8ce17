/**
 * The *fence* is an internal record that reserves a slot for one restore. It keeps clients out even if their
 * node's topology is stale, and it makes the slot ignore the delayed commands of earlier phases and restores.
 * The record therefore stays after the restore has ended.
 *
 *   fence = u8 phase | varint restore id
 */
import type { Txn, View } from '../slot/model/txn.js';
import { ByteReader, ByteWriter } from '../util/bytes.js';

export const FENCE_RECORD = 'restore';

/** The phases of one restore, in order. */
export const [PREPARING, LOADING, RELEASED] = [0, 1, 2];

export interface Fence {
  readonly phase: number;
  readonly restoreId: number;
}

export function decodeFence(bytes: Buffer | undefined): Fence {
  if (bytes === undefined) return { phase: RELEASED, restoreId: 0 };
  const input = new ByteReader(bytes);
  return { phase: input.u8(), restoreId: input.varint() };
}

export function putFence(txn: Txn, { phase, restoreId }: Fence): void {
  txn.putInternal(FENCE_RECORD, new ByteWriter().u8(phase).varint(restoreId).finish());
}

/** Called for every client command. */
export function isFenced(view: View): boolean {
  return isClosedBy(view.internal(FENCE_RECORD));
}

export function isClosedBy(fence: Buffer | undefined): boolean {
  return fence !== undefined && fence[0] !== RELEASED;
}
