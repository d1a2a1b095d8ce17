/**
 * How many commands each part of a table has run in the last hour: a row for one slot, or for some that lie side by side where a table has
 * more than `ROWS_MAX`. So it takes 60 KiB a table, whatever the number of slots, and `TABLES_MAX` tables are kept.
 */
import type { SlotActivity } from '../../cluster/activity.js';
import type { TableInfo } from '../../cluster/topology.js';
import { HOUR_MS, partsOf, Series } from './series.js';

export const HEAT_STEP_MS = 30_000;
export const HEAT_STEPS = HOUR_MS / HEAT_STEP_MS;
const ROWS_MAX = 128;
const TABLES_MAX = 64;

type TablePlace = Pick<TableInfo, 'tableId'> & { readonly groups: readonly { readonly groupId: number }[] };

export class SlotHeat {
  private readonly rows = new Map<number, readonly Series[]>();
  private tables: readonly TablePlace[] | undefined;
  private places = new Map<number, Series>();

  /** `tables` are the present tables. The rows are reassigned whenever it is another array object. */
  add(nowMs: number, spanMs: number, slots: readonly SlotActivity[], tables: readonly TablePlace[]): void {
    if (tables !== this.tables) this.follow(tables);
    const parts = partsOf(nowMs, spanMs, HEAT_STEP_MS);
    for (const { groupId, commands } of slots) {
      const row = this.places.get(groupId);
      if (row !== undefined) for (const [step, part] of parts) row.add(step, commands * part);
    }
  }

  /** Rows from the first slot to the last; none while nothing of the table was counted. */
  of(tableId: number): readonly Series[] {
    return this.rows.get(tableId) ?? [];
  }

  private follow(tables: readonly TablePlace[]): void {
    this.tables = tables;
    this.places = new Map();
    const kept = tables.slice(0, TABLES_MAX);
    for (const tableId of this.rows.keys())
      if (!kept.some((table) => table.tableId === tableId)) this.rows.delete(tableId);
    for (const { tableId, groups } of kept) {
      const perRow = slotsPerRow(groups.length);
      const length = Math.ceil(groups.length / perRow);
      const rows = this.rows.get(tableId) ?? Array.from({ length }, () => new Series(HEAT_STEPS));
      this.rows.set(tableId, rows);
      for (const [slot, { groupId }] of groups.entries())
        this.places.set(groupId, rows[Math.floor(slot / perRow)]!);
    }
  }
}

export function slotsPerRow(slots: number): number {
  return Math.max(1, Math.ceil(slots / ROWS_MAX));
}
