/** Cuts a blocking command into parts that each need one slot. Only adjacent keys share a part, so the parts keep the order of the keys. */
import type { TableInfo } from '../../../cluster/topology.js';
import type { Request } from '../../../commands/core/command-table.js';
import { groupOfKey } from '../../../slot/model/table-layout.js';
import type { CallPart } from './blocked-call.js';

/** undefined: the command needs keys of several slots at once. */
export function partsOf({ row, argv, keys }: Request, table: TableInfo): readonly CallPart[] | undefined {
  const groupIds = keys.map((key) => groupOfKey(table, key));
  if (groupIds.every((groupId) => groupId === groupIds[0])) return [{ groupId: groupIds[0]!, argv }];
  const { forKeys } = row.waits!;
  if (forKeys === undefined) return undefined;
  const runs: { readonly groupId: number; readonly places: number[] }[] = [];
  groupIds.forEach((groupId, place) => {
    const last = runs.at(-1);
    if (last?.groupId === groupId) last.places.push(place);
    else runs.push({ groupId, places: [place] });
  });
  return runs.map(({ groupId, places }) => ({ groupId, argv: forKeys(argv, places) }));
}

/** The single part of a command that needs several slots at once: it waits in its first key's slot. */
export function firstPart({ argv, keys }: Request, table: TableInfo): readonly CallPart[] {
  return [{ groupId: groupOfKey(table, keys[0]!), argv }];
}
