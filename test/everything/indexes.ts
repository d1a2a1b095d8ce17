/**
 * The search commands of the workload, and their model, which answers queries by reading every key.
 *
 * An index is named after the prefix of its keys. `h:` covers the hashes that all other commands work on. The keys
 * of `doc:` (hashes) and `json:` are only ever replaced or removed.
 */
import type { Reply } from '../../src/resp/reply.js';
import type { Random } from '../../src/runtime/random.js';
import { pick } from '../sim/scenario.js';
import type { Keyspace } from './keyspace.js';
import type { Line } from './operations.js';
import { oneIn } from './plan.js';
import { itemsOf, textOf } from './replies.js';

/** For each index, the keys that SKIPINITIALSCAN has left out, and that have not been written since. */
export type Indexes = ReadonlyMap<string, readonly string[]>;

export const INDEX_NAMES = ['h:', 'doc:', 'json:'];
export const COLORS = ['red', 'green', 'blue'];

export function createIndex(random: Random, index: string): Line {
  const isJson = index === 'json:';
  return [
    ...['ft.create', index, 'on', isJson ? 'json' : 'hash', 'prefix', '1', index],
    ...(index !== 'h:' && oneIn(random, 3) ? ['skipinitialscan'] : []),
    ...['schema', isJson ? '$.color' : 'color', 'as', 'color', 'tag'],
  ];
}

export function dropIndex(random: Random, index: string): Line {
  return pick(random, [
    ['ft.dropindex', index],
    ['ft.dropindex', index, 'dd'],
    ['ft.drop', index],
  ]);
}

export function writeDocument(random: Random, index: string): Line {
  const key = index + random.below(index === 'h:' ? 3 : 5);
  if (oneIn(random, 6)) return ['unlink', key];
  const [color, revision] = [pick(random, COLORS), `${random.u32()}`];
  return index === 'json:'
    ? ['json.set', key, '$', JSON.stringify({ color, revision })]
    : ['hset', key, 'color', color, 'revision', revision];
}

export function queriesOf(index: string, color: string): Line[] {
  return [
    ['ft.search', index, `@color:{${color}}`, 'nocontent', 'limit', '0', '100'],
    ['ft.search', index, '*', 'nocontent', 'limit', '0', '100'],
    ['ft.aggregate', index, `@color:{${color}}`, 'load', '1', '@__key'],
    ['ft.tagvals', index, 'color'],
    ['ft._list'],
  ];
}

export function documentsOf(keyspace: Keyspace, indexes: Indexes, index: string): string[] {
  const isOfType = (key: string): boolean => index === 'json:' || keyspace.records.get(key)!.kind === 'hash';
  return [...keyspace.records.keys()].filter(
    (key) => key.startsWith(index) && isOfType(key) && !indexes.get(index)?.includes(key),
  );
}

interface SearchEffect {
  /** The reply in the form of `summarizeSearchReply`. */
  readonly summary: string;
  readonly indexes?: Indexes;
  readonly deleted?: readonly string[];
}

export function runSearchCommand(keyspace: Keyspace, indexes: Indexes, line: Line): SearchEffect {
  const [name, index = '', argument = ''] = line;
  if (name === 'ft._list') return { summary: sorted(indexes.keys()) };
  if (indexes.has(index) === (name === 'ft.create')) return { summary: 'error' };
  const documents = documentsOf(keyspace, indexes, index);
  const colorOf = (key: string): string | undefined => {
    const { reply } = keyspace.run([index === 'json:' ? 'json.get' : 'hget', key, 'color']);
    return COLORS.find((color) => textOf(reply).includes(color));
  };
  const matches = (): string[] =>
    documents.filter((key) => argument === '*' || argument === `@color:{${colorOf(key)}}`);
  switch (name) {
    case 'ft.create': {
      const skipped = line.includes('skipinitialscan') ? documents : [];
      return { summary: 'OK', indexes: new Map(indexes).set(index, skipped) };
    }
    case 'ft.search':
      return { summary: sorted([`${matches().length}`, ...matches()]) };
    case 'ft.aggregate':
      return { summary: sorted(matches()) };
    case 'ft.tagvals':
      return { summary: sorted(new Set(documents.flatMap((key) => colorOf(key) ?? []))) };
    default:
      return {
        summary: 'OK',
        indexes: new Map([...indexes].filter(([other]) => other !== index)),
        deleted: name === 'ft.drop' || argument === 'dd' ? documents : [],
      };
  }
}

export function summarizeSearchReply([name]: Line, reply: Reply): string {
  if (reply.kind !== 'array') return reply.kind === 'error' ? 'error' : textOf(reply);
  const values = name === 'ft.aggregate' ? reply.items.slice(1).map((row) => itemsOf(row)[1]!) : reply.items;
  return sorted(values.map(textOf));
}

function sorted(values: Iterable<string>): string {
  return [...values].sort().join(' ');
}
