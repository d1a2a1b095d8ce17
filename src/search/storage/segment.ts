/**
 * A *segment* is an immutable set of documents, numbered in the order of their keys. Its first run, the *base*, has all
 * of them. Each later run is a *patch*, which deletes documents or replaces some of their units. An entry is *hidden*
 * if a later run has done either.
 */

import type { Position } from '../../slot/model/position.js';
import { sumOf } from '../../util/lists.js';
import { DocSet } from './doc-set.js';
import { forEachInList, type ListReader, openList } from './list-reader.js';
import type { Run, SectionKind, SectionName, Unit } from './run.js';
import type { Task } from './task.js';

/** The documents that a query sees in one run. */
export interface Layer {
  readonly run: Run;
  readonly hidden: DocSet | undefined;
}

interface Mask {
  readonly hidden: DocSet | undefined;
  /** The total length of the hidden text. */
  readonly words: number;
}

/** Where a segment's keys are in the table. */
export interface Extent {
  /** A key at the position of one of the documents, which names the segment's runs. */
  readonly anchor: string;
  readonly first: Position;
  /** Inclusive. */
  readonly last: Position;
}

export interface Statistics {
  readonly documents: number;
  readonly failures: number;
  readonly words: number;
}

/** For each patch: what it and the patches before it hide in an earlier run. A new patch thus adds only its own entries. */
const masks = new WeakMap<Run, WeakMap<Run, Map<Unit, Mask>>>();

export class Segment {
  readonly bytes: number;
  private readonly layersByUnit = new Map<Unit, readonly Layer[]>();
  private summary: (Statistics & { readonly dead: DocSet | undefined }) | undefined;

  constructor(
    readonly extent: Extent,
    readonly runs: readonly Run[],
  ) {
    this.bytes = sumOf(runs, ({ header }) => header.bytes);
  }

  get base(): Run {
    return this.runs[0]!;
  }

  /** Includes the documents that are deleted or could not be indexed. */
  get size(): number {
    return this.base.header.documents;
  }

  has(section: SectionName): boolean {
    return this.runs.some((run) => run.descriptorOf(section) !== undefined);
  }

  withRuns(runs: readonly Run[]): Segment {
    return new Segment(this.extent, runs);
  }

  openKeys(task: Task): ListReader {
    return openList(task, this.base, 'document/keys');
  }

  /** Returns one layer for each run. */
  async layers(task: Task, unit: Unit): Promise<readonly Layer[]> {
    const known = this.layersByUnit.get(unit);
    if (known !== undefined) return known;
    const layers: Layer[] = [];
    for (const [at, run] of this.runs.entries())
      layers.push({ run, hidden: (await this.maskOf(task, at, unit)).hidden });
    this.layersByUnit.set(unit, layers);
    return layers;
  }

  async deleted(task: Task): Promise<DocSet | undefined> {
    return (await this.maskOf(task, 0, 'document')).hidden;
  }

  /** `dead` has the documents that no query matches. */
  async summarize(task: Task): Promise<Statistics & { readonly dead: DocSet | undefined }> {
    if (this.summary !== undefined) return this.summary;
    const deleted = await this.deleted(task);
    const dead = this.has('document/failed') ? new DocSet(this.size, deleted) : deleted;
    await forEachInList(task, this.base, 'document/failed', ({ number }) => dead!.add(number));
    let words = 0;
    for (const [at, { header }] of this.runs.entries())
      if (header.words > 0) words += header.words - (await this.maskOf(task, at, 'text')).words;
    const deadCount = dead?.size ?? 0;
    this.summary = {
      dead,
      words,
      documents: this.size - deadCount,
      failures: deadCount - (deleted?.size ?? 0),
    };
    return this.summary;
  }

  private async maskOf(task: Task, at: number, unit: Unit): Promise<Mask> {
    const run = this.runs[at]!;
    let mask: Mask = { hidden: undefined, words: 0 };
    for (const patch of this.runs.slice(at + 1)) {
      const byUnit = masks
        .getOrInsertComputed(patch, () => new WeakMap())
        .getOrInsertComputed(run, () => new Map());
      mask = byUnit.get(unit) ?? (await this.extendMask(task, mask, run, patch, unit));
      byUnit.set(unit, mask);
    }
    return mask;
  }

  private async extendMask(task: Task, mask: Mask, run: Run, patch: Run, unit: Unit): Promise<Mask> {
    const sections = (['document/deleted', `${unit}/replaced`] as const).filter(
      (name) => patch.descriptorOf(name) !== undefined,
    );
    if (sections.length === 0) return mask;
    const hidden = new DocSet(this.size, mask.hidden);
    let { words } = mask;
    for (const section of sections) {
      const lengths = await task.attempt(() => openList(task, run, `${unit}/lengths`));
      await forEachInList(task, patch, section, ({ number }) => {
        if (!hidden.has(number) && lengths.seek(number) === number) words += lengths.payload().varint();
        hidden.add(number);
      });
    }
    return { hidden, words };
  }
}

/** Reads a section that has at most one entry for each document. It is fastest for ascending documents. */
export class Column {
  private previous = 0;

  static async open(task: Task, segment: Segment, unit: Unit, kind: SectionKind): Promise<Column> {
    const layers = (await segment.layers(task, unit)).filter(
      ({ run }) => run.descriptorOf(`${unit}/${kind}`) !== undefined,
    );
    return new Column(
      layers,
      await task.attempt(() => layers.map(({ run }) => openList(task, run, `${unit}/${kind}`))),
    );
  }

  private constructor(
    private readonly layers: readonly Layer[],
    private readonly lists: readonly ListReader[],
  ) {}

  /** Returns a reader that is at the document's entry, if there is one. */
  find(doc: number): ListReader | undefined {
    const { layers, lists } = this;
    if (doc < this.previous) for (const list of lists) list.jump(doc);
    this.previous = doc;
    for (let at = 0; at < lists.length; at++)
      if (layers[at]!.hidden?.has(doc) !== true && lists[at]!.seek(doc) === doc) return lists[at];
    return undefined;
  }
}
