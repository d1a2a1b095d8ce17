/**
 * Splits a blocking command, such as `BLPOP a b c`, into parts that each need only one slot (shard), because
 * a client can only wait for a key at the leader of that key's slot. Such a command must serve the first key
 * that has data, so only adjacent keys share a part, which preserves the key order.
 */
import type { TableInfo } from '../../../cluster/topology.js';
import type { Request } from '../../../commands/core/command-table.js';
import { groupIdOfKey } from '../../../slot/model/table-layout.js';
import type { CallPart } from './blocked-call.js';

/** Returns the parts of the command, or undefined if it needs keys of several slots at once. */
export function splitBySlot(
  { spec, argv, keys }: Request,
  table: TableInfo,
): readonly CallPart[] | undefined {
  const groupIds = keys.map((key) => groupIdOfKey(table, key));
  if (groupIds.every((groupId) => groupId === groupIds[0])) return [{ groupId: groupIds[0]!, argv }];
  const { forKeys } = spec.blocking!;
  if (forKeys === undefined) return undefined;
  const spans: { readonly groupId: number; readonly keyIndexes: number[] }[] = [];
  groupIds.forEach((groupId, keyIndex) => {
    const last = spans.at(-1);
    if (last?.groupId === groupId) last.keyIndexes.push(keyIndex);
    else spans.push({ groupId, keyIndexes: [keyIndex] });
  });
  return spans.map(({ groupId, keyIndexes }) => ({ groupId, argv: forKeys(argv, keyIndexes) }));
}

/**
 * Returns the single part of a command that needs several slots at once. Such a command waits in the slot of
 * its first key.
 */
export function firstKeyPart({ argv, keys }: Request, table: TableInfo): readonly CallPart[] {
  return [{ groupId: groupIdOfKey(table, keys[0]!), argv }];
}
