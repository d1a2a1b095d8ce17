/**
 * Generates the list of commands in docs/reference/commands.md from the command table. Run with `--write` to bring
 * the page up to date; a test compares the two.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { CommandSpec } from '../../src/commands/core/command-spec.js';
import { commandTable } from '../../src/commands/core/command-table.js';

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
  const rows = commandTable
    .filter((row) => row.group === group)
    .flatMap((row) =>
      row.subcommands === undefined || row.arity === -1 ? [row, ...(row.subcommands ?? [])] : row.subcommands,
    );
  return rows.length === 0 ? '' : `**${title}**: ${rows.map(nameOf).join(', ')}\n`;
}

function nameOf(row: CommandSpec): string {
  const name = `\`${row.name.replace('|', ' ').toUpperCase()}\``;
  const way = wayOver(row);
  return way === undefined ? name : `${name} (${way})`;
}

function wayOver({ policy, group }: CommandSpec): string | undefined {
  switch (policy?.request) {
    case 'multi_shard':
      return 'per slot';
    case 'all_shards':
      return 'all slots';
    case 'special':
      return group === 'scripting' ? 'all slots' : 'cursor';
    case undefined:
      return undefined;
  }
}

/**
 * Finds the package root, which is the nearest parent directory with this package's package.json.
 */
export function pagePath(): string {
  let directory = dirname(fileURLToPath(import.meta.url));
  while (!isRoot(directory)) directory = dirname(directory);
  return join(directory, 'docs/reference/commands.md');
}

function isRoot(directory: string): boolean {
  try {
    return JSON.parse(readFileSync(join(directory, 'package.json'), 'utf8')).name === 'talus';
  } catch {
    if (dirname(directory) === directory) throw new Error('no package root above this file');
    return false;
  }
}

if (process.argv[1] === fileURLToPath(import.meta.url) && process.argv.includes('--write')) {
  writeFileSync(pagePath(), renderPage());
}
