/**
 * How many commands each part of a table has run in the last hour: the board's heat map. A row is one slot, or several with consecutive numbers
 * if the table has more than `ROWS_MAX`. So a table takes at most 60 KiB, whatever its number of slots; `TABLES_MAX` tables are kept.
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
  /** The row of each group, by group id. */
  private rowByGroup = new Map<number, TimeSeries>();

  /** `tables` are the present tables. The rows are reassigned whenever it is another array object. */
  add(nowMs: number, spanMs: number, slots: readonly SlotActivity[], tables: readonly TableGroups[]): void {
    if (tables !== this.tables) this.reassignRows(tables);
    const fractions = splitSpanIntoSteps(nowMs, spanMs, HEAT_STEP_MS);
    for (const { groupId, commands } of slots) {
      const row = this.rowByGroup.get(groupId);
      if (row !== undefined) for (const [step, fraction] of fractions) row.add(step, commands * fraction);
    }
  }

  /** Rows from the first slot to the last; none until the next report after the table was made, or beyond `TABLES_MAX` tables. */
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
        // Splits and merges change the rows. Each goes on with the history of its first slot, unless another row has taken that.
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
