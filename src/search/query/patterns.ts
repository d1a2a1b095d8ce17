/** Matches words and tags against prefix, suffix, wildcard and fuzzy patterns. */
import { toUtf8 } from '../arguments.js';
import type { Pattern } from './syntax.js';

/** As in Redis, a shorter prefix, suffix or infix matches nothing. */
const AFFIX_LENGTH_MIN = 2;
/** Wildcard and fuzzy patterns take quadratic time, so they are not matched against longer text. */
const COMPARED_LENGTH_MAX = 512;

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
  if (Math.max(text.length, pattern.text.length) > COMPARED_LENGTH_MAX) return false;
  const [wanted, actual] = [[...toUtf8(pattern.text)], [...toUtf8(text)]];
  return pattern.kind === 'fuzzy'
    ? isWithinDistance(wanted, actual, pattern.distance)
    : matchesWildcard(wanted, actual);
}

/** On a mismatch, it lets the most recent star take one more character. */
function matchesWildcard(pattern: readonly string[], text: readonly string[]): boolean {
  let [at, star, starEnd] = [0, -1, 0];
  for (let position = 0; position < text.length; ) {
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

/** Checks the Levenshtein distance. */
function isWithinDistance(a: readonly string[], b: readonly string[], distance: number): boolean {
  if (Math.abs(a.length - b.length) > distance) return false;
  let previous = Array.from({ length: b.length + 1 }, (_, at) => at);
  for (let i = 1; i <= a.length; i++) {
    const current = [i];
    for (let j = 1; j <= b.length; j++)
      current.push(
        Math.min(previous[j]! + 1, current[j - 1]! + 1, previous[j - 1]! + (a[i - 1] === b[j - 1] ? 0 : 1)),
      );
    if (current.every((cost) => cost > distance)) return false;
    previous = current;
  }
  return previous[b.length]! <= distance;
}
