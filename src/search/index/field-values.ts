/** Converts the values of fields to the terms under which they are indexed. */

import { decodeSortableScore, encodeSortableScore } from '../../slot/model/key-encoding.js';
import { fromLatin1, toLatin1 } from '../../util/bytes.js';
import { parseNumber } from '../arguments.js';
import type { Field, IndexDefinition, TagField } from './definition.js';
import { foldCase } from './tokenizer.js';

/** Precedes the terms that patterns must not match: a stem that differs from its word, and a character or bigram. */
export const STEM_MARK = '+';
/** Sorts after every character of a term. */
export const AFTER_ALL = '\u0100';
/** Longer tags, words and sort values are truncated, both in documents and in queries. */
export const TERM_BYTES_MAX = 4096;
/** The distance between the words of two values of a JSON array, which keeps phrases from spanning them. */
export const VALUE_GAP = 100;

export function truncateTerm(term: string): string {
  return term.slice(0, TERM_BYTES_MAX);
}

export function encodeNumber(value: number): string {
  return toLatin1(encodeSortableScore(value));
}

export function decodeNumber(term: string): number {
  return decodeSortableScore(fromLatin1(term));
}

/** Returns true if the index stores the field's value for each document, for sorting and aggregation. */
export function hasColumn({ type, flags }: Field): boolean {
  return type === 'NUMERIC' || type === 'TAG' || (type !== 'VECTOR' && flags.includes('SORTABLE'));
}

/** Returns the value by which a document is sorted. A number is in the form that `Number` parses. */
export function sortValueOf(field: Field, shown: string | undefined): string | undefined {
  if (field.type !== 'NUMERIC' || shown === undefined) return shown;
  // A JSON array is sorted by its first number.
  return parseNumber(/^\[(?:null,)*([^,\]]*)/.exec(shown)?.[1] ?? shown)?.toString();
}

/** Converts the sort value of a field other than a number to the form in which it is compared. */
export function sortTermOf({ keyType }: IndexDefinition, { flags }: Field, value: string): string {
  const isFolded =
    keyType === 'HASH' &&
    flags.includes('SORTABLE') &&
    !flags.includes('UNF') &&
    !flags.includes('CASESENSITIVE');
  return isFolded ? foldCase(truncateTerm(value)) : truncateTerm(value);
}

export function normalizeTag({ flags }: TagField, tag: string): string {
  return flags.includes('CASESENSITIVE') ? tag : foldCase(tag);
}

export function* tagsOf(field: TagField, value: string): Iterable<string> {
  for (let from = 0; from <= value.length;) {
    const to = endOfTag(field, value, from);
    const tag = tagOf(field, value.slice(from, to));
    if (tag !== undefined) yield tag;
    from = to + 1;
  }
}

export function endOfTag({ separator }: TagField, value: string, from: number): number {
  const at = separator === '' ? -1 : value.indexOf(separator, from);
  return at < 0 ? value.length : at;
}

/** Returns undefined if the text between two separators is not indexed. */
export function tagOf(field: TagField, text: string): string | undefined {
  const tag = trimSpaces(text);
  return tag !== '' || field.flags.includes('INDEXEMPTY') ? normalizeTag(field, tag) : undefined;
}

export function parsePoint(text: string): readonly [longitude: number, latitude: number] | undefined {
  const [longitude, latitude, extra] = text.trim().split(/[ ,]+/, 3).map(parseNumber);
  if (longitude === undefined || latitude === undefined || extra !== undefined) return undefined;
  return Math.abs(longitude) <= 180 && Math.abs(latitude) <= 90 ? [longitude, latitude] : undefined;
}

/** Unlike `trim`, it keeps the byte 0xa0, which can be part of a UTF-8 character. */
export function trimSpaces(text: string): string {
  let from = 0;
  let to = text.length;
  while (from < to && isSpace(text.charCodeAt(from))) from++;
  while (to > from && isSpace(text.charCodeAt(to - 1))) to--;
  return text.slice(from, to);
}

function isSpace(byte: number): boolean {
  return byte === 0x20 || (byte >= 0x09 && byte <= 0x0d);
}
