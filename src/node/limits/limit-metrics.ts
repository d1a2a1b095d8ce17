/** The Prometheus metrics of the tables that have a size limit. Every node reports all of these tables. */
import type { Registry } from 'prom-client';
import type { TableInfo } from '../../cluster/topology.js';
import { addLabeledMetric } from '../../runtime/metrics.js';
import type { TopologyView } from '../topology/topology-view.js';
import type { SizeLimits } from './size-limits.js';

export function registerLimitMetrics(
  registry: Registry,
  node: { readonly sizeLimits: SizeLimits; topology(): TopologyView },
): void {
  const gauge = (name: string, help: string, read: (table: TableInfo) => number | undefined): void =>
    addLabeledMetric(registry, name, help, ['table'], () =>
      node.topology().topology.tables.map((table) => [{ table: table.name }, read(table)]),
    );
  gauge(
    'talus_table_size_limit_bytes',
    'Size limit of each table that has one',
    (table) => table.sizeLimitBytes,
  );
  gauge(
    'talus_table_used_bytes',
    'Size of the keys and values of each table that has a size limit',
    ({ tableId }) => node.sizeLimits.usedBytes(tableId),
  );
}
