/**
 * Fills in the tables and lists of docs/reference/settings.md from the settings' schemas and the metrics' help
 * texts. Run with `--write` to bring the page up to date; a test compares the two.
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

/** The page lists the settings whose description has this sentence, instead of repeating it. */
const CHANGEABLE = ' Can be changed with CONFIG SET.';
const PAGE = join(packageRoot(), 'docs/reference/settings.md');

interface SettingFacts {
  readonly description?: string;
  readonly default?: unknown;
  readonly secret?: true;
}

export function readPage(): string {
  return readFileSync(PAGE, 'utf8');
}

/** Replaces the text between each `<!-- name -->` and `<!-- /name -->`. */
export function withReference(page: string): string {
  return Object.entries(generatedBlocks()).reduce((text, [name, block]) => {
    const between = new RegExp(`(?<=<!-- ${name} -->\n).*(?=<!-- /${name} -->)`, 's');
    if (!between.test(text)) throw new Error(`${PAGE} lacks the markers for "${name}"`);
    return text.replace(between, () => block);
  }, page);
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
  readonly isChangeable: boolean;
}

function generatedBlocks(): Record<string, string> {
  // Only names and texts are asked for, so there need not be anything to measure.
  const node = nodeMetrics({ replicas: {} } as never, {} as never);
  const pm = createHealth({} as never, {} as never).metrics;
  const managing = new Set(Object.keys(managerSettings({ replaceAfterSeconds: 0 })).map(toKebabCase));
  const isManaging = ({ name }: Setting): boolean => managing.has(name.replace(/-file$/, ''));
  const ofNode = settingsOf(nodeConfigSchema);
  const ofPm = settingsOf(pmConfigSchema);
  const own = ofNode.filter((one) => !isManaging(one));
  const standalone = ofPm.filter((one) => !isManaging(one));
  const isShared = (one: Setting): boolean => own.some((other) => rowOf(other) === rowOf(one));
  return {
    node: tableOf(own.filter(({ name }) => !TUNED.has(name))),
    changeable: listOf(ofNode.filter(({ isChangeable }) => isChangeable)),
    placement: tableOf(ofPm.filter(isManaging).map((one) => withBothDefaults(one, ofNode))),
    pm: tableOf(standalone.filter((one) => !isShared(one))),
    shared: listOf(standalone.filter(isShared)),
    advanced: tableOf(own.filter(({ name }) => TUNED.has(name))),
    metrics: metrics([node, pm]),
  };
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
    const text = facts.description.replace(CHANGEABLE, '').replace(/[|<]/g, '\\$&');
    const isChangeable = facts.description.includes(CHANGEABLE);
    return [{ name, default: shown(facts.default), text, isChangeable }];
  });
}

function tableOf(settings: readonly Setting[]): string {
  return `| Setting | Default | Description |\n|---|---|---|\n${settings.map(rowOf).join('')}`;
}

function rowOf(setting: Setting): string {
  return `| \`${setting.name}\` | ${setting.default} | ${setting.text} |\n`;
}

function listOf(settings: readonly Setting[]): string {
  return `${settings.map(({ name }) => `\`${name}\``).join(', ')}\n`;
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
