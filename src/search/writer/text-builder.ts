/** Inverts the TEXT fields of a batch of documents. They share their terms, because phrases and scores span fields. */

import { toUtf8 } from '../arguments.js';
import type { TextField } from '../index/definition.js';
import { STEM_MARK, TERM_BYTES_MAX, truncateTerm, VALUE_GAP } from '../index/field-values.js';
import { stemOf } from '../index/stemming.js';
import { hasUnspacedText, isStopWord, type Piece, piecesOf, WordScanner } from '../index/tokenizer.js';
import { END } from '../storage/list-reader.js';
import { sortInSteps } from '../storage/sorting.js';
import type { WriteContext } from './settings.js';

/** Fuzzy and wildcard patterns can match a Chinese or Japanese word only as a whole, so a short one is indexed that way too. */
const WHOLE_WORD_BYTES_MAX = 24;

/** Further occurrences of a word in one document are dropped, so that its entry fits into the log. */
const POSITION_BYTES_MAX = 1024 * 1024;

interface Term {
  /** The document, field and position of each occurrence. A document is its position in the batch. */
  readonly occurrences: number[];
  readonly isStopWord: boolean;
  /** Undefined until it is needed. A word that is its own stem refers to itself. */
  stem: Term | undefined;
  /** The weighted number of occurrences in the latest document that has any. */
  frequency: number;
}

interface Text {
  readonly document: number;
  readonly field: number;
  readonly value: string;
  readonly gap: number;
}

export class TextBuilder {
  private readonly terms = new Map<string, Term>();
  private readonly texts: Text[] = [];
  private readonly documents: {
    readonly doc: number;
    length: number;
    weightedLength: number;
    frequencyMax: number;
  }[] = [];
  private text: Text = { document: -1, field: 0, value: '', gap: 0 };
  private position = 0;
  private weight = 1;
  private isStemmed = false;

  constructor(private readonly context: WriteContext) {}

  /** Documents must be added in ascending order. */
  add(doc: number, field: number, values: readonly string[]): void {
    const { documents } = this;
    if (documents.at(-1)?.doc !== doc) documents.push({ doc, length: 0, weightedLength: 0, frequencyMax: 0 });
    values.forEach((value, at) => {
      this.texts.push({ document: documents.length - 1, field, value, gap: at === 0 ? 0 : VALUE_GAP });
    });
  }

  async write(): Promise<void> {
    const { task, out } = this.context;
    await this.invert();
    await task.forEach(await sortInSteps([...this.terms.keys()], task.pause), (term) => this.writeTerm(term));
    out.endSection('text/terms');
    await task.forEach(this.documents, ({ doc, length, weightedLength, frequencyMax }) => {
      out.header.words += length;
      out.scratch
        .varint(length)
        .varint(Math.min(END, Math.ceil(weightedLength)))
        .varint(Math.min(END, Math.ceil(frequencyMax)));
      out.addScratch(doc);
    });
    out.endSection('text/lengths');
  }

  /** Each word is a step, because a single value can be very long. */
  private invert(): Promise<void> {
    let next = 0;
    let scanner = new WordScanner('');
    let pieces: Iterator<Piece, undefined> | undefined;
    return this.context.task.repeat(() => {
      if (pieces !== undefined) {
        const piece = pieces.next().value;
        if (piece === undefined) pieces = undefined;
        else this.addWord(piece.text);
        if (piece?.bigram !== undefined) this.addOccurrence(this.termOf(piece.bigram), this.position);
        return true;
      }
      const word = scanner.next();
      if (word === undefined) {
        if (next === this.texts.length) return false;
        scanner = this.startText(this.texts[next++]!);
      } else if (scanner.isAscii || !hasUnspacedText(word)) this.addWord(word);
      else {
        pieces = piecesOf(word);
        if (word.length <= WHOLE_WORD_BYTES_MAX && toUtf8(word).length > 2)
          this.addOccurrence(this.termOf(word), this.position + 1);
      }
      return true;
    });
  }

  private startText(text: Text): WordScanner {
    const { flags, weight } = this.context.index.fields[text.field] as TextField;
    this.position = text.document === this.text.document ? this.position + text.gap : 0;
    this.text = text;
    this.weight = weight;
    this.isStemmed = !flags.includes('NOSTEM');
    if (text.value === '' && flags.includes('INDEXEMPTY')) this.addOccurrence(this.termOf(''), this.position);
    return new WordScanner(text.value);
  }

  private addWord(word: string): void {
    const term = this.termOf(word.length > TERM_BYTES_MAX ? truncateTerm(word) : word);
    if (term.isStopWord) return;
    const document = this.documents[this.text.document]!;
    const { occurrences } = term;
    const isRepeated = occurrences.length > 0 && occurrences[occurrences.length - 3] === this.text.document;
    term.frequency = (isRepeated ? term.frequency : 0) + this.weight;
    document.frequencyMax = Math.max(document.frequencyMax, term.frequency);
    document.weightedLength += this.weight;
    document.length++;
    this.addOccurrence(term, ++this.position);
    if (!this.isStemmed) return;
    if (term.stem === undefined) {
      const stem = stemOf(this.context.index, word);
      term.stem = stem === word ? term : this.termOf(STEM_MARK + stem);
    }
    if (term.stem !== term) this.addOccurrence(term.stem, this.position);
  }

  private addOccurrence({ occurrences }: Term, position: number): void {
    occurrences.push(this.text.document, this.text.field, position);
  }

  private termOf(word: string): Term {
    let term = this.terms.get(word);
    if (term === undefined) {
      term = {
        occurrences: [],
        isStopWord: isStopWord(this.context.index, word),
        stem: undefined,
        frequency: 0,
      };
      this.terms.set(word, term);
    }
    return term;
  }

  private writeTerm(term: string): void {
    const { task, out } = this.context;
    const { occurrences } = this.terms.get(term)!;
    for (let at = 0; at < occurrences.length; ) {
      const document = occurrences[at]!;
      const { doc, length } = this.documents[document]!;
      out.scratch.varint(length);
      for (; at < occurrences.length && occurrences[at] === document; at += 3)
        if (out.scratch.length < POSITION_BYTES_MAX)
          out.scratch.varint(occurrences[at + 1]!).varint(occurrences[at + 2]!);
      out.addScratch(doc);
    }
    out.endTerm(term);
    task.spend(occurrences.length >> 1);
  }
}
