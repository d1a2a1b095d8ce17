/**
 * The search commands of the workload, and their model, which answers queries by reading every key.
 *
 * An index is named after the prefix of its keys. `h:` covers the hashes that all other commands work on. The keys
 * of `doc:` (hashes) and `json:` are written only by `writeDocument`.
 */
import type { Reply } from '../../src/resp/reply.js';
import type { Random } from '../../src/runtime/random.js';
import { toBlob } from '../search/writes.js';
import { pick } from '../sim/scenario.js';
import type { Keyspace } from './keyspace.js';
import type { Line } from './operations.js';
import { oneIn, times } from './plan.js';
import { COLORS, type Document, evaluateQuery, WORDS } from './queries.js';
import { itemsOf, textOf } from './replies.js';

/** For each index, the keys that SKIPINITIALSCAN has left out, and that have not been written since. */
export type Indexes = ReadonlyMap<string, readonly string[]>;

export const INDEX_NAMES = ['h:', 'doc:', 'json:'];
/** Most writes use the first few keys, so that they conflict. The others give the index enough vectors to cluster. */
export const DOCUMENTS = { hot: 5, all: 30 };

const DIMENSIONS = 3;
const SCHEMA = {
  color: 'tag',
  words: 'text',
  rank: 'numeric',
  vector: `vector hnsw 6 type float32 dim ${DIMENSIONS} distance_metric l2`,
};

export function createIndex(random: Random, index: string): Line {
  const isJson = index === 'json:';
  return [
    ...['ft.create', index, 'on', isJson ? 'json' : 'hash', 'prefix', '1', index],
    ...(index !== 'h:' && oneIn(random, 3) ? ['skipinitialscan'] : []),
    'schema',
    ...Object.entries(SCHEMA).flatMap(([name, type]) => [
      isJson ? `$.${name}` : name,
      'as',
      name,
      ...type.split(' '),
    ]),
  ];
}

export function dropIndex(random: Random, index: string): Line {
  return pick(random, [
    ['ft.dropindex', index],
    ['ft.dropindex', index, 'dd'],
    ['ft.drop', index],
  ]);
}

export function writeDocument(
  random: Random,
  index: string,
  number = random.below(index === 'h:' ? 3 : DOCUMENTS.hot),
): Line {
  const key = index + number;
  if (oneIn(random, 6)) return ['unlink', key];
  const all = Object.entries({
    color: pick(random, COLORS),
    words: times(1 + random.below(4), () => pick(random, WORDS)).join(' '),
    rank: random.below(10),
    vector: times(DIMENSIONS, () => random.below(17) - 8),
  });
  const isPartial = oneIn(random, 4);
  const fields = [...(isPartial ? [pick(random, all)] : all), ['revision', `${random.u32()}`] as const];
  return index === 'json:'
    ? [isPartial ? 'json.merge' : 'json.set', key, '$', JSON.stringify(Object.fromEntries(fields))]
    : ['hset', key, ...fields.flat().map((value) => (Array.isArray(value) ? toBlob(value) : `${value}`))];
}

function readDocument(keyspace: Keyspace, key: string): Document {
  if (key.startsWith('json:')) return { key, ...JSON.parse(textOf(keyspace.run(['json.get', key]).reply)) };
  const [color, words, rank, blob] = itemsOf(keyspace.run(['hmget', key, ...Object.keys(SCHEMA)]).reply).map(
    (value) => (value.kind === 'null' ? undefined : textOf(value)),
  );
  const vector = blob
    ? times(DIMENSIONS, (at) => Buffer.from(blob, 'latin1').readFloatLE(4 * at))
    : undefined;
  return { key, color, words, rank: rank ? Number(rank) : undefined, vector };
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
  if (name === 'ft._list') return { summary: summarize(line, [...indexes.keys()]) };
  if (indexes.has(index) === (name === 'ft.create')) return { summary: 'error' };
  const documents = documentsOf(keyspace, indexes, index);
  switch (name) {
    case 'ft.create': {
      const skipped = line.includes('skipinitialscan') ? documents : [];
      return { summary: 'OK', indexes: new Map(indexes).set(index, skipped) };
    }
    case 'ft.search':
    case 'ft.aggregate':
    case 'ft.tagvals': {
      const contents = documents.sort().map((key) => readDocument(keyspace, key));
      return { summary: summarize(line, evaluateQuery(line, contents)) };
    }
    default:
      return {
        summary: 'OK',
        indexes: new Map([...indexes].filter(([other]) => other !== index)),
        deleted: name === 'ft.drop' || argument === 'dd' ? documents : [],
      };
  }
}

export function summarizeSearchReply(line: Line, reply: Reply): string {
  if (reply.kind !== 'array') return reply.kind === 'error' ? 'error' : textOf(reply);
  const values = line[0] === 'ft.aggregate' ? reply.items.slice(1).flatMap(itemsOf) : reply.items;
  return summarize(line, values.map(textOf));
}

function summarize(line: Line, values: readonly string[]): string {
  return (line.includes('sortby') ? values : values.toSorted()).join(' ');
}
