/**
 * Stores the result of a command such as SINTERSTORE or SORT ... STORE. The result replaces any existing
 * value, and an empty result deletes the key.
 *
 * Callers must compute the entire result first, because the destination may also be one of the sources.
 */
import { encodeSortableScore } from '../../slot/model/key-encoding.js';
import type { Txn } from '../../slot/model/txn.js';
import type { ScoredMember } from '../sorted-sets/score.js';

const EMPTY = Buffer.alloc(0);

export function storeSet(txn: Txn, key: Buffer, members: readonly Buffer[]): number {
  txn.delete(key);
  return txn.editFields(key, 'set').putAll(members.map((member) => ({ key: member, value: EMPTY })));
}

export function storeSortedSet(txn: Txn, key: Buffer, scored: readonly ScoredMember[]): number {
  txn.delete(key);
  const pairs = scored.map(({ member, score }) => ({ key: member, value: encodeSortableScore(score) }));
  return txn.editSorted(key).putAll(pairs);
}

export function storeList(txn: Txn, key: Buffer, items: readonly Buffer[]): number {
  txn.delete(key);
  if (items.length > 0) txn.editItems(key).insert(0, items);
  return items.length;
}
