/** Finds the terms that match a pattern, by reading only the dictionaries. */

import { AFTER_ALL, STEM_MARK, truncateTerm } from '../index/field-values.js';
import { isCharacterOrBigram } from '../index/tokenizer.js';
import { canMatch, literalPrefixOf, TermMatcher } from '../query/patterns.js';
import type { Pattern } from '../query/syntax.js';
import type { DocSet } from '../storage/doc-set.js';
import { Dictionary, END, type ListReader } from '../storage/list-reader.js';
import type { Unit } from '../storage/run.js';
import type { Segment } from '../storage/segment.js';
import type { Snapshot } from './snapshot.js';

const TERM_BYTES = 400;
const TERM_WORK = 24;

export interface FoundTerm {
  readonly term: string;
  readonly list: ListReader;
  readonly hidden: DocSet | undefined;
}

/** Visits each matching term once for each run that has it. Each visit is a step, and gets a new reader. */
export async function forEachTerm(
  { task }: Snapshot,
  segment: Segment,
  unit: Unit,
  original: Pattern,
  visit: (found: FoundTerm) => void,
): Promise<void> {
  if (!canMatch(original)) return;
  const mark =
    unit === 'text' && original.kind === 'exact' && isCharacterOrBigram(original.text) ? STEM_MARK : '';
  const pattern = { ...original, text: mark + truncateTerm(original.text) };
  const prefix = pattern.kind === 'exact' ? pattern.text : literalPrefixOf(pattern);
  const skipsStems = unit === 'text' && pattern.kind !== 'exact';
  const matcher = new TermMatcher(pattern);
  for (const { run, hidden } of await segment.layers(task, unit)) {
    const dictionary = new Dictionary(task, run, `${unit}/terms`);
    let next: string | number = prefix;
    await task.repeat(() => {
      if (typeof next === 'string') dictionary.advanceToName(next);
      else dictionary.seek(next);
      if (dictionary.number === END) return false;
      const term = dictionary.name();
      if (!term.startsWith(prefix)) return false;
      const verdict = skipsStems && term.startsWith(STEM_MARK) ? STEM_MARK : matcher.test(term);
      if (verdict === true) visit({ term, list: dictionary.list(), hidden });
      task.spend(TERM_WORK + term.length);
      next = typeof verdict === 'string' ? verdict + AFTER_ALL : dictionary.number + 1;
      return pattern.kind !== 'exact';
    });
  }
}

export async function findTerms(
  snapshot: Snapshot,
  segment: Segment,
  unit: Unit,
  pattern: Pattern,
): Promise<readonly FoundTerm[]> {
  const found: FoundTerm[] = [];
  await forEachTerm(snapshot, segment, unit, pattern, (term) => {
    snapshot.memory.grow(TERM_BYTES + term.term.length);
    found.push(term);
  });
  return found;
}

/** Returns the matching terms that some document still has. With `isCounted`, each has its number of documents. */
export async function listTerms(
  snapshot: Snapshot,
  unit: Unit,
  patterns: readonly Pattern[],
  isCounted: boolean,
): Promise<ReadonlyMap<string, number>> {
  const terms = new Map<string, number>();
  // A term that matches several patterns is counted for the first of them.
  const firstPatterns = new Map<string, number>();
  for (const [at, pattern] of patterns.entries())
    for (const segment of snapshot.segments)
      await forEachTerm(snapshot, segment, unit, pattern, (found) => {
        if ((firstPatterns.get(found.term) ?? at) !== at) return;
        const count = isCounted
          ? countDocuments(found)
          : Number(terms.has(found.term) || hasDocuments(found));
        if (count === 0) return;
        if (!terms.has(found.term)) snapshot.memory.grow(TERM_BYTES / 4 + found.term.length);
        terms.set(found.term, (terms.get(found.term) ?? 0) + count);
        if (at < patterns.length - 1) firstPatterns.set(found.term, at);
      });
  return terms;
}

function hasDocuments({ list, hidden }: FoundTerm): boolean {
  if (hidden === undefined || list.count > hidden.size) return true;
  while (list.seek(list.number + 1) !== END) if (!hidden.has(list.number)) return true;
  return false;
}

/** Hidden entries are subtracted, so that a score does not depend on the progress of merges. */
export function countDocuments({ list, hidden }: FoundTerm): number {
  let { count } = list;
  if (hidden === undefined) return count;
  for (let doc = list.jump(hidden.next(0)); doc !== END; doc = list.seek(hidden.next(doc + 1)))
    if (hidden.has(doc)) count--;
  list.jump(-1);
  return count;
}
