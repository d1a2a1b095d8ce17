/**
 * Finds groups in a topology. Successive topologies share one index, so that a change of one slot doesn't index ten thousand anew.
 *
 * The index holds hints, which `TopologyView` checks against its own topology: a hint may come from an older or a newer one. A group never
 * changes its table, and its slot number changes only when slots are merged.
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

  /** Notes the table's slots from `firstSlot` on, whose numbers went down with a merge. */
  renumber({ tableId, groups }: TableInfo, firstSlot: number): void {
    for (let slot = firstSlot; slot < groups.length; slot++)
      this.hints.set(groups[slot]!.groupId, { tableId, slot });
  }

  /** `tables`: a topology's tables by id. All their groups must have been noted. */
  find(groupId: number, tables: ReadonlyMap<number, TableInfo>): GroupLocation | undefined {
    const hint = this.hints.get(groupId);
    const table = hint && tables.get(hint.tableId);
    if (hint === undefined || table === undefined) return undefined;
    const slot = table.groups[hint.slot]?.groupId === groupId ? hint.slot : slotOfGroup(table, groupId);
    return slot === undefined ? undefined : { table, slot, group: table.groups[slot]! };
  }
}
