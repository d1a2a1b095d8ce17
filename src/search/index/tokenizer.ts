/**
 * Splits text into words, as RediSearch does. A query finds stored words only if it computes the same ones, so any change
 * here is a change of the disk format. Text is UTF-8 in a latin1 string.
 *
 * Chinese and Japanese have no spaces. Each of their characters is therefore a word, and is also indexed together with
 * the next one. A query for several characters is a phrase of such bigrams.
 */

import { lowerCase } from '../../util/letter-case.js';
import { fromUtf8, isAscii, toUtf8 } from '../arguments.js';
import type { IndexDefinition } from './definition.js';

const DEFAULT_STOP_WORDS: ReadonlySet<string> = new Set(
  `a an and are as at be but by for if in into is it no not of on or such that the their then there these they
  this to was will with`.split(/\s+/),
);
const IS_WORD_BYTE = Uint8Array.from({ length: 256 }, (_, byte) =>
  Number(/[\w\x80-\xff]/.test(String.fromCharCode(byte))),
);
const BACKSLASH = 0x5c;

/** Han characters and kana. Unicode properties would depend on the version of Node.js. */
const UNSPACED =
  '\u3005-\u3007\u3041-\u30fa\u30fc-\u30ff\u3400-\u9fff\uf900-\ufaff\uff66-\uff9f\u{20000}-\u{323af}';
const WIDE_PUNCTUATION =
  '\u2014-\u2026\u3000-\u3004\u3008-\u303f\u30fb\uff01-\uff0f\uff1a-\uff20\uff3b-\uff40\uff5b-\uff65';
const HAS_UNSPACED = new RegExp(`[${UNSPACED}\u3000-\u303f\uff01-\uff65]`, 'u');
const CHARACTER_OR_BIGRAM = new RegExp(`^[${UNSPACED}]{1,2}$`, 'u');
/** An unbounded repetition would overflow V8's stack on a word of several megabytes. */
const PIECE = new RegExp(
  `([${UNSPACED}])(?=([${UNSPACED}]?))|[^${UNSPACED}${WIDE_PUNCTUATION}]{1,4096}`,
  'gu',
);

export function foldCase(bytes: string): string {
  if (isAscii(bytes)) return bytes.toLowerCase();
  const text = toUtf8(bytes);
  // Bytes that are not valid UTF-8 would not survive the conversion.
  if (text.includes('\ufffd')) return bytes.replace(/[A-Z]/g, (letter) => letter.toLowerCase());
  return fromUtf8(lowerCase(text));
}

/** Finds the runs of letters, digits, underscores, non-ASCII bytes and characters that a backslash escapes. */
export class WordScanner {
  /** The bounds of the latest word in the text. */
  start = 0;
  end = 0;
  readonly isAscii: boolean;
  /** The text, in lower case if it is ASCII. */
  readonly text: string;
  hasEscapes = false;

  constructor(text: string) {
    this.isAscii = isAscii(text);
    this.text = this.isAscii ? text.toLowerCase() : text;
  }

  /** Returns the next word in lower case, even if it is a stop word. */
  next(): string | undefined {
    return this.advance() ? this.word() : undefined;
  }

  /** Like `next`, without creating a string. */
  advance(): boolean {
    const { text } = this;
    let start = this.end;
    let at = start;
    let hasEscapes = false;
    for (; at < text.length; at++) {
      const byte = text.charCodeAt(at);
      if (IS_WORD_BYTE[byte] === 1) continue;
      if (byte === BACKSLASH && at + 1 < text.length) {
        hasEscapes = true;
        at++;
      } else if (at > start) break;
      else start++;
    }
    this.start = start;
    this.end = at;
    this.hasEscapes = hasEscapes;
    return at > start;
  }

  word(): string {
    const { text, start, end, hasEscapes } = this;
    const word = hasEscapes ? text.slice(start, end).replace(/\\(.)/gs, '$1') : text.slice(start, end);
    return this.isAscii ? word : foldCase(word);
  }
}

export function splitWords(text: string): string[] {
  const scanner = new WordScanner(text);
  const words: string[] = [];
  for (let word = scanner.next(); word !== undefined; word = scanner.next()) words.push(word);
  return words;
}

export interface Piece {
  readonly text: string;
  /** True for a single Chinese or Japanese character. */
  readonly isUnspaced: boolean;
  /** Set if another such character follows. */
  readonly bigram: string | undefined;
}

export function hasUnspacedText(word: string): boolean {
  return /[\xe3-\xf0]/.test(word) && HAS_UNSPACED.test(toUtf8(word));
}

export function isCharacterOrBigram(term: string): boolean {
  return !isAscii(term) && CHARACTER_OR_BIGRAM.test(toUtf8(term));
}

/** Divides a word for which `hasUnspacedText` is true. */
export function* piecesOf(word: string): Generator<Piece, undefined> {
  for (const [text, character, next] of toUtf8(word).matchAll(PIECE))
    yield {
      text: fromUtf8(text),
      isUnspaced: character !== undefined,
      bigram: next ? fromUtf8(text + next) : undefined,
    };
}

export function isStopWord({ stopWords }: IndexDefinition, word: string): boolean {
  return stopWords === undefined ? DEFAULT_STOP_WORDS.has(word) : stopWords.includes(word);
}

export function stopWordsOf({ stopWords }: IndexDefinition): Iterable<string> {
  return stopWords ?? DEFAULT_STOP_WORDS;
}
