/**
 * Evaluates the shipped alert rules with `promtool`, on metrics that were scraped from real processes.
 *
 * Alerts take minutes or hours to fire, so a scraped state is prolonged: each gauge keeps its value, and what the
 * counters gained between two scrapes is repeated every minute.
 */
import assert from 'node:assert/strict';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { packageRoot } from '../../src/rpc/grpc/package-root.js';
import { run } from '../../testkit/child.js';
import { requireDebian } from '../../testkit/debian.js';
import { removeDirectory, temporaryDirectory } from '../../testkit/directories.js';
import { retry } from '../../testkit/wait.js';
import { STATES, type StateName } from './states.js';

export const RULES_FILE = join(packageRoot(), 'deploy', 'grafana', 'alerts.yaml');

/** Sample values by series, such as `up{job="talus",instance="127.0.0.1:9621"}`. */
type Scrape = ReadonlyMap<string, number>;

interface Extension {
  /** How long the state lasts. */
  readonly minutes?: number;
  /** An earlier scrape. Without it, counters stand still. */
  readonly since?: Scrape;
  /** The series that keep growing. */
  readonly growing?: RegExp;
}

/** promtool's clock starts at 0, so timestamps are made relative to this time. */
const EPOCH_SECONDS = Math.floor(Date.now() / 1000);
/** A node takes up to a minute to notice some states. */
const SETTLE_MS_MAX = 100_000;
const SCRAPE_TIMEOUT_MS = 10_000;

export class Prometheus {
  constructor(private readonly ports: readonly number[]) {}

  async scrape(): Promise<Scrape> {
    return new Map((await Promise.all(this.ports.map(scrapeTarget))).flat());
  }

  /** Returns the value of a metric on each target that has it. */
  async values(name: string): Promise<readonly number[]> {
    return [...(await this.scrape())].flatMap(([series, value]) =>
      series.startsWith(`${name}{`) ? [value] : [],
    );
  }

  /** Waits until the metrics make exactly the alerts of the state fire. */
  expect(state: StateName, extension: Extension = {}): Promise<void> {
    return retry(async () => assertAlerts(state, await this.scrape(), extension), SETTLE_MS_MAX, 2000);
  }
}

async function scrapeTarget(port: number): Promise<(readonly [string, number])[]> {
  const target = `job="talus",instance="127.0.0.1:${port}"`;
  const text = await fetch(`http://127.0.0.1:${port}/metrics`, {
    signal: AbortSignal.timeout(SCRAPE_TIMEOUT_MS),
  })
    .then((response) => (response.ok ? response.text() : ''))
    .catch(() => '');
  const samples = [...text.matchAll(/^(talus_\w+)(?:\{(.*)\})? (\S+)$/gm)].map(([, name, labels, value]) => {
    const offset = name!.endsWith('_timestamp_seconds') && Number(value) > 0 ? EPOCH_SECONDS : 0;
    return [`${name}{${target}${labels ? `,${labels}` : ''}}`, Number(value) - offset] as const;
  });
  return [[`up{${target}}`, text === '' ? 0 : 1], ...samples];
}

export async function assertAlerts(
  state: StateName,
  scrape: Scrape,
  { minutes = 20, since = scrape, growing = /_(total|bucket)\{/ }: Extension = {},
): Promise<void> {
  const expected = Object.entries<readonly string[]>(STATES[state]).flatMap(([severity, names]) =>
    names.map((name) => ({ labels: `{alertname="${name}",severity="${severity}"}`, value: 1 })),
  );
  const rules = readFileSync(RULES_FILE, 'utf8');
  const used = [...scrape].filter(([name]) => rules.includes(name.slice(0, name.indexOf('{'))));
  const series = used.map(([name, value]) => {
    const gain = growing.test(name) ? Math.max(0, value - (since.get(name) ?? 0)) : 0;
    return { series: name, values: `${value}+${gain}x${minutes}` };
  });
  // The machine that runs the tests may itself be short of disk space.
  const filter = expected.some(({ labels }) => labels.includes('DiskFilling'))
    ? ''
    : ',alertname!="TalusDiskFilling"';
  const expr = `group by (alertname, severity) (ALERTS{alertstate="firing"${filter}})`;
  const tests = [
    {
      interval: '1m',
      input_series: series,
      promql_expr_test: [{ expr, eval_time: `${minutes}m`, exp_samples: expected }],
    },
  ];
  const directory = temporaryDirectory();
  try {
    const file = join(directory, 'test.json');
    writeFileSync(
      file,
      JSON.stringify({ rule_files: [RULES_FILE], evaluation_interval: minutes > 60 ? '10m' : '1m', tests }),
    );
    const { code, stdout, stderr } = await run(requireDebian('prometheus'), ['test', 'rules', file]);
    assert.equal(code, 0, `${state}: ${stdout}${stderr}`);
  } finally {
    removeDirectory(directory);
  }
}
