/**
 * Splits text into words, as RediSearch does. Replicas must compute the same words, and must later find the same
 * words again in order to delete them, so any change here is a change of the disk format. Text is UTF-8 in a
 * latin1 string.
 */
import { stem } from 'porter2';
import { fromUtf8, isAscii, toUtf8 } from '../arguments.js';
import type { IndexDefinition } from './definition.js';

const DEFAULT_STOP_WORDS: ReadonlySet<string> = new Set(
  `a an and are as at be but by for if in into is it no not of on or such that the their then there these they
  this to was will with`.split(/\s+/),
);

/** A run of letters, digits, underscores, non-ASCII bytes and characters that a backslash escapes. */
const WORD_PART = /\\.|[\w\x80-\xff]+/gs;
/** The Latin, Greek and Cyrillic letters whose case mapping is the same in every Unicode version that Node uses. */
const FOLDED_LETTERS = /[A-Z\u00c0-\u052f\u1e00-\u1eff]/g;
const STEMMED_LENGTH_MIN = 4;
const STEMMED_LENGTH_MAX = 100;

export function foldCase(bytes: string): string {
  if (isAscii(bytes)) return bytes.toLowerCase();
  const text = toUtf8(bytes);
  // Bytes that are not valid UTF-8 would not survive the conversion.
  if (text.includes('\ufffd')) return bytes.replace(/[A-Z]/g, (letter) => letter.toLowerCase());
  return fromUtf8(text.replace(FOLDED_LETTERS, (letter) => letter.toLowerCase()));
}

/** Returns the words in lower case, including stop words. */
export function splitWords(text: string): string[] {
  const words: string[] = [];
  let end = -1;
  for (const { 0: part, index } of text.matchAll(WORD_PART)) {
    const characters = part[0] === '\\' ? part[1]! : part;
    if (index === end) words[words.length - 1] += characters;
    else words.push(characters);
    end = index + part.length;
  }
  return words.map(foldCase);
}

export function isStopWord({ stopWords }: IndexDefinition, word: string): boolean {
  return stopWords === undefined ? DEFAULT_STOP_WORDS.has(word) : stopWords.includes(word);
}

/** Returns the word itself if it has no other stem. */
export function stemOf({ language }: Pick<IndexDefinition, 'language'>, word: string): string {
  const isStemmed = word.length >= STEMMED_LENGTH_MIN && word.length <= STEMMED_LENGTH_MAX;
  return isStemmed && language === 'english' && isAscii(word) ? stem(word) : word;
}
