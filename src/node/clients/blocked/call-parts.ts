/** Cuts a blocking command into parts that each need one slot. Only adjacent keys share a part, so the parts keep the order of the keys. */
import type { TableInfo } from '../../../cluster/topology.js';
import type { Request } from '../../../commands/core/command-table.js';
import { groupIdOfKey } from '../../../slot/model/table-layout.js';
import type { CallPart } from './blocked-call.js';

/** undefined: the command needs keys of several slots at once. */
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

/** The single part of a command that needs several slots at once: it waits in its first key's slot. */
export function firstKeyPart({ argv, keys }: Request, table: TableInfo): readonly CallPart[] {
  return [{ groupId: groupIdOfKey(table, keys[0]!), argv }];
}
