/** Parses the HIGHLIGHT and SUMMARIZE options of FT.SEARCH. */

import { CommandError } from '../../commands/core/command-spec.js';
import { type ArgumentReader, quote } from '../arguments.js';
import { findField, type IndexDefinition } from '../index/definition.js';

export interface Highlight {
  /** Empty for all TEXT fields. */
  fields: ReadonlySet<string>;
  open: string;
  close: string;
}

export interface Summary extends Pick<Highlight, 'fields'> {
  fragments: number;
  wordsPerFragment: number;
  separator: string;
}

export interface Markup {
  highlight?: Highlight | undefined;
  summary?: Summary | undefined;
}

/** Consumes the next option and returns true, if it is one of the two. */
export function acceptMarkup(input: ArgumentReader, markup: Markup): boolean {
  if (markup.highlight === undefined && input.accept('HIGHLIGHT')) markup.highlight = parseHighlight(input);
  else if (markup.summary === undefined && input.accept('SUMMARIZE')) markup.summary = parseSummary(input);
  else return false;
  return true;
}

function parseFields(input: ArgumentReader): ReadonlySet<string> {
  return new Set(input.accept('FIELDS') ? input.list('FIELDS') : []);
}

function parseHighlight(input: ArgumentReader): Highlight {
  const fields = parseFields(input);
  if (!input.accept('TAGS')) return { fields, open: '<b>', close: '</b>' };
  return { fields, open: input.text('TAGS'), close: input.text('TAGS') };
}

function parseSummary(input: ArgumentReader): Summary {
  const summary = { fields: parseFields(input), fragments: 3, wordsPerFragment: 20, separator: '... ' };
  for (;;) {
    if (input.accept('FRAGS')) summary.fragments = input.integer('FRAGS', 1);
    else if (input.accept('LEN')) summary.wordsPerFragment = input.integer('LEN', 1);
    else if (input.accept('SEPARATOR')) summary.separator = input.text('SEPARATOR');
    else return summary;
  }
}

export function hasMarkup({ highlight, summary }: Markup): boolean {
  return highlight !== undefined || summary !== undefined;
}

/** Tags and cuts would corrupt serialized JSON, so a JSON index must return plain values. */
export function checkMarkup(
  { highlight, summary }: Markup,
  index: IndexDefinition,
  returnsPlainValues: boolean,
): void {
  if (index.options.includes('NOHL') || index.options.includes('NOOFFSETS'))
    throw new CommandError('Cannot use HIGHLIGHT or SUMMARIZE on an index with NOHL or NOOFFSETS');
  if (index.keyType === 'JSON' && !returnsPlainValues)
    throw new CommandError('HIGHLIGHT and SUMMARIZE on a JSON index need RETURN, and dialect 1 or 2');
  for (const option of [highlight, summary])
    for (const name of option?.fields ?? [])
      if (findField(index, name) === undefined)
        throw new CommandError(`Property \`${quote(name)}\` is not in schema`);
}
