/** The Prometheus metrics of the tables that have a size limit. Every node reports all of these tables. */
import { Gauge, type Registry } from 'prom-client';
import type { TableInfo } from '../../cluster/topology.js';
import type { TopologyView } from '../topology/topology-view.js';
import type { SizeLimits } from './size-limits.js';

export function registerLimitMetrics(
  registry: Registry,
  node: { readonly sizeLimits: SizeLimits; topology(): TopologyView },
): void {
  const gauge = (name: string, help: string, read: (table: TableInfo) => number | undefined): Gauge =>
    new Gauge({
      ...{ name, help, labelNames: ['table'], registers: [registry] },
      collect() {
        this.reset();
        for (const table of node.topology().topology.tables) {
          const value = read(table);
          if (value !== undefined) this.set({ table: table.name }, value);
        }
      },
    });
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
