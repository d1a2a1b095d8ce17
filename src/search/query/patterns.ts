/** Matches words and tags against prefix, suffix, wildcard and fuzzy patterns. */

import { fromUtf8, toUtf8 } from '../arguments.js';
import type { Pattern } from './syntax.js';

/** As in Redis, a shorter prefix, suffix or infix matches nothing. */
export const AFFIX_LENGTH_MIN = 2;
/** Wildcard and fuzzy patterns take quadratic time, so they are not matched against longer text. */
export const COMPARED_LENGTH_MAX = 512;

export function canMatch({ kind, text }: Pattern): boolean {
  return text.length >= AFFIX_LENGTH_MIN || !['prefix', 'suffix', 'infix'].includes(kind);
}

/** Returns the text with which every match starts. */
export function literalPrefixOf({ kind, text }: Pattern): string {
  if (kind === 'exact') return `${text}\0`;
  if (kind === 'wildcard') return /^[^*?\\]*/.exec(text)![0];
  return kind === 'prefix' ? text : '';
}

export function matchesPattern(pattern: Pattern, text: string): boolean {
  switch (pattern.kind) {
    case 'exact':
      return text === pattern.text;
    case 'prefix':
      return text.startsWith(pattern.text);
    case 'suffix':
      return text.endsWith(pattern.text);
    case 'infix':
      return text.includes(pattern.text);
  }
  if (pattern.kind === 'wildcard' && pattern.text === '*') return true;
  if (Math.max(text.length, pattern.text.length) > COMPARED_LENGTH_MAX) return false;

  return pattern.kind === 'fuzzy'
    ? new TermMatcher(pattern).test(text) === true
    : matchesWildcard([...toUtf8(pattern.text)], [...toUtf8(text)]);
}

/** On a mismatch, it lets the most recent star take one more character. */
function matchesWildcard(pattern: readonly string[], text: readonly string[]): boolean {
  let [at, star, starEnd] = [0, -1, 0];
  for (let position = 0; position < text.length;) {
    const isEscaped = pattern[at] === '\\';
    if (pattern[at] === '*') [star, starEnd] = [at++, position];
    else if (pattern[at] === '?' || pattern[isEscaped ? at + 1 : at] === text[position]) {
      at += isEscaped ? 2 : 1;
      position++;
    } else if (star < 0) return false;
    else [at, position] = [star + 1, ++starEnd];
  }
  return pattern.slice(at).every((character) => character === '*');
}

/** Tests the terms of a dictionary. For a fuzzy pattern, consecutive terms share the work for their common prefix. */
export class TermMatcher {
  private readonly wanted: readonly string[];
  /** The characters of the previous term, and for each of its prefixes the Levenshtein distances to those of the pattern. */
  private readonly characters: string[] = [];
  private readonly rows: number[][];

  constructor(private readonly pattern: Pattern) {
    this.wanted = pattern.kind === 'fuzzy' ? [...toUtf8(pattern.text)] : [];
    this.rows = [[0, ...this.wanted.map((_, at) => at + 1)]];
  }

  /** Instead of false, it may return a prefix of the term with which no match starts. */
  test(term: string): boolean | string {
    const { pattern, characters, rows, wanted } = this;
    if (pattern.kind !== 'fuzzy') return matchesPattern(pattern, term);
    if (Math.max(term.length, pattern.text.length) > COMPARED_LENGTH_MAX) return false;
    let depth = 0;
    for (const character of toUtf8(term)) {
      if (characters[depth] !== character) {
        characters.length = depth;
        characters.push(character);
        rows[depth + 1] = this.nextRow(rows[depth]!, character);
      }
      if (rows[++depth]!.some((cost) => cost <= pattern.distance)) continue;
      const prefix = fromUtf8(characters.slice(0, depth).join(''));
      // They differ if the term is not valid UTF-8.
      return term.startsWith(prefix) && prefix;
    }
    return rows[depth]![wanted.length]! <= pattern.distance;
  }

  private nextRow(previous: readonly number[], character: string): number[] {
    const row = [previous[0]! + 1];
    for (let at = 0; at < this.wanted.length; at++)
      row.push(
        Math.min(previous[at + 1]! + 1, row[at]! + 1, previous[at]! + Number(this.wanted[at] !== character)),
      );
    return row;
  }
}
