/** FT.SPELLCHECK, which suggests similar terms for the words of a query that no document has. */

import { CommandError } from '../../commands/core/command-spec.js';
import { array, double, either, latin1, type Reply } from '../../resp/reply.js';
import { sumOf } from '../../util/lists.js';
import { Budget } from '../aggregate/budget.js';
import { type ArgumentReader, quote } from '../arguments.js';
import type { Coordinator } from '../coordinator.js';
import type { Catalog } from '../index/catalog.js';
import { foldCase, isCharacterOrBigram } from '../index/tokenizer.js';
import type { TermCount } from '../messages.js';
import { parseQuery } from '../query/parser.js';
import { TermMatcher } from '../query/patterns.js';
import { childrenOf, type Pattern, type QueryNode } from '../query/syntax.js';
import { sumTermCounts } from '../statistics.js';
import { compareNaturally } from '../storage/sorting.js';
import { namedMap } from './info.js';
import { DIALECT_MAX, defaultQueryOptions, type QueryOptions } from './query-options.js';
import { wordsOf } from './word-lists.js';

const DISTANCE_MAX = 4;

interface SpellingRequest {
  readonly name: string;
  readonly query: QueryOptions;
  readonly distance: number;
  readonly included: readonly string[];
  readonly excluded: ReadonlySet<string>;
}

/** The score is the share of the documents that have the term. */
type Suggestion = readonly [term: string, score: number];

export async function spellCheck(coordinator: Coordinator, input: ArgumentReader): Promise<Reply> {
  const catalog = await coordinator.readCatalog();
  const request = parseRequest(coordinator, input, catalog);
  const index = coordinator.requireIndex(catalog, request.name);
  const words = new Set(plainWords(parseQuery(index, { ...request.query, isVerbatim: true }).root));
  return coordinator.inTurn(request.query, async () => {
    const budget = new Budget(coordinator.table.env, coordinator.remainingMs, coordinator.memory);
    const flat: Reply[] = [];
    const named: [string, Reply][] = [];
    for (const word of words) {
      const suggestions = await suggest(coordinator, request, word, budget);
      if (suggestions === undefined) continue;
      const replies: Reply[] = [];
      await budget.forEach(suggestions, ([term, score]) =>
        replies.push(either(array([double(score), latin1(term)]), namedMap([[term, double(score)]]))),
      );
      flat.push(array([latin1('TERM'), latin1(word), array(replies)]));
      named.push([word, array(replies)]);
    }
    return either(array(flat), namedMap([['results', namedMap(named)]]));
  });
}

function parseRequest({ settings }: Coordinator, input: ArgumentReader, catalog: Catalog): SpellingRequest {
  const [name, query] = [input.text('index'), defaultQueryOptions(input.text('query'), settings)];
  const [included, excluded] = [new Set<string>(), new Set<string>()];
  let distance = 1;
  while (input.hasMore) {
    if (input.accept('DISTANCE')) distance = input.integer('DISTANCE', 1, DISTANCE_MAX);
    else if (input.accept('DIALECT')) query.dialect = input.integer('DIALECT', 1, DIALECT_MAX);
    else if (!input.accept('TERMS')) throw input.unknownArgument();
    else if (input.accept('INCLUDE')) included.add(input.text('INCLUDE'));
    else if (input.accept('EXCLUDE')) excluded.add(input.text('EXCLUDE'));
    else throw new CommandError('TERMS must be followed by INCLUDE or EXCLUDE');
  }
  const read = (names: ReadonlySet<string>): readonly string[] =>
    [...names].flatMap((dictionary) => {
      const words = wordsOf(catalog.dictionaries, dictionary);
      if (words.length === 0) throw new CommandError(`Dict does not exist: ${quote(dictionary)}`);
      return words;
    });
  return { name, query, distance, included: read(included), excluded: new Set(read(excluded).map(foldCase)) };
}

function plainWords(node: QueryNode): readonly string[] {
  if (node.kind !== 'word') return childrenOf(node).flatMap(plainWords);
  return node.pattern.kind === 'exact' && !isCharacterOrBigram(node.pattern.text) ? [node.pattern.text] : [];
}

/** Returns undefined if the word is spelled correctly. */
async function suggest(
  coordinator: Coordinator,
  { name, distance, included, excluded }: SpellingRequest,
  text: string,
  budget: Budget,
): Promise<readonly Suggestion[] | undefined> {
  if (excluded.has(text)) return undefined;
  if ((await countTerms(coordinator, name, { kind: 'exact', text }, budget)).counts.size > 0)
    return undefined;
  const pattern: Pattern = { kind: 'fuzzy', text, distance };
  const { counts, documents } = await countTerms(coordinator, name, pattern, budget);
  const matcher = new TermMatcher(pattern);
  await budget.forEach(included, (term) => {
    budget.work(term.length * text.length);
    if (!counts.has(term) && matcher.test(foldCase(term)) === true) counts.set(budget.keep(term), 0);
  });
  counts.delete('');
  const suggestions = Array.from(counts, ([term, count]): Suggestion => [term, count && count / documents]);
  return budget.sort(suggestions, (a, b) => b[1] - a[1] || compareNaturally(a[0], b[0]));
}

/** Returns the number of documents for each matching term of the TEXT fields, and that of the entire index. */
export async function countTerms(
  coordinator: Coordinator,
  name: string,
  pattern: Pattern,
  budget: Budget,
): Promise<{ readonly counts: Map<string, number>; readonly documents: number }> {
  const results = await coordinator.list<TermCount>(name, () => ({
    kind: 'terms',
    field: 'text',
    pattern,
    isCounted: true,
  }));
  if (results === undefined)
    throw new CommandError('ERR the command is not available until the index is rebuilt');
  return { counts: await sumTermCounts(results, budget), documents: sumOf(results, ({ total }) => total) };
}
