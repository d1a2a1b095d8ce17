/** Selects the parts of a text that SUMMARIZE returns. */

import type { Budget } from '../aggregate/budget.js';
import type { Summary } from './options.js';
import type { Word } from './word-finder.js';

/** Matches with more words between them belong to different fragments. */
const GAP_WORDS_MAX = 8;
const GROUP_BYTES = 250;

/** A range of bytes, and words in it that include all of its matches. */
export interface Fragment {
  readonly start: number;
  readonly end: number;
  readonly words: readonly Word[];
}

/** Neighboring matches, by their positions among the words. */
interface Group {
  readonly first: number;
  last: number;
  readonly terms: Set<string>;
}

/** Returns the fragments with the most distinct terms, in the order of the text. They do not overlap. */
export async function selectFragments(
  text: string,
  words: readonly Word[],
  summary: Summary,
  budget: Budget,
): Promise<readonly Fragment[]> {
  const all = await groupMatches(words, summary, budget);
  const best = await budget.sort(all, (a, b) => b.terms.size - a.terms.size, summary.fragments);
  const groups = await budget.sort(best, (a, b) => a.first - b.first);
  // As in Redis, context consists of words that a separator follows, and is at least that separator.
  const lastComplete = words.length - (words.at(-1)?.end === text.length ? 2 : 1);
  const fragments: Fragment[] = [];
  let to = -1;
  await budget.forEach(groups.entries(), ([at, { first, last }]) => {
    const context = Math.floor((summary.wordsPerFragment - (last - first + 1)) / 2);
    const from = Math.max(to + 1, first - context);
    to = Math.max(last, Math.min(last + context, lastComplete, (groups[at + 1]?.first ?? words.length) - 1));
    const { end } = words[to]!;
    const keepsSeparator = to === last && context > 0 && /[^\w\x80-\xff]/.test(text.charAt(end));
    fragments.push({
      start: words[from]!.start,
      end: end + Number(keepsSeparator),
      words: words.slice(from, to + 1),
    });
  });
  return fragments;
}

async function groupMatches(
  words: readonly Word[],
  { wordsPerFragment }: Summary,
  budget: Budget,
): Promise<readonly Group[]> {
  const groups: Group[] = [];
  await budget.forEach(words.entries(), ([at, { match }]) => {
    if (match === undefined) return;
    const group = groups.at(-1);
    if (group === undefined || at - group.last - 1 > GAP_WORDS_MAX || at - group.first >= wordsPerFragment) {
      budget.allocate(GROUP_BYTES);
      groups.push({ first: at, last: at, terms: new Set([match]) });
    } else {
      group.last = at;
      group.terms.add(match);
    }
  });
  return groups;
}
