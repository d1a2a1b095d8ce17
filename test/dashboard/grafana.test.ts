/** Checks that the Grafana dashboard and the alert rules refer only to metrics that exist. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import type { Registry } from 'prom-client';
import { parse } from 'yaml';
import { nodeMetrics } from '../../src/node/admin/metrics.js';
import { createHealth } from '../../src/pm/services/health.js';
import { packageRoot } from '../../src/rpc/grpc/package-root.js';

const DIRECTORY = join(packageRoot(), 'deploy', 'grafana');
/** Only the metric names are needed, so the registries get empty dependencies. */
const REGISTRIES: readonly Registry[] = [
  nodeMetrics({ replicas: {} } as never, {} as never),
  createHealth({} as never, {} as never).metrics,
];

interface Described {
  readonly name: string;
  readonly type?: string;
}

function unknownNames(expressions: readonly string[]): readonly string[] {
  const described = REGISTRIES.flatMap((registry) => registry.getMetricsAsArray() as unknown as Described[]);
  const names = new Set(
    described.flatMap(({ name, type }) =>
      type === 'histogram' ? [`${name}_bucket`, `${name}_sum`, `${name}_count`] : [name],
    ),
  );
  const referenced = expressions.flatMap((text) => text.match(/\b(talus|process|nodejs)_\w+/g) ?? []);
  assert.ok(referenced.length >= expressions.length, 'each expression names a metric');
  return referenced.filter((name) => !names.has(name));
}

test('the Grafana dashboard uses only existing metrics', () => {
  const { panels } = JSON.parse(readFileSync(join(DIRECTORY, 'dashboard.json'), 'utf8')) as {
    readonly panels: readonly {
      readonly id: number;
      readonly targets?: readonly { readonly expr: string }[];
    }[];
  };
  assert.equal(new Set(panels.map(({ id }) => id)).size, panels.length);
  assert.deepEqual(unknownNames(panels.flatMap(({ targets = [] }) => targets.map(({ expr }) => expr))), []);
});

test('the alert rules use only existing metrics', () => {
  const { groups } = parse(readFileSync(join(DIRECTORY, 'alerts.yaml'), 'utf8')) as {
    readonly groups: readonly {
      readonly rules: readonly { readonly alert: string; readonly expr: string }[];
    }[];
  };
  assert.deepEqual(unknownNames(groups.flatMap(({ rules }) => rules.map(({ expr }) => expr))), []);
});
