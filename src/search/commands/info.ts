/** FT.INFO. Some clients read the reply by position, so its fields are in the order that Redis uses. */

import { array, either, integer, latin1, map, type Reply } from '../../resp/reply.js';
import type { ArgumentReader } from '../arguments.js';
import type { Coordinator } from '../coordinator.js';
import { FIELD_FLAGS, type Field, type IndexDefinition } from '../index/definition.js';
import type { SlotInfo } from '../messages.js';
import { RULE_OPTIONS } from './schema.js';

type Entries = readonly (readonly [name: string, value: Reply])[];

/** They describe RediSearch's memory layout and are always zero. node-redis 4 fails if their positions are missing. */
const UNUSED_STATISTICS = [
  'vector_index_sz_mb',
  'total_inverted_index_blocks',
  'offset_vectors_sz_mb',
  'doc_table_size_mb',
  'sortable_values_size_mb',
  'key_table_size_mb',
  'records_per_doc_avg',
  'bytes_per_record_avg',
  'offsets_per_term_avg',
  'offset_bits_per_record_avg',
];

export function namedMap(entries: Entries): Reply {
  return map(entries.map(([name, value]) => [latin1(name), value]));
}

const texts = (items: readonly string[]): Reply => array(items.map(latin1));
const decimal = (value: number): Reply => either(latin1(String(value)), { kind: 'double', value });

export async function info(coordinator: Coordinator, input: ArgumentReader): Promise<Reply> {
  const { index, slots } = await coordinator.info(input.text('index'));
  const sum = (count: (slot: SlotInfo) => number): number =>
    slots.reduce((total, slot) => total + count(slot), 0);
  const isIndexing = slots.some(({ backfilledKeys }) => backfilledKeys !== undefined);
  const progress =
    sum(({ keys, backfilledKeys = keys }) => Math.min(keys, backfilledKeys)) /
    Math.max(
      1,
      sum(({ keys }) => keys),
    );
  const failures = integer(sum((slot) => slot.failures));
  return namedMap([
    ['index_name', latin1(index.name)],
    ['index_options', texts(index.options)],
    ['index_definition', definitionReply(index)],
    ['attributes', array(index.fields.map(fieldReply))],
    ['num_docs', integer(sum((slot) => slot.documents))],
    ['max_doc_id', integer(sum((slot) => slot.documents))],
    ['num_terms', integer(0)],
    ['num_records', integer(sum((slot) => slot.words))],
    ['inverted_sz_mb', decimal(sum(({ bytes = 0 }) => bytes) / 2 ** 20)],
    ...UNUSED_STATISTICS.map((name) => [name, decimal(0)] as const),
    ['hash_indexing_failures', failures],
    ['indexing', integer(isIndexing ? 1 : 0)],
    ['percent_indexed', decimal(isIndexing ? Math.min(progress, 0.99) : 1)],
    ['gc_stats', namedMap([])],
    ['cursor_stats', namedMap([])],
    ...(index.stopWords === undefined ? [] : [['stopwords_list', texts(index.stopWords)] as const]),
    ['Index Errors', namedMap([['indexing failures', failures]])],
    ['legacy_slots', integer(slots.filter(({ isLegacy }) => isLegacy).length)],
  ]);
}

function definitionReply({ keyType, prefixes, language, score, rules = {} }: IndexDefinition): Reply {
  return namedMap([
    ['key_type', latin1(keyType)],
    ['prefixes', texts(prefixes)],
    ...(language === 'english' ? [] : [['default_language', latin1(language)] as const]),
    ['default_score', decimal(score)],
    ...RULE_OPTIONS.flatMap(
      ([keyword, rule]): Entries =>
        rules[rule] === undefined ? [] : [[keyword.toLowerCase(), latin1(rules[rule])]],
    ),
  ]);
}

function fieldReply(field: Field): Reply {
  const entries: Entries = [
    ['identifier', latin1(field.identifier)],
    ['attribute', latin1(field.name)],
    ['type', latin1(field.type)],
    ...parametersOf(field),
  ];
  const flags = FIELD_FLAGS.filter((flag) => field.flags.includes(flag));
  const flat = entries.flatMap(([name, value]) => [latin1(name), value]);
  return either(array(flat.concat(flags.map(latin1))), namedMap([...entries, ['flags', texts(flags)]]));
}

function parametersOf(field: Field): Entries {
  if (field.type === 'TAG') return [['SEPARATOR', latin1(field.separator)]];
  if (field.type === 'TEXT') return [['WEIGHT', decimal(field.weight)]];
  if (field.type === 'GEOSHAPE') return [['coord_system', latin1('FLAT')]];
  if (field.type !== 'VECTOR') return [];
  const graph: Entries = [
    ['M', integer(Math.floor(field.tuning.M ?? 16))],
    ['ef_construction', integer(Math.floor(field.tuning.EF_CONSTRUCTION ?? 200))],
  ];
  return [
    ['algorithm', latin1(field.algorithm)],
    ['data_type', latin1(field.elementType)],
    ['dim', integer(field.dimensions)],
    ['distance_metric', latin1(field.metric)],
    ...(field.algorithm === 'HNSW' ? graph : []),
  ];
}
