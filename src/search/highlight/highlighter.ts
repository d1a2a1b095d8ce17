/** Applies HIGHLIGHT and SUMMARIZE on the client's node, so that only the hits of the final page are processed. */

import type { Budget } from '../aggregate/budget.js';
import type { Field, IndexDefinition } from '../index/definition.js';
import type { Hit } from '../messages.js';
import type { QueryNode } from '../query/syntax.js';
import { type Fragment, selectFragments } from './fragments.js';
import type { Highlight, Markup, Summary } from './options.js';
import { WORD_BYTES, type Word, WordFinder } from './word-finder.js';

export class Highlighter {
  /** The TEXT fields to which an option applies, by identifier. */
  private readonly fields: ReadonlyMap<string, Field>;
  private readonly finders = new Map<Field, WordFinder>();

  constructor(
    private readonly index: IndexDefinition,
    private readonly root: QueryNode,
    private readonly markup: Markup,
    private readonly budget: Budget,
  ) {
    this.fields = new Map(
      index.fields
        .filter(
          (field) =>
            field.type === 'TEXT' && (optionFor(field, markup.highlight) ?? optionFor(field, markup.summary)),
        )
        .map((field) => [field.identifier, field]),
    );
  }

  /** `identifiers` are those of `hit.loaded`, except for a payload at its end. */
  async apply(hit: Hit, identifiers: readonly string[]): Promise<Hit> {
    const content: [string, string][] = [];
    const loaded: (string | null)[] = [];
    for (const [name, text] of hit.content ?? []) content.push([name, await this.rewrite(name, text)]);
    for (const text of hit.loaded ?? [])
      loaded.push(text && (await this.rewrite(identifiers[loaded.length] ?? '', text)));
    return { ...hit, content, loaded };
  }

  private async rewrite(identifier: string, text: string): Promise<string> {
    const { budget, markup } = this;
    budget.work(text.length);
    if (budget.shouldPause) await budget.pause();
    const field = this.fields.get(identifier);
    if (field === undefined) return text;
    const [highlight, summary] = [optionFor(field, markup.highlight), optionFor(field, markup.summary)];

    const words = await this.finderOf(field).find(text, summary !== undefined);
    const result = await (summary === undefined
      ? this.mark(text, { start: 0, end: text.length, words }, highlight)
      : this.summarize(text, words, summary, highlight));
    budget.free(words.length * WORD_BYTES);
    return result;
  }

  private async summarize(
    text: string,
    words: readonly Word[],
    summary: Summary,
    highlight: Highlight | undefined,
  ): Promise<string> {
    const fragments = await selectFragments(text, words, summary, this.budget);
    if (fragments.length === 0)
      return text.slice(0, words[summary.fragments * summary.wordsPerFragment - 1]?.end);
    let result = '';
    for (const fragment of fragments)
      result = this.append(result, (await this.mark(text, fragment, highlight)) + summary.separator);
    return result;
  }

  private finderOf(field: Field): WordFinder {
    const { finders, index } = this;
    if (!finders.has(field))
      finders.set(field, new WordFinder(index, this.root, index.fields.indexOf(field), this.budget));
    return finders.get(field)!;
  }

  /** Adjacent matches, which occur in Chinese and Japanese, share one pair of tags. */
  private async mark(text: string, fragment: Fragment, tags: Highlight | undefined): Promise<string> {
    let [result, copied, isOpen] = ['', fragment.start, false];
    await this.budget.forEach(fragment.words.entries(), ([at, { start, end, match }]) => {
      if (match === undefined || tags === undefined) return;
      if (!isOpen) result = this.append(result, text.slice(copied, start) + tags.open);
      const next = fragment.words[at + 1];
      isOpen = next?.match !== undefined && next.start === end;
      result = this.append(result, text.slice(start, end) + (isOpen ? '' : tags.close));
      copied = end;
    });
    return this.append(result, text.slice(copied, fragment.end));
  }

  /** Long tags or separators can make the result far larger than the document. */
  private append(result: string, part: string): string {
    this.budget.checkRoom(result.length + part.length);
    return result + this.budget.keep(part);
  }
}

function optionFor<Option extends Pick<Highlight, 'fields'>>(
  { name }: Field,
  option: Option | undefined,
): Option | undefined {
  return option?.fields.size === 0 || option?.fields.has(name) ? option : undefined;
}
