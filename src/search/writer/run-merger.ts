/** Merges runs. It reads each input once and in order, and keeps only the new numbers of the documents in memory. */

import type { Position } from '../../slot/model/position.js';
import { compareRanges } from '../../util/bytes.js';
import { Heap } from '../../util/heap.js';
import type { DocSet } from '../storage/doc-set.js';
import { Dictionary, END, ListReader } from '../storage/list-reader.js';
import { parseSectionName, type Run, type SectionKind, type SectionName } from '../storage/run.js';
import { Segment } from '../storage/segment.js';
import { type MergedLayer, mergeCells, renumber } from './cell-writer.js';
import type { MergePlan } from './merge-policy.js';
import type { KeyWriter } from './run-builder.js';
import type { WriteContext } from './settings.js';

/** The runs of a segment from `firstRun` on. */
export interface MergeInput {
  readonly segment: Segment;
  readonly firstRun: number;
  /** The new number of each document, or -1 to drop it. Undefined if the numbers stay. */
  readonly numbers?: Int32Array;
}

interface TermCursor extends MergedLayer {
  readonly dictionary: Dictionary;
  /** Where the current term is in the dictionary's bytes. */
  termFrom: number;
  termTo: number;
  list: ListReader;
  /** The new number of the list's current entry. */
  doc: number;
  /** The old number from which the list has yet to be read. */
  next: number;
}

/** Returns a key's position, or undefined to leave the key out. */
export type Placer = (key: string) => Position | undefined;

export interface MergeOutput {
  readonly segment: Segment;
  readonly inputs: readonly MergeInput[];
}

/** Returns undefined if no document is left. */
export async function merge(
  context: WriteContext,
  { segments, firstRun }: MergePlan,
  keys: KeyWriter,
  place: Placer,
): Promise<MergeOutput | undefined> {
  if (firstRun > 0) {
    const [segment] = segments as [Segment];
    const inputs = [{ segment, firstRun }];
    return {
      inputs,
      segment: segment.withRuns([...segment.runs.slice(0, firstRun), await mergeRuns(context, inputs)]),
    };
  }
  const inputs = await mergeKeys(context, segments, keys, place);
  return keys.extent && { inputs, segment: new Segment(keys.extent, [await mergeRuns(context, inputs)]) };
}

/** Writes the keys of a new base, and returns the inputs with which `mergeRuns` completes it. */
async function mergeKeys(
  { task, out, memory }: WriteContext,
  segments: readonly Segment[],
  keys: KeyWriter,
  place: Placer,
): Promise<readonly MergeInput[]> {
  const inputs: MergeInput[] = [];
  const heap = new Heap<{
    key: string;
    doc: number;
    list: ListReader;
    deleted: DocSet | undefined;
    numbers: Int32Array;
  }>((a, b) => a.key < b.key);
  for (const segment of segments) {
    const numbers = new Int32Array(segment.size).fill(-1);
    memory.resize(memory.bytes + numbers.byteLength);
    inputs.push({ segment, firstRun: 0, numbers });
    heap.push({
      key: '',
      doc: -1,
      list: await task.attempt(() => segment.openKeys(task)),
      deleted: await segment.deleted(task),
      numbers,
    });
  }
  await task.repeat(() => {
    const cursor = heap.first!;
    const { key, doc, list, deleted, numbers } = cursor;
    cursor.doc = list.seek(doc + 1);
    const position = doc < 0 || deleted?.has(doc) ? undefined : place(key);
    if (position !== undefined) numbers[doc] = keys.add(key, position);
    if (cursor.doc === END) heap.pop();
    else {
      cursor.key = list.name();
      heap.replaceFirst(cursor);
    }
    return heap.items.length > 0;
  });
  out.endSection('document/keys');
  return inputs;
}

/** The result is a base if the inputs start with their bases, and a patch otherwise. */
export async function mergeRuns(context: WriteContext, inputs: readonly MergeInput[]): Promise<Run> {
  const { task, out } = context;
  const isBase = inputs[0]!.firstRun === 0;
  const runs = inputs.flatMap(({ segment, firstRun }) => segment.runs.slice(firstRun));
  const skipped: readonly SectionKind[] = [
    'keys',
    'origin',
    'centroids',
    ...(isBase ? (['deleted', 'replaced'] as const) : []),
  ];
  let changedDocuments = 0;
  for (const section of new Set(
    runs.flatMap(({ header }) => Object.keys(header.sections) as SectionName[]),
  )) {
    const [unit, kind] = parseSectionName(section);
    if (skipped.includes(kind)) continue;
    const layers: MergedLayer[] = [];
    for (const { segment, firstRun, numbers } of inputs)
      for (const { run, hidden } of (await segment.layers(task, unit)).slice(firstRun))
        if (run.descriptorOf(section) !== undefined) layers.push({ run, hidden, numbers });
    if (kind === 'cells') await mergeCells(context, unit as number, layers);
    else {
      const entries = await new SectionMerger(context, section, layers).run();
      if (kind === 'deleted' || kind === 'replaced') changedDocuments = Math.max(changedDocuments, entries);
    }
  }
  if (!isBase) out.header.documents = changedDocuments;
  return out.finish();
}

function compareTerms(a: TermCursor, b: TermCursor): number {
  return compareRanges(a.dictionary.bytes, a.termFrom, a.termTo, b.dictionary.bytes, b.termFrom, b.termTo);
}

function hasEarlierTerm(a: TermCursor, b: TermCursor): boolean {
  return compareTerms(a, b) < 0;
}

class SectionMerger {
  private readonly terms = new Heap(hasEarlierTerm);
  /** The cursors that have entries of the current term, with the lowest document last. They are too few for a heap to pay off. */
  private readonly lists: TermCursor[] = [];
  /** The cursors that have yet to move to their next term. */
  private readonly exhausted: TermCursor[];
  private readonly countsWords: boolean;

  private entries = 0;

  constructor(
    private readonly context: WriteContext,
    private readonly section: SectionName,
    layers: readonly MergedLayer[],
  ) {
    const { task } = context;
    this.countsWords = section === 'text/lengths';
    this.exhausted = layers.map(({ run, hidden, numbers }) => ({
      run,
      hidden,
      numbers,
      dictionary: new Dictionary(task, run, section),
      termFrom: 0,
      termTo: 0,
      list: new ListReader(task, run),
      doc: -1,
      next: 0,
    }));
  }

  /** Returns the number of entries written. */
  async run(): Promise<number> {
    await this.context.task.repeat(() => this.step());
    this.context.out.endSection(this.section);
    return this.entries;
  }

  private step(): boolean {
    do {
      if (this.lists.length > 0) this.copyEntry();
      else if (!this.startTerm()) return false;
    } while (this.context.task.mayContinue());
    return true;
  }

  private copyEntry(): void {
    const {
      lists,
      context: { out },
    } = this;
    const cursor = lists[lists.length - 1]!;
    const { list } = cursor;
    if (cursor.doc >= 0) {
      if (this.countsWords) out.header.words += list.payload().varint();
      out.addBytes(cursor.doc, list.bytes, list.payload().at, list.end);
      this.entries++;
      cursor.doc = -1;
    }
    const doc = list.seek(cursor.next);
    cursor.next = doc + 1;
    if (doc === END) this.exhausted.push(lists.pop()!);
    else {
      cursor.doc = renumber(cursor, doc);
      let at = lists.length - 1;
      for (; at > 0 && lists[at - 1]!.doc < cursor.doc; at--) lists[at] = lists[at - 1]!;
      lists[at] = cursor;
    }
    if (lists.length === 0) out.endTerm(cursor.dictionary.bytes, cursor.termFrom, cursor.termTo);
  }

  private startTerm(): boolean {
    const { terms, exhausted } = this;

    for (; exhausted.length > 0; exhausted.pop()) {
      const cursor = exhausted[exhausted.length - 1]!;
      const { dictionary } = cursor;
      if (dictionary.seek(dictionary.number + 1) === END) continue;
      cursor.termTo = dictionary.payload().varint() + dictionary.at;
      cursor.termFrom = dictionary.at;
      terms.push(cursor);
    }
    const { first } = terms;
    if (first === undefined) return false;
    while (terms.items.length > 0 && compareTerms(terms.first!, first) === 0) {
      const cursor = terms.pop()!;
      cursor.list = cursor.dictionary.list();
      cursor.next = 0;
      this.lists.push(cursor);
    }
    return true;
  }
}
