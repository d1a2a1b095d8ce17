/** Finds a page of sorted results by walking the sort field's dictionaries, so that its cost hardly depends on the index's size. */

import { sumOf } from '../../util/lists.js';
import { HIT_BYTES } from '../query/loading.js';
import type { DocSet } from '../storage/doc-set.js';
import { Dictionary, END, type ListReader } from '../storage/list-reader.js';
import type { SectionName } from '../storage/run.js';
import { compareNaturally, TopItems } from '../storage/sorting.js';
import type { Task } from '../storage/task.js';
import type { DocRef, MatchSet } from './match-set.js';
import type { Snapshot } from './snapshot.js';

/** A smaller offset is not worth skipping in bulk. */
const SKIPPED_MIN = 128;
/** The walk may visit this many entries beyond its share, which is one for each match. */
const SPARE_VISITS = 64;

export interface SortedDoc extends DocRef {
  readonly term: string;
  readonly key: string;
}

/** The terms of one run that the walk has yet to pass are those between two ranks. */
interface Cursor extends MatchSet {
  readonly dictionary: Dictionary;
  readonly hidden: DocSet | undefined;
  from: number;
  to: number;
}

export class SortedWalk {
  private readonly task: Task;
  private cursors: Cursor[] = [];
  private visitsLeft = 0;

  constructor(
    private readonly snapshot: Snapshot,
    private readonly field: number,
    private readonly isDescending: boolean,
  ) {
    this.task = snapshot.task;
  }

  /** The section whose terms are the sort values, if there is one. */
  get section(): SectionName | undefined {
    const {
      field,
      snapshot: { index, segments },
    } = this;
    const { type, flags } = index.fields[field]!;
    if (type !== 'NUMERIC') return flags.includes('SORTABLE') ? `${field}/order` : undefined;
    return flags.includes('NOINDEX') || segments.some((segment) => segment.has(`${field}/irregular`))
      ? undefined
      : `${field}/terms`;
  }

  /** Returns undefined if the matches are too sparse for a walk, or if the page has documents that lack the field. */
  async page(
    sets: readonly MatchSet[],
    offset: number,
    count: number,
  ): Promise<readonly SortedDoc[] | undefined> {
    const { task, section } = this;
    const total = sumOf(sets, (set) => set.count);
    if (offset >= total) return [];
    for (const set of sets)
      for (const { run, hidden } of await set.segment.layers(task, this.field)) {
        const dictionary = new Dictionary(task, run, section!);
        this.cursors.push({ ...set, dictionary, hidden, from: 0, to: dictionary.last + 1 });
      }
    this.visitsLeft = total + SPARE_VISITS;
    const rest = await this.skip(offset);
    const wanted = rest + Math.min(count, total - offset);
    this.snapshot.memory.grow(wanted * HIT_BYTES);
    const top = new TopItems<SortedDoc>(
      wanted,
      (a, b) => this.compare(a.term, b.term) || compareNaturally(a.key, b.key),
    );
    for (const cursor of this.cursors) await this.walk(cursor, top);
    return this.visitsLeft < 0 || top.worst === undefined
      ? undefined
      : (await top.sorted(task.pause)).slice(rest);
  }

  private compare(a: string, b: string): number {
    return this.isDescending ? compareNaturally(b, a) : compareNaturally(a, b);
  }

  /** Moves the dictionary to the term of the entry that has `skipped` others before it. */
  private termAt({ dictionary, from, to }: Cursor, skipped: number): string {
    dictionary.jump(this.isDescending ? Math.max(from, to - 1 - skipped) : Math.min(to - 1, from + skipped));
    return dictionary.name();
  }

  /**
   * Passes most of the first `offset` matches, and returns how many are left. Each run looks ahead by its share of them. No
   * more than `offset` entries precede the earliest of those terms, so they only have to be counted.
   */
  private async skip(offset: number): Promise<number> {
    let rest = offset;
    while (rest >= SKIPPED_MIN && this.visitsLeft >= 0) {
      this.cursors = this.cursors.filter(({ from, to }) => from < to);
      const entries = sumOf(this.cursors, ({ from, to }) => to - from);
      if (entries <= rest) break;
      const terms: string[] = [];
      await this.task.forEach(this.cursors, (cursor) =>
        terms.push(this.termAt(cursor, Math.floor((rest * (cursor.to - cursor.from)) / entries))),
      );
      const pivot = terms.reduce((a, b) => (this.compare(a, b) <= 0 ? a : b));
      for (const bound of this.isDescending ? [`${pivot}\0`, pivot] : [pivot, `${pivot}\0`]) {
        const passed = await this.advance(bound, rest);
        if (passed === undefined) return rest;
        rest -= passed;
      }
    }
    return rest;
  }

  /** Moves all cursors to the bound and returns the number of matches that they passed, unless that exceeds `limit`. */
  private async advance(bound: string, limit: number): Promise<number | undefined> {
    const ranks: number[] = [];
    await this.task.forEach(this.cursors, ({ dictionary }) => ranks.push(dictionary.rankOf(bound)));
    let passed = 0;
    for (const [at, cursor] of this.cursors.entries()) {
      const [from, to] = this.isDescending ? [ranks[at]!, cursor.to] : [cursor.from, ranks[at]!];
      if (cursor.docs === undefined && cursor.hidden === undefined) passed += to - from;
      else
        await cursor.dictionary.forEachEntry(
          from,
          to,
          ({ number }) => void (isMatch(cursor, number) ? passed++ : this.visitsLeft--),
        );
    }
    if (passed > limit) return undefined;
    for (const [at, cursor] of this.cursors.entries()) cursor[this.isDescending ? 'to' : 'from'] = ranks[at]!;
    return passed;
  }

  /** A run's entries are in the order of the results, so the first one that is not good enough ends it. */
  private async walk(cursor: Cursor, top: TopItems<SortedDoc>): Promise<void> {
    const { segment, dictionary } = cursor;
    const keys = await this.task.attempt(() => segment.openKeys(this.task));
    let [term, next] = ['', 0];
    let list: ListReader | undefined;
    await this.task.repeat(() => {
      const doc = list?.seek(next) ?? END;
      if (doc === END) {
        if (cursor.from >= cursor.to) return false;
        [term, list, next] = [this.termAt(cursor, 0), dictionary.list(), 0];
        if (this.isDescending) cursor.to -= list.count;
        else cursor.from += list.count;
        return top.worst === undefined || this.compare(term, top.worst.term) <= 0;
      }
      if (isMatch(cursor, doc)) {
        keys.jump(doc);
        if (!top.add({ segment, doc, term, key: keys.name() })) return false;
      }
      next = doc + 1;
      return --this.visitsLeft >= 0;
    });
  }
}

function isMatch({ docs, hidden }: Cursor, doc: number): boolean {
  return hidden?.has(doc) !== true && docs?.has(doc) !== false;
}
