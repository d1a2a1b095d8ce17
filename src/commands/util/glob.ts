/**
 * Redis-style glob matching on byte strings: `*`, `?`, `[a-z]`, `[^a]` and `\x`.
 *
 * The matcher backtracks only to the most recent star. That is sufficient for globs and limits the worst case
 * to O(pattern * text), so a client's pattern cannot stall the node.
 */
import { lowerByte } from '../core/arguments.js';

const STAR = 42;
const QUESTION = 63;
const OPEN = 91;
const CLOSE = 93;
const CARET = 94;
const DASH = 45;
const BACKSLASH = 92;

export interface GlobOptions {
  readonly ignoreCase?: boolean;
  /** `from` and `to` select the part of the text to match. The default is the entire text. */
  readonly from?: number;
  readonly to?: number;
}

export function globMatches(pattern: Buffer, text: Buffer, options: GlobOptions = {}): boolean {
  const { ignoreCase, from = 0, to = text.length } = options;
  const fold = ignoreCase === true ? lowerByte : sameByte;
  let patternAt = 0;
  let textAt = from;
  let starAt = -1;
  let resumeAt = 0;
  while (textAt < to) {
    if (pattern[patternAt] === STAR) {
      starAt = patternAt++;
      resumeAt = textAt;
      continue;
    }
    const next = patternAt < pattern.length ? matchOne(pattern, patternAt, text[textAt]!, fold) : 0;
    if (next > 0) {
      patternAt = next;
      textAt++;
    } else if (starAt >= 0) {
      patternAt = starAt + 1;
      textAt = ++resumeAt;
    } else {
      return false;
    }
  }
  while (pattern[patternAt] === STAR) patternAt++;
  return patternAt >= pattern.length;
}

/** Returns the literal prefix that every matching text starts with. */
export function literalPrefix(pattern: Buffer): Buffer {
  const prefix: number[] = [];
  for (let at = 0; at < pattern.length && !isWildcard(pattern[at]!); at++) {
    if (pattern[at] === BACKSLASH && at + 1 < pattern.length) at++;
    prefix.push(pattern[at]!);
  }
  return Buffer.from(prefix);
}

function isWildcard(byte: number): boolean {
  return byte === STAR || byte === QUESTION || byte === OPEN;
}

type Fold = (byte: number) => number;

function sameByte(byte: number): number {
  return byte;
}

/**
 * Matches one byte against the pattern element at `at`. Returns the index of the next element, or 0 on a
 * mismatch.
 */
function matchOne(pattern: Buffer, at: number, byte: number, fold: Fold): number {
  switch (pattern[at]) {
    case QUESTION:
      return at + 1;
    case OPEN:
      return matchClass(pattern, at + 1, byte, fold);
    case BACKSLASH: {
      const literal = at + 1 < pattern.length ? at + 1 : at;
      return fold(pattern[literal]!) === fold(byte) ? literal + 1 : 0;
    }
    default:
      return fold(pattern[at]!) === fold(byte) ? at + 1 : 0;
  }
}

/**
 * Matches one byte against a character class. An unclosed class extends to the end of the pattern, as in
 * Redis.
 */
function matchClass(pattern: Buffer, first: number, byte: number, fold: Fold): number {
  const negated = pattern[first] === CARET;
  let at = negated ? first + 1 : first;
  let found = false;
  while (at < pattern.length && pattern[at] !== CLOSE) {
    if (pattern[at] === BACKSLASH && at + 1 < pattern.length) {
      found ||= pattern[at + 1] === byte;
      at += 2;
    } else if (pattern[at + 1] === DASH && at + 2 < pattern.length) {
      found ||= inRange(fold(byte), fold(pattern[at]!), fold(pattern[at + 2]!));
      at += 3;
    } else {
      found ||= fold(pattern[at]!) === fold(byte);
      at++;
    }
  }
  return found === negated ? 0 : Math.min(at + 1, pattern.length);
}

function inRange(byte: number, a: number, b: number): boolean {
  return byte >= Math.min(a, b) && byte <= Math.max(a, b);
}
