/**
 * Data for the dashboard's heat map: the number of commands that each slot executed over the last hour.
 *
 * A row covers one slot, or several consecutive slots if the table has more than `ROWS_MAX` slots. A table
 * therefore takes at most 60 KiB regardless of its slot count. At most `TABLES_MAX` tables are tracked.
 */
import type { SlotActivity } from '../../cluster/activity.js';
import type { TableInfo } from '../../cluster/topology.js';
import { HOUR_MS, splitSpanIntoSteps, TimeSeries } from './time-series.js';

export const HEAT_STEP_MS = 30_000;
export const HEAT_STEPS = HOUR_MS / HEAT_STEP_MS;
const ROWS_MAX = 128;
const TABLES_MAX = 64;

type TableGroups = Pick<TableInfo, 'tableId'> & { readonly groups: readonly { readonly groupId: number }[] };

export class SlotHeat {
  private readonly rows = new Map<number, readonly TimeSeries[]>();
  private tables: readonly TableGroups[] | undefined;
  /** The row of each slot, by Raft group ID. */
  private rowByGroup = new Map<number, TimeSeries>();

  /**
   * Records a node's report. `tables` is the current list of tables. Rows are reassigned whenever a different
   * array object is passed.
   */
  add(nowMs: number, spanMs: number, slots: readonly SlotActivity[], tables: readonly TableGroups[]): void {
    if (tables !== this.tables) this.reassignRows(tables);
    const fractions = splitSpanIntoSteps(nowMs, spanMs, HEAT_STEP_MS);
    for (const { groupId, commands } of slots) {
      const row = this.rowByGroup.get(groupId);
      if (row !== undefined) for (const [step, fraction] of fractions) row.add(step, commands * fraction);
    }
  }

  /**
   * Returns the table's rows in slot order. Returns none if no report has arrived since the table was
   * created, or if the table is beyond the `TABLES_MAX` limit.
   */
  rowsForTable(tableId: number): readonly TimeSeries[] {
    return this.rows.get(tableId) ?? [];
  }

  private reassignRows(tables: readonly TableGroups[]): void {
    const previousRows = this.rowByGroup;
    const usedRows = new Set<TimeSeries>();
    this.tables = tables;
    this.rowByGroup = new Map();
    this.rows.clear();
    for (const { tableId, groups } of tables.slice(0, TABLES_MAX)) {
      const perRow = slotsPerRow(groups.length);
      const rows: TimeSeries[] = [];
      for (const [slot, { groupId }] of groups.entries()) {
        // Splits and merges regroup the rows. Each row inherits the history of its first slot, unless another
        // row has already inherited it.
        if (slot % perRow === 0) {
          const previous = previousRows.get(groupId);
          rows.push(previous === undefined || usedRows.has(previous) ? new TimeSeries(HEAT_STEPS) : previous);
          usedRows.add(rows.at(-1)!);
        }
        this.rowByGroup.set(groupId, rows.at(-1)!);
      }
      this.rows.set(tableId, rows);
    }
  }
}

export function slotsPerRow(slots: number): number {
  return Math.max(1, Math.ceil(slots / ROWS_MAX));
}
