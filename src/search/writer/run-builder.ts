/** Builds a base or a patch from documents in memory. */

import { borrowKey } from '../../slot/model/key-encoding.js';
import {
  isByName,
  maxPosition,
  minPosition,
  type Position,
  positionOfKey,
} from '../../slot/model/position.js';
import { invariant } from '../../util/assert.js';
import { parseNumber } from '../arguments.js';
import type { Field } from '../index/definition.js';
import {
  encodeNumber,
  endOfTag,
  hasColumn,
  parsePoint,
  sortTermOf,
  sortValueOf,
  TERM_BYTES_MAX,
  tagOf,
  truncateTerm,
} from '../index/field-values.js';
import type { Run, SectionName, Unit } from '../storage/run.js';
import type { RunWriter } from '../storage/run-writer.js';
import { buildCells } from './cell-writer.js';
import {
  type Change,
  type Content,
  hasField,
  INVALID,
  overridesIn,
  shownValue,
  valuesIn,
} from './content.js';
import { type EntryWriter, Inverter } from './inverter.js';
import type { WriteContext } from './settings.js';
import { TextBuilder } from './text-builder.js';

export interface RunEntry extends Change {
  readonly doc: number;
}

type LiveEntry = RunEntry & { readonly content: Content };

const ANCHOR_BYTES_MAX = 512;
const DOUBLE = Buffer.alloc(8);

/** Collects the lists of one section. */
class TermLists implements EntryWriter {
  private readonly inverter: Inverter;

  constructor(private readonly context: WriteContext) {
    this.inverter = new Inverter(context.random.u32());
  }

  add(term: string, doc: number): void {
    this.inverter.addOccurrence(this.inverter.termOf(term), doc);
  }

  write(section: SectionName): Promise<void> {
    return this.inverter.write(this.context, section, this);
  }

  writeEntry(pairs: Int32Array, from: number, to: number): number {
    let at = from;
    while (at < to && pairs[at] === pairs[from]) at += 2;
    this.context.out.add(pairs[from]!);
    return at;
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
    (entry) => entry.content && (entry.content === INVALID ? failed : live).push(entry as LiveEntry),
  );
  writeDocs(out, 'document/failed', failed);
  writeDocs(
    out,
    'document/deleted',
    entries.filter(({ content }) => content === undefined),
  );
  const isBase = live.every(({ fields }) => fields === 'new');
  const select = (unit: Unit, isInUnit: (field: number) => boolean): readonly LiveEntry[] => {
    if (isBase) return live;
    const selected = live.filter(({ fields }) => (fields as readonly number[]).some(isInUnit));
    writeDocs(out, `${unit}/replaced`, selected);
    return selected;
  };
  const textFields = index.fields.flatMap(({ type, flags }, at) =>
    type === 'TEXT' && !flags.includes('NOINDEX') ? at : [],
  );
  const texts = select('text', (field) => textFields.includes(field));
  await new TextBuilder(context, textFields, texts).write();
  if (index.rules?.scoreField !== undefined) await writeScores(context, texts);
  for (const [number, field] of index.fields.entries()) {
    const selected = select(number, (other) => other === number).filter((entry) =>
      hasField(entry.content, number),
    );
    if (selected.length === 0) continue;
    if (hasColumn(field)) await writeColumn(context, number, selected);
    if (field.flags.includes('NOINDEX')) continue;
    if (field.flags.includes('INDEXMISSING'))
      writeDocs(
        out,
        `${number}/missing`,
        selected.filter((entry) => valuesIn(index, entry.content, number).length === 0),
      );
    if (field.type === 'VECTOR')
      await buildCells(
        context,
        number,
        selected.flatMap((entry) =>
          valuesIn(index, entry.content, number).map((blob) => ({ doc: entry.doc, blob })),
        ),
        largest,
      );
    else if (field.type === 'GEOSHAPE') await writeShapes(context, number, selected);
    else if (field.type !== 'TEXT') await writeTerms(context, number, selected);
  }
  out.header.documents = entries.length;
  return out.finish();
}

/** The scores of SCORE_FIELD belong to the text unit, so a patch that replaces the text repeats them. */
async function writeScores({ index, task, out }: WriteContext, entries: readonly LiveEntry[]): Promise<void> {
  await task.forEach(entries, ({ doc, content }) => {
    const score = overridesIn(index, content)?.score;
    if (score !== undefined) out.addBytes(doc, DOUBLE, 0, DOUBLE.writeDoubleBE(score));
  });
  out.endSection('text/scores');
}

async function writeShapes(
  { index, task, out }: WriteContext,
  number: number,
  entries: readonly LiveEntry[],
): Promise<void> {
  await task.forEach(entries, ({ doc, content }) => {
    for (const shape of valuesIn(index, content, number)) out.add(doc, shape);
  });
  out.endSection(`${number}/shapes`);
}

function writeDocs(out: RunWriter, section: SectionName, entries: readonly RunEntry[]): void {
  for (const { doc } of entries) out.add(doc);
  out.endSection(section);
}

function termOf({ type }: Field, value: string): string {
  if (type === 'NUMERIC') return encodeNumber(parseNumber(value)!);
  const [longitude, latitude] = parsePoint(value)!;
  return encodeNumber(latitude) + encodeNumber(longitude);
}

async function writeTerms(
  context: WriteContext,
  number: number,
  entries: readonly LiveEntry[],
): Promise<void> {
  const { index, task } = context;
  const lists = new TermLists(context);
  const field = index.fields[number]!;
  let [entry, values, at, from] = [-1, [] as readonly string[], 0, 0];
  // A single document can have very many tags, so each term is a step.
  await task.repeat(() => {
    if (at === values.length) {
      if (++entry === entries.length) return false;
      values = valuesIn(index, entries[entry]!.content, number);
      at = 0;
      return true;
    }
    const value = values[at]!;
    const to = field.type === 'TAG' ? endOfTag(field, value, from) : value.length;
    const term = field.type === 'TAG' ? tagOf(field, value.slice(from, to)) : termOf(field, value);
    if (term !== undefined) lists.add(truncateTerm(term), entries[entry]!.doc);
    from = to === value.length ? 0 : to + 1;
    if (from === 0) at++;
    return true;
  });
  await lists.write(`${number}/terms`);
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
  const order = new TermLists(context);
  await task.forEach(entries, (entry) => {
    const shown = shownValue(entry.content, number);
    if (field.type === 'NUMERIC') {
      const single = parseNumber(shown ?? '');
      const { length } = valuesIn(index, entry.content, number);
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
  await order.write(`${number}/order`);
}

/** Writes the keys of a base, in ascending order. */
export class KeyWriter {
  extent: { anchor: string; first: Position; last: Position } | undefined;
  private lastKey: string | undefined;

  constructor(private readonly out: RunWriter) {}

  /** Returns the document's number. */
  add(key: string, position: Position): number {
    const { out } = this;
    invariant(key !== this.lastKey, 'a segment has two documents with the same key');
    this.lastKey = key;
    this.extent ??= { anchor: shortKeyAt(key, position), first: position, last: position };
    const { extent } = this;
    if (key.length < extent.anchor.length) extent.anchor = key;
    extent.first = minPosition(extent.first, position);
    extent.last = maxPosition(extent.last, position);
    out.scratch.latin1(key);
    out.addScratch(out.header.documents);
    return out.header.documents++;
  }
}

/** The anchor is part of the name of every row, so a long key is replaced by another one at the same position. */
function shortKeyAt(key: string, position: Position): string {
  if (isByName(position)) return position;
  if (key.length <= ANCHOR_BYTES_MAX) return key;
  for (let number = 0; ; number++)
    if (positionOfKey(borrowKey(String(number)), false) === position) return String(number);
}
