/** Finds the words of a query in a text. Indexes store no byte offsets, so the text is tokenized again. */

import type { Budget } from '../aggregate/budget.js';
import type { IndexDefinition } from '../index/definition.js';
import { truncateTerm } from '../index/field-values.js';
import { stemOf } from '../index/stemming.js';
import {
  foldCase,
  hasUnspacedText,
  isCharacterOrBigram,
  isStopWord,
  piecesOf,
  WordScanner,
} from '../index/tokenizer.js';
import { canMatch, matchesPattern } from '../query/patterns.js';
import { childrenOf, type Pattern, type QueryNode, type WordNode } from '../query/syntax.js';

export const WORD_BYTES = 80;

export interface Word {
  readonly start: number;
  readonly end: number;
  /** The term of the query that the word matches. */
  readonly match: string | undefined;
}

type Token = readonly [start: number, end: number, term: string, bigram?: string | undefined, whole?: string];

export class WordFinder {
  private readonly exact = new Set<string>();
  private readonly stems = new Set<string>();
  private readonly patterns: Pattern[] = [];

  constructor(
    private readonly index: IndexDefinition,
    root: QueryNode,
    field: number,
    private readonly budget: Budget,
  ) {
    const { flags } = index.fields[field]!;
    for (const { pattern, stem, fields } of flags.includes('NOINDEX') ? [] : wantedWords(root)) {
      budget.allocate(WORD_BYTES);
      if (fields?.includes(field) === false) continue;
      if (pattern.kind === 'exact') this.exact.add(truncateTerm(pattern.text));
      else if (canMatch(pattern)) this.patterns.push(pattern);
      if (stem !== undefined && !flags.includes('NOSTEM')) this.stems.add(stem);
    }
  }

  /** Returns the matching words, and with `includesOthers` also those around them. */
  async find(text: string, includesOthers: boolean): Promise<readonly Word[]> {
    const { budget } = this;
    const words: Word[] = [];
    let previousBigram: string | undefined;
    for (const [start, end, term, bigram, whole] of tokensOf(text)) {
      const matchedBigram = bigram !== undefined && this.exact.has(bigram) ? bigram : undefined;
      const isSearchable = !isStopWord(this.index, term);
      let match = matchedBigram ?? previousBigram ?? (isSearchable ? this.lookUp(term) : undefined);
      previousBigram = matchedBigram;
      for (const pattern of this.patterns) {
        if (match !== undefined || !isSearchable) break;
        // As in the index, a Chinese or Japanese character matches a pattern only as part of its whole word.
        if (
          whole === undefined || !isCharacterOrBigram(term)
            ? matchesPattern(pattern, term)
            : matchesWhole(pattern, whole)
        )
          match = pattern.text;
        budget.work((whole ?? term).length * pattern.text.length);
        if (budget.shouldPause) await budget.pause();
      }
      if (match !== undefined || includesOthers) {
        budget.allocate(WORD_BYTES);
        words.push({ start, end, match });
      } else budget.work(WORD_BYTES + end - start);
      if (budget.shouldPause) await budget.pause();
    }
    return words;
  }

  private lookUp(term: string): string | undefined {
    if (this.exact.has(term) || this.stems.has(term)) return term;
    if (this.stems.size === 0) return undefined;
    const stem = stemOf(this.index, term);
    return this.stems.has(stem) ? stem : undefined;
  }
}

function matchesWhole(pattern: Pattern, word: string): boolean {
  return (pattern.kind === 'fuzzy' || pattern.kind === 'wildcard') && matchesPattern(pattern, word);
}

function wantedWords(node: QueryNode): readonly WordNode[] {
  if (node.kind === 'word') return [node];
  if (node.kind === 'not') return [];
  const words = childrenOf(node).flatMap(wantedWords);
  if (node.kind !== 'and' || node.slop !== 0) return words;
  // A phrase of bigrams ends with its last character, which must not be marked where it occurs alone.
  return words.filter(
    ({ pattern: { text } }, at) => !(hasUnspacedText(text) && words[at - 1]?.pattern.text.endsWith(text)),
  );
}

function* tokensOf(text: string): Generator<Token> {
  const scanner = new WordScanner(text);
  for (let word = scanner.next(); word !== undefined; word = scanner.next()) {
    const { start, end } = scanner;
    if (scanner.isAscii || !hasUnspacedText(word)) yield [start, end, truncateTerm(word)];
    else yield* unspacedTokensOf(text.slice(start, end), start, truncateTerm(word));
  }
}

function* unspacedTokensOf(word: string, offset: number, whole: string): Generator<Token> {
  let end = 0;
  for (const { text, bigram } of piecesOf(word)) {
    // Decoding has replaced invalid UTF-8, so the piece is not in the word.
    if (text.includes('\xef\xbf\xbd')) continue;
    end = word.indexOf(text, end) + text.length;
    yield [offset + end - text.length, offset + end, truncateTerm(foldCase(text)), bigram, whole];
  }
}
