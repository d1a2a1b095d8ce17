/** Builds a base or a patch from documents in memory. */

import { maxPosition, minPosition, type Position } from '../../slot/model/position.js';
import { parseNumber } from '../arguments.js';
import type { Field } from '../index/definition.js';
import {
  encodeNumber,
  hasColumn,
  parsePoint,
  sortTermOf,
  sortValueOf,
  TERM_BYTES_MAX,
  tagsOf,
  truncateTerm,
} from '../index/field-values.js';
import type { Run, SectionName, Unit } from '../storage/run.js';
import type { RunWriter } from '../storage/run-writer.js';
import { sortInSteps } from '../storage/sorting.js';
import { buildCells } from './cell-writer.js';
import { type Change, type Content, isIndexable, shownValue } from './content.js';
import type { WriteContext } from './settings.js';
import { TextBuilder } from './text-builder.js';

export interface RunEntry extends Change {
  readonly doc: number;
}

type LiveEntry = RunEntry & { readonly content: Content };

const DOUBLE = Buffer.alloc(8);

/** Collects the lists of one section. */
class TermLists {
  private readonly lists = new Map<string, number[]>();

  add(term: string, doc: number): void {
    const docs = this.lists.get(term);
    if (docs === undefined) this.lists.set(term, [doc]);
    else if (docs[docs.length - 1] !== doc) docs.push(doc);
  }

  async write({ task, out }: WriteContext, section: SectionName): Promise<void> {
    if (this.lists.size === 0) return;
    await task.forEach(await sortInSteps([...this.lists.keys()], task.pause), (term) => {
      for (const doc of this.lists.get(term)!) out.add(doc);
      out.endTerm(term);
    });
    out.endSection(section);
  }
}

/** The entries must ascend. `largest` is the base whose vector origins the new run should share if they fit. */
export async function buildRun(
  context: WriteContext,
  entries: readonly RunEntry[],
  largest: Run | undefined,
): Promise<Run> {
  const { index, task, out } = context;
  const [live, failed]: [LiveEntry[], RunEntry[]] = [[], []];
  await task.forEach(
    entries,
    (entry) => entry.content && (isIndexable(index, entry.content) ? live : failed).push(entry as LiveEntry),
  );
  writeDocs(out, 'document/failed', failed);
  writeDocs(
    out,
    'document/deleted',
    entries.filter(({ content }) => content === undefined),
  );
  const select = (unit: Unit, isInUnit: (field: number) => boolean): readonly LiveEntry[] => {
    const selected = live.filter(({ fields }) => typeof fields === 'string' || fields.some(isInUnit));
    writeDocs(
      out,
      `${unit}/replaced`,
      selected.filter(({ fields }) => typeof fields !== 'string'),
    );
    return selected;
  };
  const textFields = index.fields.flatMap(({ type, flags }, at) =>
    type === 'TEXT' && !flags.includes('NOINDEX') ? at : [],
  );
  const text = new TextBuilder(context);
  await task.forEach(
    select('text', (field) => textFields.includes(field)),
    (entry) => {
      for (const field of textFields) text.add(entry.doc, field, valuesOf(entry, field) ?? []);
    },
  );
  await text.write();
  for (const [number, field] of index.fields.entries()) {
    const selected = select(number, (other) => other === number).filter(
      (entry) => valuesOf(entry, number) !== undefined,
    );
    if (selected.length === 0) continue;
    if (hasColumn(field)) await writeColumn(context, number, selected);
    if (field.flags.includes('NOINDEX')) continue;
    if (field.flags.includes('INDEXMISSING'))
      writeDocs(
        out,
        `${number}/missing`,
        selected.filter((entry) => valuesOf(entry, number)!.length === 0),
      );
    if (field.type === 'VECTOR')
      await buildCells(
        context,
        number,
        selected.flatMap((entry) => valuesOf(entry, number)!.map((blob) => ({ doc: entry.doc, blob }))),
        largest,
      );
    else if (field.type !== 'TEXT') await writeTerms(context, number, selected);
  }
  out.header.documents = entries.length;
  return out.finish();
}

function valuesOf({ content }: LiveEntry, field: number): readonly string[] | undefined {
  return content.values[field] as readonly string[] | undefined;
}

function writeDocs(out: RunWriter, section: SectionName, entries: readonly RunEntry[]): void {
  for (const { doc } of entries) out.add(doc);
  out.endSection(section);
}

function termsOf(field: Field, value: string): readonly string[] {
  if (field.type === 'TAG') return tagsOf(field, value).map(truncateTerm);
  if (field.type === 'NUMERIC') return [encodeNumber(parseNumber(value)!)];
  const [longitude, latitude] = parsePoint(value)!;
  return [encodeNumber(latitude) + encodeNumber(longitude)];
}

async function writeTerms(
  context: WriteContext,
  number: number,
  entries: readonly LiveEntry[],
): Promise<void> {
  const { index, task } = context;
  const lists = new TermLists();
  await task.forEach(entries, (entry) => {
    for (const value of valuesOf(entry, number)!) {
      for (const term of termsOf(index.fields[number]!, value)) lists.add(term, entry.doc);
      task.spend(value.length);
    }
  });
  await lists.write(context, `${number}/terms`);
}

/** A document is *irregular* if the column has only a part of its value: the first of several numbers, or the start of a long text. */
async function writeColumn(
  context: WriteContext,
  number: number,
  entries: readonly LiveEntry[],
): Promise<void> {
  const { index, task, out } = context;
  const field = index.fields[number]!;
  const irregular: RunEntry[] = [];
  const order = new TermLists();
  await task.forEach(entries, (entry) => {
    const shown = shownValue(entry.content, number);
    if (field.type === 'NUMERIC') {
      const single = parseNumber(shown ?? '');
      const { length } = valuesOf(entry, number)!;
      if (shown === undefined ? length > 0 : single === undefined || length !== 1) irregular.push(entry);
      const first = single ?? Number(sortValueOf(field, shown));
      if (!Number.isNaN(first)) out.addBytes(entry.doc, DOUBLE, 0, DOUBLE.writeDoubleBE(first));
    } else if (shown !== undefined) {
      if (shown.length > TERM_BYTES_MAX) irregular.push(entry);
      if (field.flags.includes('SORTABLE')) order.add(sortTermOf(index, field, shown), entry.doc);
      out.add(entry.doc, truncateTerm(shown));
    }
  });
  out.endSection(`${number}/values`);
  writeDocs(out, `${number}/irregular`, irregular);
  await order.write(context, `${number}/order`);
}

/** Writes the keys of a base, in ascending order. */
export class KeyWriter {
  extent: { anchor: string; first: Position; last: Position } | undefined;

  constructor(private readonly out: RunWriter) {}

  /** Returns the document's number. */
  add(key: string, position: Position): number {
    const { out } = this;
    this.extent ??= { anchor: key, first: position, last: position };
    const { extent } = this;
    if (key.length < extent.anchor.length) extent.anchor = key;
    extent.first = minPosition(extent.first, position);
    extent.last = maxPosition(extent.last, position);
    out.scratch.latin1(key);
    out.addScratch(out.header.documents);
    return out.header.documents++;
  }
}
