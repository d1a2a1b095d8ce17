/**
 * Generates the list of commands in docs/reference/commands.md from the command table. Run with `--write` to bring
 * the page up to date; a test compares the two.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { CommandSpec } from '../../src/commands/core/command-spec.js';
import { commandTable } from '../../src/commands/core/command-table.js';
import { packageRoot } from '../../src/rpc/grpc/package-root.js';

const GROUPS: readonly (readonly [CommandSpec['group'], string])[] = [
  ['string', 'Strings'],
  ['bitmap', 'Bitmaps'],
  ['hash', 'Hashes'],
  ['set', 'Sets'],
  ['sorted-set', 'Sorted sets'],
  ['geo', 'Geospatial indexes'],
  ['list', 'Lists'],
  ['stream', 'Streams'],
  ['json', 'JSON documents'],
  ['search', 'Search'],
  ['suggestion', 'Autocomplete'],
  ['hyperloglog', 'HyperLogLogs'],
  ['bloom', 'Bloom filters'],
  ['cuckoo', 'Cuckoo filters'],
  ['cms', 'Count-min sketches'],
  ['topk', 'Top-k lists'],
  ['tdigest', 't-digests'],
  ['generic', 'Keys'],
  ['transactions', 'Transactions'],
  ['scripting', 'Scripts and functions'],
  ['pubsub', 'Pub/Sub'],
  ['server', 'Server'],
  ['connection', 'Connection'],
  ['cluster', 'Cluster'],
  ['sentinel', 'Sentinel'],
];

const GENERATED = /(?<=<!-- commands -->\n).*(?=<!-- \/commands -->)/s;

export function renderPage(): string {
  const groups = GROUPS.map(([group, title]) => groupLine(group, title)).filter((text) => text !== '');
  const page = readFileSync(pagePath(), 'utf8');
  if (!GENERATED.test(page)) throw new Error('the page lacks the markers around its list of commands');
  return page.replace(GENERATED, () => groups.join('\n'));
}

function groupLine(group: CommandSpec['group'], title: string): string {
  const specs = commandTable.filter((spec) => spec.group === group);
  return specs.length === 0 ? '' : `**${title}**: ${specs.map(entryOf).join(', ')}\n`;
}

function entryOf(spec: CommandSpec): string {
  const name = `\`${spec.name.split('|').at(-1)!.toUpperCase()}\``;
  if (spec.subcommands !== undefined) return `${name} [${spec.subcommands.map(entryOf).sort().join(', ')}]`;
  const routing = routingOf(spec);
  return routing === undefined ? name : `${name} (${routing})`;
}

function routingOf({ policy, group, routing }: CommandSpec): string | undefined {
  switch (policy?.request) {
    case 'multi_shard':
      return undefined;
    case 'all_shards':
      return group === 'scripting' || routing === 'randomKey' ? 'all slots' : undefined;
    case 'special':
      return group === 'transactions' || group === 'scripting' ? undefined : 'cursor';
    case undefined:
      return undefined;
  }
}

export function pagePath(): string {
  return join(packageRoot(), 'docs/reference/commands.md');
}

if (process.argv[1] === fileURLToPath(import.meta.url) && process.argv.includes('--write')) {
  writeFileSync(pagePath(), renderPage());
}
