/** Inverts the TEXT fields of a batch of documents. They share their terms, because phrases and scores span fields. */

import { invariant } from '../../util/assert.js';
import type { TextField } from '../index/definition.js';
import { STEM_MARK, TERM_BYTES_MAX, VALUE_GAP } from '../index/field-values.js';
import { stemOf } from '../index/stemming.js';
import {
  hasUnspacedText,
  isStopWord,
  type Piece,
  piecesOf,
  stopWordsOf,
  WordScanner,
} from '../index/tokenizer.js';
import { COMPARED_LENGTH_MAX } from '../query/patterns.js';
import { END } from '../storage/list-reader.js';
import { type Content, hasField, overridesIn, valuesIn } from './content.js';
import { type EntryWriter, IntList, Inverter } from './inverter.js';
import type { WriteContext } from './settings.js';

/** Beyond this, a word's entry keeps only its first occurrence in each field, so that it fits into the log. */
const POSITION_BYTES_MAX = 1024 * 1024;

/** Inverting a text takes about ten times its size, so the rest of a field is not indexed. */
const FIELD_BYTES_MAX = 8 * 1024 * 1024;

const UNKNOWN = -1;

export class TextBuilder implements EntryWriter {
  private readonly inverter: Inverter;
  /** For each language, the term of each word's stem, which may be the word itself. */
  private readonly stemsByLanguage = new Map<string, IntList>();
  private stems = new IntList();
  private language = '';
  /** The terms with lower numbers are the stop words. */
  private firstWord = 0;
  private readonly lengths: Int32Array;
  private readonly weightedLengths: Float64Array;
  /** The highest weighted frequency of any term in each document. */
  private readonly frequencies: Float64Array;
  private readonly docs: Int32Array;
  private readonly weights: Float64Array;
  /** The owner of an occurrence is its document's position in the batch, followed by this many bits for the field. */
  private readonly fieldBits: number;
  private owner = 0;
  private scanner = new WordScanner('');
  private pieces: Iterator<Piece, undefined> | undefined;
  private position = 0;
  private isStemmed = false;

  constructor(
    private readonly context: WriteContext,
    private readonly fields: readonly number[],
    private readonly documents: readonly { readonly doc: number; readonly content: Content }[],
  ) {
    this.inverter = new Inverter(context.random.u32());
    this.frequencies = new Float64Array(documents.length);
    this.docs = new Int32Array(documents.map(({ doc }) => doc));
    this.weights = Float64Array.from(context.index.fields, (field) =>
      field.type === 'TEXT' ? field.weight : 0,
    );
    this.fieldBits = 32 - Math.clz32(fields.at(-1) ?? 0);
    invariant(documents.length <= 2 ** (32 - this.fieldBits), 'a batch has too many documents');
    this.lengths = new Int32Array(documents.length);
    this.weightedLengths = new Float64Array(documents.length);
  }

  async write(): Promise<void> {
    const { index, task, out } = this.context;
    if (this.documents.length === 0 || this.fields.length === 0) return;

    for (const word of stopWordsOf(index))
      this.firstWord = Math.max(this.firstWord, this.inverter.termOf(word) + 1);
    const texts = this.texts();
    await task.repeat(() => this.invert(texts));
    await this.inverter.write(this.context, 'text/terms', this);
    await task.forEach(this.documents, ({ doc }, at) => {
      const length = this.lengths[at]!;
      out.header.words += length;
      out.scratch
        .varint32(length)
        .varint32(Math.min(END, Math.ceil(this.weightedLengths[at]!)))
        .varint32(Math.min(END, Math.ceil(this.frequencies[at]!)));
      out.addScratch(doc);
    });
    out.endSection('text/lengths');
  }

  /** It can stop after any word, because a single value can be very long. Returns false at the end. */
  private invert(texts: Iterator<string, undefined>): boolean {
    do {
      const { scanner, pieces } = this;
      if (pieces !== undefined) {
        const piece = pieces.next().value;
        if (piece === undefined) this.pieces = undefined;
        else if (piece.isUnspaced) this.addCharacter(piece);
        else this.addWord(piece.text, 0, piece.text.length);
      } else if (!scanner.advance()) {
        const text = texts.next().value;
        if (text === undefined) return false;
        this.scanner = new WordScanner(text);
      } else if (scanner.isAscii && !scanner.hasEscapes)
        this.addWord(scanner.text, scanner.start, scanner.end);
      else {
        const word = scanner.word();
        this.pieces = hasUnspacedText(word) ? piecesOf(word) : undefined;
        if (this.pieces === undefined) this.addWord(word, 0, word.length);
        // Fuzzy and wildcard patterns match a Chinese or Japanese word only as a whole.
        else if (word.length <= COMPARED_LENGTH_MAX && !isStopWord(this.context.index, word))
          this.addOccurrence(this.inverter.termOf(word), this.position + 1);
      }
    } while (this.context.task.mayContinue());
    return true;
  }

  /** The caller adds the words of each text before it asks for the next. */
  private *texts(): Generator<string, undefined> {
    const { index } = this.context;
    for (let document = 0; document < this.documents.length; document++) {
      const { content } = this.documents[document]!;
      this.position = 0;
      this.setLanguage(overridesIn(index, content)?.language ?? index.language);
      for (const field of this.fields) {
        const { flags, weight } = index.fields[field] as TextField;
        const values = hasField(content, field) ? valuesIn(index, content, field) : [];
        this.owner = (document << this.fieldBits) | field;
        this.isStemmed = !flags.includes('NOSTEM');
        for (
          let at = 0, room = FIELD_BYTES_MAX;
          at < values.length && room > 0;
          room -= values[at++]!.length
        ) {
          if (at > 0) this.position += VALUE_GAP;
          const start = this.position;
          if (values[at] === '' && flags.includes('INDEXEMPTY'))
            this.addOccurrence(this.inverter.termOf(''), start);
          yield values[at]!.slice(0, room);
          this.lengths[document]! += this.position - start;
          this.weightedLengths[document]! += (this.position - start) * weight;
        }
      }
    }
  }

  private setLanguage(language: string): void {
    if (language === this.language) return;
    this.language = language;
    this.stems = this.stemsByLanguage.get(language) ?? this.inverter.newList();
    this.stemsByLanguage.set(language, this.stems);
  }

  private addWord(text: string, from: number, to: number): void {
    const { inverter, stems } = this;
    const term = inverter.termOf(text, from, Math.min(to, from + TERM_BYTES_MAX));
    if (term < this.firstWord) return;
    this.addOccurrence(term, ++this.position);
    if (!this.isStemmed) return;
    while (stems.length <= term) stems.push(UNKNOWN);
    if (stems.items[term] === UNKNOWN) {
      const word = text.slice(from, to);
      const stem = stemOf({ language: this.language }, word);
      stems.items[term] = stem === word ? term : inverter.termOf(STEM_MARK + stem);
    }
    if (stems.items[term] !== term) this.addOccurrence(stems.items[term]!, this.position);
  }

  private addCharacter({ text, bigram }: Piece): void {
    const { inverter } = this;
    if (inverter.termOf(text) >= this.firstWord)
      this.addOccurrence(inverter.termOf(STEM_MARK + text), ++this.position);
    if (bigram !== undefined) this.addOccurrence(inverter.termOf(STEM_MARK + bigram), this.position);
  }

  private addOccurrence(term: number, position: number): void {
    this.inverter.addOccurrence(term, this.owner, position);
  }

  writeEntry(pairs: Int32Array, from: number, to: number): number {
    const { fieldBits, frequencies } = this;
    const { out } = this.context;
    const document = pairs[from]! >>> fieldBits;
    let at = from;
    let frequency = 0;
    out.scratch.varint32(this.lengths[document]!);
    for (; at < to && pairs[at]! >>> fieldBits === document; at += 2) {
      const field = pairs[at]! & ((1 << fieldBits) - 1);
      frequency += this.weights[field]!;
      if (out.scratch.length < POSITION_BYTES_MAX || pairs[at] !== pairs[at - 2])
        out.scratch.varint32(field).varint32(pairs[at + 1]!);
    }
    if (frequency > frequencies[document]!) frequencies[document] = frequency;
    out.addScratch(this.docs[document]!);
    return at;
  }
}
