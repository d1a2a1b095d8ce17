/** FT.AGGREGATE, FT.CURSOR and FT.TAGVALS. */

import { CommandError } from '../../commands/core/command-spec.js';
import { array, EMPTY_ARRAY, either, integer, latin1, NULL, OK, type Reply } from '../../resp/reply.js';
import { type ArgumentReader, fromUtf8, quote, toUtf8 } from '../arguments.js';
import { namedMap } from '../commands/info.js';
import { defaultQueryOptions } from '../commands/query-options.js';
import { resultsMap } from '../commands/search.js';
import type { Coordinator } from '../coordinator.js';
import { findField, type IndexDefinition, type TagField } from '../index/definition.js';
import { tagsOf } from '../index/field-values.js';
import { DEFAULT_TIMEOUT_MS, type TermCount } from '../messages.js';
import type { Pattern } from '../query/syntax.js';
import { compareNaturally } from '../storage/sorting.js';
import { Budget } from './budget.js';
import type { CursorPage, Cursors } from './cursors.js';
import { type Aggregation, runPipeline } from './pipeline.js';
import { type AggregateRequest, parseRequest } from './request.js';
import { fetchDocuments, readSource, type Source } from './source.js';
import { isList, sizeOf, textOf, type Value } from './values.js';

const ROW_BYTES = 200;
const ANY_TERM: Pattern = { kind: 'wildcard', text: '*' };

export async function aggregate(
  coordinator: Coordinator,
  input: ArgumentReader,
  cursors: Cursors,
): Promise<Reply> {
  const [name, given] = [input.text('index'), input.rest()];
  const request = parseRequest(input, coordinator.settings);
  // The slots parse the arguments again, without this node's settings.
  const { dialect, scorer } = request.query;
  const args = given.concat('DIALECT', String(dialect), scorer === undefined ? [] : ['SCORER', scorer]);
  return coordinator.inTurn(request.query, async () => {
    const budget = new Budget(coordinator.table.env, coordinator.remainingMs, coordinator.memory);
    return complete(
      coordinator,
      request,
      await readSource(coordinator, name, request, args, budget),
      budget,
      cursors,
    );
  });
}

async function complete(
  coordinator: Coordinator,
  request: AggregateRequest,
  source: Source,
  budget: Budget,
  cursors: Cursors,
): Promise<Reply> {
  const result = await runPipeline(source, budget);
  // The reply repeats the names in every row. Counting them now means that no page of a cursor is lost for lack of memory.
  await budget.forEach(result.rows, (row) => {
    for (const property of row.keys()) budget.allocate(property.length);
  });
  if (request.cursor === undefined) return rowsReply(result, budget);
  let bytes = 0;
  await budget.forEach(result.rows, (row) => {
    bytes += ROW_BYTES;
    for (const [property, value] of row) bytes += property.length + sizeOf(value);
  });
  const content = { ...result, ...request.cursor, indexId: source.index.id, bytes };
  return pageReply(coordinator, cursors.open(coordinator.table, content));
}

export async function cursor(
  coordinator: Coordinator,
  input: ArgumentReader,
  cursors: Cursors,
): Promise<Reply> {
  const action = input.keyword('subcommand');
  if (action !== 'READ' && action !== 'DEL')
    throw new CommandError(`Unknown subcommand \`${quote(action)}\``);
  const [name, id] = [input.text('index'), input.integer('cursor')];
  const count = action === 'READ' && input.accept('COUNT') ? input.integer('COUNT') || undefined : undefined;
  if (input.hasMore) throw input.unknownArgument();
  // The index may have been dropped, or the user's access revoked, since the cursor was created.
  const index = coordinator.requireIndex(await coordinator.readCatalog(), name);
  if (action === 'DEL') {
    if (cursors.delete(coordinator.table, index.id, id)) return OK;
    throw new CommandError('Cursor does not exist');
  }
  const page = cursors.read(coordinator.table, index.id, id, count);
  if (page === undefined) throw new CommandError(`Cursor not found, id: ${id}`);
  return pageReply(coordinator, page);
}

function valueReply(value: Value): Reply {
  if (isList(value)) return array(value.map(valueReply));
  return value === null ? NULL : latin1(textOf(value));
}

async function rowsReply({ rows, total }: Aggregation, budget: Budget): Promise<Reply> {
  const flat = [integer(total)];
  const results: Reply[] = [];
  await budget.forEach(rows, (row) => {
    const properties = namedMap(Array.from(row, ([name, value]) => [name, valueReply(value)]));
    flat.push(properties);
    results.push(
      namedMap([
        ['extra_attributes', properties],
        ['values', EMPTY_ARRAY],
      ]),
    );
  });
  return either(array(flat), resultsMap(total, results));
}

async function pageReply({ table, memory }: Coordinator, page: CursorPage): Promise<Reply> {
  return array([
    await rowsReply(page, new Budget(table.env, DEFAULT_TIMEOUT_MS, memory)),
    integer(page.cursorId),
  ]);
}

export async function tagValues(coordinator: Coordinator, input: ArgumentReader): Promise<Reply> {
  const [name, fieldName] = [input.text('index'), input.text('field')];
  const tagField = (definition: IndexDefinition): TagField => {
    const found = findField(definition, fieldName);
    if (found?.type !== 'TAG')
      throw new CommandError(found === undefined ? 'No such field' : 'Not a tag field');
    return found;
  };
  return coordinator.inTurn(defaultQueryOptions('*', coordinator.settings), async () => {
    const budget = new Budget(coordinator.table.env, coordinator.remainingMs, coordinator.memory);
    const results = await coordinator.list<TermCount>(name, (index) => ({
      kind: 'terms',
      field: index.fields.indexOf(tagField(index)),
      pattern: ANY_TERM,
      isCounted: false,
    }));
    const tags =
      results === undefined ? await tagsOfDocuments(coordinator, name, tagField, budget) : new Set<string>();
    for (const { hits } of results ?? []) await budget.forEach(hits, ([tag]) => tags.add(tag));
    return { kind: 'set', items: (await budget.sort([...tags], compareNaturally)).map(latin1) };
  });
}

/** For an index of feature level 7, which has no dictionary. */
async function tagsOfDocuments(
  coordinator: Coordinator,
  name: string,
  tagField: (index: IndexDefinition) => TagField,
  budget: Budget,
): Promise<Set<string>> {
  const { index, hits } = await fetchDocuments(coordinator, name, (definition) => ({
    ...defaultQueryOptions('*'),
    // Dialect 3 loads all matches of a JSONPath, as a JSON array.
    dialect: 3,
    limit: Number.POSITIVE_INFINITY,
    isScored: false,
    loadsAll: false,
    load: [tagField(definition).identifier],
  }));
  const field = tagField(index);
  const tags = new Set<string>();
  await budget.forEach(hits, ({ loaded }) => {
    const text = loaded?.[0];
    if (typeof text !== 'string') return;
    budget.work(text.length);
    for (const value of index.keyType === 'HASH' ? [text] : jsonStrings(text))
      for (const tag of tagsOf(field, value)) tags.add(tag);
  });
  return tags;
}

function jsonStrings(text: string): readonly string[] {
  const values = (JSON.parse(toUtf8(text)) as unknown[]).flat();
  return values.filter((value) => value !== null).map((value) => fromUtf8(String(value)));
}
