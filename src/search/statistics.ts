/**
 * Makes scores independent of slots, like Elasticsearch's `dfs_query_then_fetch`: the slots first count the documents with
 * each of the query's terms, and then all score with the sums.
 */

import { sumOf } from '../util/lists.js';
import type { Budget } from './aggregate/budget.js';
import { formsOf } from './engine/planner.js';
import { SCORERS, type Scorer, type ScorerName } from './engine/scorers.js';
import type { IndexDefinition } from './index/definition.js';
import type { TableStatistics, TermCount, TermsResult } from './messages.js';
import { childrenOf, type Pattern, type Query, type QueryNode } from './query/syntax.js';

/** Returns the patterns of the terms on whose statistics the query's scores depend. */
export function scoredPatterns(
  index: IndexDefinition,
  { root }: Query,
  scorerName: ScorerName = 'BM25STD',
): readonly Pattern[] {
  const scorer: Scorer = SCORERS[scorerName];
  const patternsOf = (node: QueryNode): readonly Pattern[] => {
    if (node.kind === 'word') return formsOf(index, node).map(({ pattern }) => pattern);
    return node.kind === 'not' ? [] : childrenOf(node).flatMap(patternsOf);
  };
  return scorer.ignoresStatistics ? [] : patternsOf(root);
}

export async function sumTermCounts(
  results: readonly TermsResult[],
  budget: Budget,
): Promise<Map<string, number>> {
  const counts = new Map<string, number>();
  for (const { hits } of results)
    await budget.forEach(hits, ([term, count]) => counts.set(term, count + (counts.get(term) ?? 0)));
  return counts;
}

export async function sumStatistics(
  results: readonly TermsResult[],
  budget: Budget,
): Promise<TableStatistics> {
  const terms: TermCount[] = [];
  await budget.forEach(await sumTermCounts(results, budget), (entry) => entry[1] > 1 && terms.push(entry));
  return {
    documents: sumOf(results, ({ total }) => total),
    words: sumOf(results, ({ words }) => words!),
    terms,
  };
}
