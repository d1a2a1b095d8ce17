/** The Prometheus metrics of the memory accounts. */
import { Counter, Gauge, type Registry } from 'prom-client';
import type { AccountStatus } from '../../runtime/memory/tree.js';

const METRICS = [
  [Gauge, 'used_bytes', 'usedBytes', 'Memory in each account, including its children'],
  [Gauge, 'limit_bytes', 'limitBytes', 'Limit of each memory account, or 0 if only its parent limits it'],
  [
    Counter,
    'rejections_total',
    'rejections',
    'Requests rejected and clients disconnected by each memory account',
  ],
] as const;

export function registerMemoryMetrics(registry: Registry, list: () => readonly AccountStatus[]): void {
  for (const [Metric, suffix, field, help] of METRICS) {
    const collect = (): void => {
      metric.reset();
      for (const status of list()) metric.labels(status.name, status.parent).inc(status[field]);
    };
    const labelNames = ['account', 'parent'];
    const metric = new Metric({
      name: `talus_memory_${suffix}`,
      help,
      labelNames,
      registers: [registry],
      collect,
    });
  }
}
