/**
 * An index from Raft group ids to their table and slot in a topology (the cluster's routing table). A slot is
 * a shard, and its number is its index in the table's list of groups. Successive topologies share one index,
 * so that a change to one slot does not reindex ten thousand.
 *
 * The entries are only hints, because they may come from an older or a newer topology, so every lookup
 * verifies them against the caller's topology. A group never moves to another table, and its slot number
 * changes only when slots are merged.
 */
import type { GroupInfo, TableInfo } from '../../cluster/topology.js';
import { slotOfGroup } from '../../slot/model/table-layout.js';

export interface GroupLocation {
  readonly table: TableInfo;
  readonly slot: number;
  readonly group: GroupInfo;
}

interface Hint {
  readonly tableId: number;
  readonly slot: number;
}

export class GroupIndex {
  private readonly hints = new Map<number, Hint>();

  /** Number of hints, including those of groups that no longer exist. */
  get size(): number {
    return this.hints.size;
  }

  add({ table, slot, group }: GroupLocation): void {
    this.hints.set(group.groupId, { tableId: table.tableId, slot });
  }

  /** Reindexes the table's slots from `firstSlot` onward, after a merge has lowered their numbers. */
  renumber({ tableId, groups }: TableInfo, firstSlot: number): void {
    for (let slot = firstSlot; slot < groups.length; slot++)
      this.hints.set(groups[slot]!.groupId, { tableId, slot });
  }

  /**
   * Looks up a group in `tables`, a topology's tables by id. All their groups must have been added to the
   * index.
   */
  find(groupId: number, tables: ReadonlyMap<number, TableInfo>): GroupLocation | undefined {
    const hint = this.hints.get(groupId);
    const table = hint && tables.get(hint.tableId);
    if (hint === undefined || table === undefined) return undefined;
    const slot = table.groups[hint.slot]?.groupId === groupId ? hint.slot : slotOfGroup(table, groupId);
    return slot === undefined ? undefined : { table, slot, group: table.groups[slot]! };
  }
}
