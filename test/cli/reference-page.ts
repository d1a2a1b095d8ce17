/**
 * The tables of docs/reference/settings.md, made from the settings' schemas and the metrics' own texts. Run
 * with `--write` to bring the page up to date; a test compares the two.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { Registry } from 'prom-client';
import { z } from 'zod';
import { managerSettings } from '../../src/cluster/manager-settings.js';
import { nodeMetrics } from '../../src/node/admin/metrics.js';
import { nodeConfigSchema } from '../../src/node/config/config.js';
import { pmConfigSchema } from '../../src/pm/config.js';
import { createHealth } from '../../src/pm/services/health.js';
import { packageRoot } from '../../src/rpc/grpc/package-root.js';
import { toKebabCase } from '../../src/runtime/config.js';

const BEGIN = '<!-- reference: begin -->\n';
const END = '<!-- reference: end -->';
const PAGE = join(packageRoot(), 'docs/reference/settings.md');

interface SettingFacts {
  readonly description?: string;
  readonly default?: unknown;
  readonly secret?: true;
}

export function readPage(): string {
  return readFileSync(PAGE, 'utf8');
}

/** The page with the reference as it should be. */
export function withReference(page: string): string {
  const [before, rest] = page.split(BEGIN);
  const after = rest?.split(END)[1];
  if (before === undefined || after === undefined) throw new Error(`${PAGE} has no place for the tables`);
  return `${before}${BEGIN}${reference()}${END}${after}`;
}

/**
 * Settings that rarely need changing, because their defaults adapt to the machine or follow from others.
 */
const TUNED: ReadonlySet<string> = new Set(
  `
  election-timeout-ms heartbeat-ms lease-ms async-send-ms spare-send-ms quiesce-after-ms peer-silence-ms proposal-bytes-max
  entry-bytes-target uncommitted-bytes-max inflight-bytes-max log-memory-bytes-max log-tail-bytes backup-log-days snapshot-log-bytes-max
  snapshot-transfers-max segment-bytes dirty-bytes-target dirty-bytes-max checkpoint-interval-ms checkpoint-bytes-max
  outstanding-requests-max
`
    .trim()
    .split(/\s+/),
);

interface Setting {
  readonly name: string;
  readonly default: string;
  readonly text: string;
}

function reference(): string {
  // Only names and texts are asked for, so there need not be anything to measure.
  const node = nodeMetrics({ replicas: {} } as never, {} as never);
  const pm = createHealth({} as never, {} as never).metrics;
  const managing = new Set(Object.keys(managerSettings({ replaceAfterSeconds: 0 })).map(toKebabCase));
  const isManaging = ({ name }: Setting): boolean => managing.has(name.replace(/-file$/, ''));
  const ofNode = settingsOf(nodeConfigSchema);
  const ofPm = settingsOf(pmConfigSchema);
  const own = ofNode.filter((one) => !isManaging(one));
  return [
    `## Node settings\n\n${tableOf(own.filter(({ name }) => !TUNED.has(name)))}`,
    '## Placement settings\n\nThese settings apply to a standalone PM and to nodes that run the built-in PM.\n\n' +
      tableOf(ofPm.filter(isManaging).map((one) => withBothDefaults(one, ofNode))),
    `## Standalone PM settings\n\n${tableOf(ofPm.filter((one) => !isManaging(one)))}`,
    '## Advanced node settings\n\nYou rarely need to change these settings. Their defaults suit most machines.\n\n' +
      tableOf(own.filter(({ name }) => TUNED.has(name))),
    `## Metrics\n\n${metrics([node, pm])}`,
  ].join('\n');
}

function withBothDefaults(ofPm: Setting, ofNodes: readonly Setting[]): Setting {
  const inNode = ofNodes.find(({ name }) => name === ofPm.name)!;
  return inNode.default === ofPm.default
    ? ofPm
    : { ...ofPm, default: `${ofPm.default} (built-in PM: ${inNode.default})` };
}

function settingsOf(schema: z.ZodObject): readonly Setting[] {
  const { properties = {} } = z.toJSONSchema(schema, { io: 'input', unrepresentable: 'any' });
  return Object.entries(properties).flatMap(([key, value]) => {
    const facts = value as SettingFacts;
    // A secret is set by its file, which has no text of its own.
    if (facts.description === undefined) return [];
    const name = facts.secret ? `${toKebabCase(key)}-file` : toKebabCase(key);
    return [{ name, default: shown(facts.default), text: facts.description.replace(/[|<]/g, '\\$&') }];
  });
}

function tableOf(settings: readonly Setting[]): string {
  const rows = settings.map((one) => `| \`${one.name}\` | ${one.default} | ${one.text} |\n`);
  return `| Setting | Default | Description |\n|---|---|---|\n${rows.join('')}`;
}

function shown(value: unknown): string {
  if (value === undefined || value === '') return '';
  if (typeof value !== 'number' || value % 1024 !== 0 || value === 0)
    return `\`${[value].flat().join(', ')}\``;
  return value % (1 << 20) === 0 ? `${value / (1 << 20)} MiB` : `${value / 1024} KiB`;
}

function metrics(registries: readonly Registry[]): string {
  const rows = registries
    .flatMap((registry) => registry.getMetricsAsArray() as unknown as { name: string; help: string }[])
    .filter(({ name }) => name.startsWith('talus_'))
    .map(({ name, help }) => `| \`${name}\` | ${help} |\n`);
  return `| Metric | Description |\n|---|---|\n${rows.join('')}`;
}

if (process.argv[1] === fileURLToPath(import.meta.url) && process.argv.includes('--write')) {
  writeFileSync(PAGE, withReference(readPage()));
}
