/** Computes the postings of a document (`search/legacy/terms.ts` has their format). */

import { postingRow } from '../../slot/model/secondary-index.js';
import { parseNumber } from '../arguments.js';
import type { Field, IndexDefinition, TagField } from '../index/definition.js';
import type { FieldValues } from '../index/document.js';
import {
  encodeNumber,
  parsePoint,
  STEM_MARK,
  tagsOf,
  truncateTerm,
  VALUE_GAP,
} from '../index/field-values.js';
import { stemOf } from '../index/stemming.js';
import { isStopWord, splitWords } from '../index/tokenizer.js';
import { DOCUMENT_FIELD, encodeVarint, FAILURE_FIELD, MISSING_FIELDS, TEXT_FIELD, termOf } from './terms.js';

/** Values by row. */
export type Postings = Map<string, string>;

/** As in Redis, a document with an invalid field is not indexed at all. It only counts as a failure. */
export function postingsOf(index: IndexDefinition, name: string, values: readonly FieldValues[]): Postings {
  const builder = new PostingBuilder(index, name, values);
  return builder.isValid ? builder.postings : new Map([[builder.failureRow, '']]);
}

/** Returns every posting that the document can have under this definition, or under one with fewer fields. */
export function possiblePostingsOf(
  index: IndexDefinition,
  name: string,
  values: readonly FieldValues[],
): Postings {
  const builder = new PostingBuilder(index, name, values);
  return builder.isValid ? builder.postings : builder.postings.set(builder.failureRow, '');
}

class PostingBuilder {
  readonly postings: Postings = new Map();
  isValid = true;
  /** The encoded occurrences of each word. */
  private words: Map<string, string> | undefined;
  private position = 0;
  private wordCount = 0;

  constructor(
    private readonly index: IndexDefinition,
    private readonly name: string,
    values: readonly FieldValues[],
  ) {
    index.fields.forEach((field, number) => {
      const fieldValues = values[number]!;
      if (fieldValues === 'invalid') this.isValid = false;
      else if (!field.flags.includes('NOINDEX')) this.addField(field, number, fieldValues);
    });
    const length = encodeVarint(this.wordCount);
    for (const [word, occurrences] of this.words ?? []) this.add(TEXT_FIELD, word, length + occurrences);
    this.add(DOCUMENT_FIELD, '', length);
  }

  get failureRow(): string {
    return this.rowOf(FAILURE_FIELD, '');
  }

  private rowOf(field: number, payload: string): string {
    return postingRow(termOf(this.index.id, field, payload), this.name);
  }

  private add(field: number, payload: string, value = ''): void {
    this.postings.set(this.rowOf(field, payload), value);
  }

  private addField(field: Field, number: number, values: readonly string[]): void {
    if (values.length === 0) {
      if (field.flags.includes('INDEXMISSING')) this.add(MISSING_FIELDS + number, '');
      return;
    }
    if (field.type === 'VECTOR') return this.add(number, '', values.join(''));
    values.forEach((value, at) => {
      if (field.type === 'TAG') this.addTags(field, number, value);
      else if (field.type === 'NUMERIC') this.addNumber(number, value);
      else if (field.type === 'GEO') this.addPoint(number, value);
      else if (field.type === 'TEXT') this.addText(field, number, value, at === 0 ? 0 : VALUE_GAP);
    });
  }

  private addTags(field: TagField, number: number, value: string): void {
    for (const tag of tagsOf(field, value)) this.add(number, tag);
  }

  private addNumber(number: number, text: string): void {
    const value = parseNumber(text);
    if (value === undefined) this.isValid = false;
    else this.add(number, encodeNumber(value));
  }

  private addPoint(number: number, text: string): void {
    const point = parsePoint(text);
    if (point === undefined) {
      this.isValid = false;
      return;
    }
    const row = this.rowOf(number, encodeNumber(point[1]));
    const others = this.postings.get(row);
    this.postings.set(row, others === undefined ? String(point[0]) : `${others},${point[0]}`);
  }

  private addText({ flags }: Field, number: number, text: string, gap: number): void {
    this.position += gap;
    if (text === '' && flags.includes('INDEXEMPTY')) this.addOccurrence('', number);
    for (const word of splitWords(text)) {
      if (isStopWord(this.index, word)) continue;
      this.position++;
      this.wordCount++;
      this.addOccurrence(truncateTerm(word), number);
      const stem = flags.includes('NOSTEM') ? word : stemOf(this.index, word, true);
      if (stem !== word) this.addOccurrence(STEM_MARK + stem, number);
    }
  }

  private addOccurrence(word: string, field: number): void {
    this.words ??= new Map();
    this.words.set(word, (this.words.get(word) ?? '') + encodeVarint(field) + encodeVarint(this.position));
  }
}
