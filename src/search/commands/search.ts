/** FT.SEARCH. */

import { CommandError } from '../../commands/core/command-spec.js';
import { array, double, EMPTY_ARRAY, either, integer, latin1, NULL, type Reply } from '../../resp/reply.js';
import { pushAll } from '../../util/lists.js';
import { Budget } from '../aggregate/budget.js';
import type { ArgumentReader } from '../arguments.js';
import type { Coordinator, MergedResult } from '../coordinator.js';
import { Highlighter } from '../highlight/highlighter.js';
import { acceptMarkup, checkMarkup, hasMarkup, type Markup } from '../highlight/options.js';
import { findField, type IndexDefinition } from '../index/definition.js';
import type { Hit, SlotQuery, SortOrder } from '../messages.js';
import { namedMap } from './info.js';
import {
  acceptQueryOption,
  defaultQueryOptions,
  formatNumber,
  parseAliasedNames,
  type QueryOptions,
  type QuerySettings,
  RESULTS_MAX,
} from './query-options.js';
import { unsupported } from './schema.js';

const FLAGS = [
  'NOCONTENT',
  'WITHSCORES',
  'WITHPAYLOADS',
  'WITHSORTKEYS',
  'WITHCOUNT',
  'WITHOUTCOUNT',
] as const;
const FILTERS_MAX = 100;
const IN_FIELDS_MAX = 1024;
const UNSUPPORTED_OPTIONS = ['EXPANDER', 'EXPLAINSCORE', 'PAYLOAD'];

interface SearchRequest extends Markup {
  readonly query: QueryOptions;
  readonly flags: Set<(typeof FLAGS)[number]>;
  /** Undefined if the entire document is returned. */
  returned?: ReturnType<typeof parseAliasedNames>;
  sortBy?: SortOrder;
  offset: number;
  count: number;
}

export async function search(coordinator: Coordinator, input: ArgumentReader): Promise<Reply> {
  const name = input.text('index');
  const request = parseSearch(input, coordinator.settings);
  return coordinator.inTurn(request.query, async () => {
    const result = await coordinator.query(name, (index) => {
      if (hasMarkup(request))
        checkMarkup(request, index, request.returned !== undefined && request.query.dialect < 3);
      return planQuery(request, index);
    });
    const budget = new Budget(coordinator.table.env, coordinator.remainingMs, coordinator.memory);
    return searchReply(
      request,
      hasMarkup(request) ? await withMarkup(request, result, budget) : result,
      budget,
    );
  });
}

async function withMarkup(
  request: SearchRequest,
  result: MergedResult,
  budget: Budget,
): Promise<MergedResult> {
  const { index, query } = result;
  // With LANGUAGE_FIELD, the documents whose stems match are in the language of the query.
  const language = (index.rules?.languageField && request.query.language) || index.language;
  const highlighter = new Highlighter({ ...index, language }, query.root, request, budget);
  const load = planQuery(request, index).load.slice(0, request.returned?.length ?? 0);
  const hits: Hit[] = [];
  for (const hit of result.hits) hits.push(await highlighter.apply(hit, load));
  return { ...result, hits };
}

export function parseSearch(input: ArgumentReader, settings: QuerySettings): SearchRequest {
  const request: SearchRequest = {
    query: defaultQueryOptions(input.text('query'), settings),
    flags: new Set(),
    offset: 0,
    count: 10,
  };
  while (input.hasMore) {
    if (!acceptQueryOption(input, request.query) && !acceptMarkup(input, request))
      parseOption(input, request);
    checkLimits(request.query);
  }
  if (request.returned?.length === 0) request.flags.add('NOCONTENT');
  return request;
}

/** Parsing does not yield, and its time grows with the product of these counts and the size of the command. */
function checkLimits({ filters, inFields = [] }: QueryOptions): void {
  if (filters.length > FILTERS_MAX) throw new CommandError(`The query has more than ${FILTERS_MAX} filters`);
  if (inFields.length > IN_FIELDS_MAX)
    throw new CommandError(`INFIELDS has more than ${IN_FIELDS_MAX} fields`);
}

function parseOption(input: ArgumentReader, request: SearchRequest): void {
  const { query } = request;
  const flag = FLAGS.find((candidate) => input.accept(candidate));
  if (flag !== undefined) request.flags.add(flag);
  else if (input.accept('RETURN')) request.returned = parseAliasedNames(input.list('RETURN'));
  else if (input.accept('INKEYS')) query.inKeys = input.list('INKEYS');
  else if (input.accept('INFIELDS')) query.inFields = input.list('INFIELDS');
  else if (input.accept('FILTER')) query.filters = [...query.filters, parseFilter(input, 'FILTER', 2)];
  else if (input.accept('GEOFILTER')) query.filters = [...query.filters, parseFilter(input, 'GEOFILTER', 4)];
  else if (input.accept('SORTBY')) {
    const name = input.text('SORTBY').replace(/^@/, '');
    request.sortBy = { name, isDescending: !input.accept('ASC') && input.accept('DESC') };
  } else if (input.accept('LIMIT')) {
    [request.offset, request.count] = [input.integer('LIMIT'), input.integer('LIMIT')];
    if (request.offset + request.count > RESULTS_MAX)
      throw new CommandError(`LIMIT exceeds maximum of ${RESULTS_MAX}`);
  } else if (UNSUPPORTED_OPTIONS.includes(input.peek()!))
    throw unsupported(`the ${input.peek()} option of FT.SEARCH`);
  else throw input.unknownArgument();
}

/** Converts FILTER or GEOFILTER to the query language. */
function parseFilter(input: ArgumentReader, option: string, operandCount: number): string {
  const field = input.text(option).replace(/\W/g, '\\$&');
  const operands = Array.from({ length: operandCount }, () => input.text(option));
  if (operands.some((operand) => !/^\(?[-+.\w]+$/.test(operand)))
    throw new CommandError(`Bad arguments for ${option}`);
  return `@${field}:[${operands.join(' ')}]`;
}

export function planQuery(
  { query, flags, returned, sortBy, offset, count }: SearchRequest,
  index: IndexDefinition,
): SlotQuery {
  const isScored = count > 0 && (sortBy === undefined || flags.has('WITHSCORES'));

  const hasContent = !flags.has('NOCONTENT');
  const load = hasContent ? (returned ?? []).map(([name]) => findField(index, name)?.identifier ?? name) : [];
  return {
    ...query,
    sortBy,
    offset: count === 0 ? 0 : offset,
    limit: count === 0 ? 0 : offset + count,
    isScored,
    showsScores: flags.has('WITHSCORES'),
    loadsAll: hasContent && returned === undefined,
    load: flags.has('WITHPAYLOADS') ? load.concat(index.rules?.payloadField ?? []) : load,
  };
}

/** Returns the pairs of name and value that the reply shows for a hit. Redis lists computed values first. */
function contentOf(
  { returned, sortBy }: SearchRequest,
  { rules }: IndexDefinition,
  hit: Hit,
): readonly (readonly [string, Reply])[] {
  const distances = new Map(hit.distances?.map(([name, distance]) => [name, formatNumber(distance)]));
  const values = new Map<string, string>();
  if (returned === undefined) {
    for (const [name, text] of distances) values.set(name, text);
    if (hit.sortValue !== undefined) values.set(sortBy!.name, hit.sortValue);
    for (const [name, text] of hit.content ?? []) if (name !== rules?.payloadField) values.set(name, text);
  }
  for (const [name, alias = name] of returned ?? [])
    if (distances.has(name)) values.set(alias, distances.get(name)!);
  returned?.forEach(([name, alias = name], at) => {
    const text = hit.loaded![at];
    if (typeof text === 'string' && !distances.has(name)) values.set(alias, text);
  });
  return Array.from(values, ([name, text]) => [name, latin1(text)]);
}

function payloadOf({ rules }: IndexDefinition, { loaded }: Hit): Reply {
  const payload = rules?.payloadField === undefined ? null : loaded!.at(-1)!;
  return payload === null ? NULL : latin1(payload);
}

function sortKeyOf({ sortBy }: SearchRequest, index: IndexDefinition, { sortValue, distances }: Hit): Reply {
  const distance = distances?.find(([name]) => name === sortBy?.name)?.[1];
  if (distance !== undefined) return latin1(`#${distance}`);
  if (sortValue === undefined) return NULL;
  return latin1((findField(index, sortBy!.name)?.type === 'NUMERIC' ? '#' : '$') + sortValue);
}

async function searchReply(
  request: SearchRequest,
  { index, total, hits }: MergedResult,
  budget: Budget,
): Promise<Reply> {
  const { flags } = request;
  const flat: Reply[] = [integer(total)];
  const results: Reply[] = [];
  await budget.forEach(hits, (hit) => {
    const entries: [string, Reply][] = [['id', latin1(hit.key)]];
    if (flags.has('WITHSCORES')) entries.push(['score', double(hit.score)]);
    if (flags.has('WITHPAYLOADS')) entries.push(['payload', payloadOf(index, hit)]);
    if (flags.has('WITHSORTKEYS')) entries.push(['sortkey', sortKeyOf(request, index, hit)]);
    if (!flags.has('NOCONTENT')) entries.push(['extra_attributes', namedMap(contentOf(request, index, hit))]);
    pushAll(
      flat,
      entries.map(([, value]) => value),
    );
    results.push(namedMap([...entries, ['values', EMPTY_ARRAY]]));
  });
  return either(array(flat), resultsMap(total, results));
}

/** The RESP3 form of the reply of FT.SEARCH and FT.AGGREGATE. */
export function resultsMap(total: number, results: readonly Reply[]): Reply {
  return namedMap([
    ['attributes', EMPTY_ARRAY],
    ['format', { kind: 'simple', text: 'STRING' }],
    ['results', array(results)],
    ['total_results', integer(total)],
    ['warning', EMPTY_ARRAY],
  ]);
}
