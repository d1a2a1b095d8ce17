/**
 * PM's part in restoring a table into a running cluster (`backup/restore/load-table.ts`). A table with a
 * `restoreId` is closed to clients, and holds nothing that a later restore may not discard.
 */

import { splittingOrMergingGroups } from '../../cluster/changing-groups.js';
import { toTableLimit } from '../../cluster/table-limit.js';
import { hashesOf } from '../../cluster/table-passwords.js';
import type { TableInfo } from '../../cluster/topology.js';
import type { Log } from '../../runtime/env.js';
import { comparePositions } from '../../slot/model/position.js';
import { intervalOf, slotOf } from '../../slot/model/table-layout.js';
import type { Catalog } from '../catalog.js';
import { PmError } from '../errors.js';
import type { Risk } from '../health/risks.js';
import { acceptsReplicas, type Change, findTable, type State } from '../model.js';
import { countMachines } from '../replica-placement.js';
import { placementCandidates, replicaCountFields, targetReplicaCount } from '../replicas/replica-count.js';
import { addSplits, pinSlotCount, type SplitRequest } from '../slots/splits.js';
import {
  type PlacementView,
  planCreateDatabase,
  planCreateTable,
  planTableOnNodes,
  withMembers,
} from '../tables.js';
import { checkDatabase, checkNewTable, rejectIfManagerTable } from '../validate.js';

/** More than for a table in use, because these slots are empty and have no clients. */
const CONCURRENT_SPLITS_MAX = 16;

export class TableRestores {
  constructor(
    private readonly catalog: Catalog,
    private readonly log: Log,
    private readonly placementView: (state: State) => PlacementView,
  ) {}

  /** `existing` is the table that the caller has found to be empty, or to hold an unfinished restore. */
  async begin(desired: TableInfo, existing: TableInfo | undefined): Promise<void> {
    const { name, restoreId } = desired;
    rejectIfManagerTable(name, 'it cannot be restored');
    if (restoreId === undefined) throw new PmError('INVALID_ARGUMENT', 'restore_id: must be set');
    await this.catalog.commit((state) => {
      const table = findTable(state, name);
      if (table?.restoreId === restoreId) return undefined;
      const fields = ['tableId', 'restoreId', 'passwordHash'] as const;
      if (fields.some((field) => table?.[field] !== existing?.[field]))
        throw new PmError('FAILED_PRECONDITION', 'the table was changed concurrently; try again');
      if (table === undefined) return planNewTable(state, desired, this.placementView(state));
      const { sizeLimitBytes: _limit, evictionPolicy: _policy, ...kept } = pinSlotCount(table);
      return { putTable: { ...kept, ...restoredSettings(desired) } };
    });
    this.log.info('table restore started', { name });
  }

  /** Splits the table at the desired boundaries, and then places it like a new one. Resolves to true when done. */
  async spread(desired: TableInfo): Promise<boolean> {
    let isDone = false;
    await this.catalog.commit((state) => {
      isDone = false;
      const table = requireRestore(findTable(state, desired.name), desired.restoreId);
      if (splittingOrMergingGroups(table).size > 0) return undefined;
      const splits = missingSplits(table, desired);
      if (splits.length > 0) return addSplits(state, table, splits);
      isDone = true;
      return planMoves(state, table, this.placementView(state));
    });
    return isDone;
  }

  async finish(tableId: number, restoreId: number): Promise<void> {
    await this.catalog.commit(({ tables }) => {
      const table = tables.find((candidate) => candidate.tableId === tableId);
      if (table !== undefined && table.restoreId === undefined) return undefined;
      const { restoreId: _, ...finished } = requireRestore(table, restoreId);
      return { putTable: finished };
    });
    this.log.info('table restore ended', { tableId });
  }
}

export function restoreRisks({ tables }: State): readonly Risk[] {
  return tables
    .filter(({ restoreId }) => restoreId !== undefined)
    .map(({ name }) => ({
      kind: 'restoring',
      text: `table ${name} is incomplete and closed to clients until its restore finishes; if \`talus restore\` has stopped, run it again, or run \`talus table cancel-restore ${name}\``,
    }));
}

function requireRestore(table: TableInfo | undefined, restoreId: number | undefined): TableInfo {
  if (table?.restoreId !== undefined && table.restoreId === restoreId) return table;
  throw new PmError('FAILED_PRECONDITION', 'the table was dropped, or another restore has replaced this one');
}

function restoredSettings(desired: TableInfo): Partial<TableInfo> {
  const { restoreId, sizeLimitBytes, evictionPolicy } = desired;
  return {
    ...(restoreId && { restoreId }),
    ...hashesOf(desired),
    ...toTableLimit(sizeLimitBytes ?? 0, evictionPolicy),
  };
}

function planNewTable(state: State, desired: TableInfo, view: PlacementView): Change {
  const { name, mode, by, slots, starts } = desired;
  const isDatabase = /^[1-9]\d*$/.test(name);
  if (isDatabase) checkDatabase(Number(name));
  else checkNewTable({ name, mode, slots });
  // The usual plans check for conflicts and choose the table's id.
  const usual = isDatabase
    ? planCreateDatabase(state, Number(name), view)
    : planCreateTable(state, { name, mode, passwordHash: undefined }, view);
  if (usual?.putTable === undefined)
    throw new PmError('ALREADY_EXISTS', `another table has the number ${name}`);
  const { replicasWanted: _, ...created } = usual.putTable;
  const wanted = targetReplicaCount(desired);
  const { nodes, replicaCount } = placementCandidates(wanted, state, view);
  const table = {
    ...created,
    ...restoredSettings(desired),
    ...replicaCountFields(wanted, replicaCount),
    mode,
    slots,
    ...(by && { by }),
    ...(starts && slots > 1 && { starts: starts.toSorted(comparePositions) }),
  };
  return planTableOnNodes(state, table, nodes, view);
}

/** Splits slots at the median of the desired boundaries inside them, until the table has enough slots. */
function missingSplits(table: TableInfo, desired: TableInfo): readonly SplitRequest[] {
  const missing = Array.from({ length: desired.slots }, (_, slot) => intervalOf(desired, slot).from)
    .filter((at) => intervalOf(table, slotOf(table, at)).from !== at)
    .sort(comparePositions);
  return [...Map.groupBy(missing, (at) => slotOf(table, at))]
    .sort(([, a], [, b]) => b.length - a.length)
    .slice(0, Math.max(0, Math.min(CONCURRENT_SPLITS_MAX, desired.slots - table.slots)))
    .map(([slot, inside]) => ({ groupId: table.groups[slot]!.groupId, at: inside[inside.length >> 1]! }));
}

/** A split leaves both halves on the same nodes. Moving them is cheap while they are empty. */
function planMoves(state: State, table: TableInfo, view: PlacementView): Change | undefined {
  const nodes = state.nodes.filter((node) => acceptsReplicas(node, view));
  if (table.slots === 1 || nodes.length <= table.replicas || countMachines(nodes) < table.replicas)
    return undefined;
  const tables = state.tables.filter((other) => other !== table);
  const placed = planTableOnNodes({ ...state, tables }, table, nodes, view).putTable!.groups;
  const groups = table.groups.map((group, slot) => withMembers(group, placed[slot]!.birthNodeIds));
  return { putTable: { ...table, groups } };
}
