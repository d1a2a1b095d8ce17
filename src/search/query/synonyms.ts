/** Looks up synonyms. They are added to queries instead of documents, so a new group needs no backfill. */

import type { IndexDefinition, WordLists } from '../index/definition.js';

const inverted = new WeakMap<WordLists, ReadonlyMap<string, WordLists>>();

export function groupsByWord(groups: WordLists): ReadonlyMap<string, WordLists> {
  const cached = inverted.get(groups);
  if (cached !== undefined) return cached;
  const byWord = new Map<string, WordLists[number][]>();
  for (const group of groups)
    for (const word of group[1]) {
      if (!byWord.has(word)) byWord.set(word, []);
      byWord.get(word)!.push(group);
    }
  inverted.set(groups, byWord);
  return byWord;
}

export function synonymsOf({ synonyms }: IndexDefinition, word: string): readonly string[] {
  const groups = synonyms && groupsByWord(synonyms).get(word);
  if (groups === undefined) return [];
  return [...new Set(groups.flatMap(([, words]) => words))].filter((other) => other !== word);
}
