/**
 * Registers Prometheus metrics whose values are read at scrape time, so that they add no work to the hot path. A metric
 * whose name ends in `_total` is a counter, and any other is a gauge.
 */
import { Counter, Gauge, type Registry } from 'prom-client';

/** An undefined value is omitted, because 0 would trigger alerts. */
export type Sample = readonly [labels: Readonly<Record<string, string>>, value: number | undefined];

export function addMetric(
  registry: Registry,
  name: string,
  help: string,
  read: () => number | undefined,
): void {
  addLabeledMetric(registry, name, help, [], () => [[{}, read()]]);
}

export function addLabeledMetric(
  registry: Registry,
  name: string,
  help: string,
  labelNames: readonly string[],
  read: () => readonly Sample[],
): void {
  const collect = (): void => {
    metric.reset();
    for (const [labels, value] of read()) {
      if (value === undefined) metric.remove(labels);
      else metric.inc(labels, value);
    }
  };
  const options = { name, help, labelNames, registers: [registry], collect };
  const metric = name.endsWith('_total') ? new Counter(options) : new Gauge(options);
}
