/** Decides which of the cluster's tables a backup follows, and adds the new ones to the catalog. */

import { userTables } from '../../cluster/manager-table.js';
import { hashesOf } from '../../cluster/table-passwords.js';
import type { TableInfo, Topology } from '../../cluster/topology.js';
import { intervalOfGroup } from '../../slot/model/table-layout.js';
import { type Catalog, emptyTable, settingsOf, type TableHistory } from '../catalog/history.js';
import { wholeInterval } from '../catalog/lineage.js';
import type { Survey } from './cluster-source.js';
import { addNewborn, endTable, trimHistory } from './table-events.js';

export class TableDiscovery {
  /** `names` is empty if all tables are backed up. */
  constructor(
    private readonly catalog: Catalog,
    private readonly names: readonly string[],
  ) {}

  /** The selected tables that have not ended. */
  get tables(): TableHistory[] {
    const all = Object.values(this.catalog.tables);
    return all.filter(({ endedMs, settings }) => endedMs === undefined && this.isSelected(settings));
  }

  /** Starts a timeline, unless the newest one belongs to this cluster. */
  start({ clusterId, tables, droppedTableIds = [] }: Topology): void {
    const { catalog } = this;
    if (catalog.timelines.at(-1) === clusterId) return;
    for (const table of Object.values(catalog.tables)) {
      endTable(table, table.endedMs ?? catalog.timeMs);
      trimHistory(table);
    }
    catalog.timelines.push(clusterId);
    catalog.preexisting = [...tables.map(({ tableId }) => tableId), ...droppedTableIds];
    for (const info of userTables(tables)) if (this.isSelected(info)) this.add(info, 0);
  }

  update(survey: Survey, nowMs: number): void {
    const { catalog } = this;
    const { tables, ...cluster } = survey.view.topology;
    const dropped = survey.droppedTables.filter(({ tableId }) => !catalog.preexisting.includes(tableId));
    catalog.cluster = { ...cluster, featureLevel: survey.view.featureLevel };
    catalog.omitted = [];
    catalog.sharedPassword = hashesOf(tables.find(({ sharesPassword }) => sharesPassword) ?? {});
    for (const info of userTables([...dropped, ...tables])) {
      const table = catalog.tables[this.keyOf(info)];
      if (table !== undefined)
        Object.assign(table, { settings: settingsOf(info), isRestoring: info.restoreId !== undefined });
      else if (this.isSelected(info)) this.add(info, nowMs);
      else if (tables.includes(info)) catalog.omitted.push(info.name);
    }
    for (const table of this.tables)
      if (table.isContinuous && table.periods.length === 0) addInitialGroups(table, survey);
  }

  private add(info: TableInfo, existedMs: number): void {
    const table = emptyTable(this.catalog.timelines.length, info, existedMs);
    table.isRestoring = info.restoreId !== undefined;
    table.floorMs = this.catalog.timeMs;
    table.isContinuous = !this.catalog.preexisting.includes(info.tableId);
    this.catalog.tables[this.keyOf(info)] = table;
  }

  private keyOf({ tableId }: TableInfo): string {
    return `${this.catalog.timelines.length}.${tableId}`;
  }

  isSelected({ name }: Pick<TableInfo, 'name'>): boolean {
    return this.names.length === 0 || this.names.includes(name);
  }
}

/**
 * Follows a new table's first groups from their first entry, so that it needs no snapshot. Those that have left the
 * topology are recognized by their logs, because the log of a group that a split created starts later.
 */
function addInitialGroups(table: TableHistory, { view, copies, droppedTables }: Survey): void {
  const { tableId } = table.settings;
  const info = view.tableById(tableId) ?? droppedTables.find((dropped) => dropped.tableId === tableId);
  if (info === undefined) return;
  const listed = info.groups.filter(({ birthNodeIds }) => birthNodeIds.length > 0);
  const logged = [...copies.values()]
    .flat()
    .filter((copy) => copy.tableId === tableId && copy.firstIndex === 1 && copy.lastIndex > 0);
  for (const { groupId } of [...listed, ...logged]) {
    const interval = intervalOfGroup(info, groupId) ?? wholeInterval(table);
    const group = addNewborn(table, groupId, { index: 0, interval }, 0);
    if (group !== undefined) group.pointIndex = 0;
  }
}
