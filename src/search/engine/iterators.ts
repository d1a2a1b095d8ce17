/**
 * Iterators over the matching documents of one segment, in ascending order. `seek` may interrupt the task's step
 * (`search/storage/task.ts`), so each iterator keeps its progress, and continues when it is called again.
 */

import { Heap } from '../../util/heap.js';
import { maxOf, sumOf } from '../../util/lists.js';
import { isWithinSlop } from '../query/proximity.js';
import type { AndNode } from '../query/syntax.js';
import type { DocSet } from '../storage/doc-set.js';
import { END, type ListReader } from '../storage/list-reader.js';
import type { Task } from '../storage/task.js';
import type { WordScorer } from './scorers.js';

export type Distances = (readonly [name: string, distance: number])[];

export abstract class DocIterator {
  /** -1 before the first match, and `END` after the last. */
  doc = -1;

  /** `cost` is an upper bound on the number of matches. */
  constructor(readonly cost: number) {}

  /** Moves to the first match at or after `target`, unless it is already there, and returns it. */
  abstract seek(target: number): number;

  /** The number of matches, if it is known without iterating. */
  get count(): number | undefined {
    return undefined;
  }

  /** The parts that match the current document. */
  parts(): readonly DocIterator[] {
    return [];
  }

  score(): number {
    return 0;
  }

  /** The ascending positions of the matched words, if there are any. */
  positions(): readonly number[] | undefined {
    const lists = this.positionLists();
    return lists.length < 2 ? lists[0] : lists.flat().sort((a, b) => a - b);
  }

  addDistances(distances: Distances): Distances {
    for (const part of this.parts()) part.addDistances(distances);
    return distances;
  }

  positionLists(): readonly (readonly number[])[] {
    return this.parts()
      .map((part) => part.positions())
      .filter((list) => list !== undefined);
  }
}

export class AllIterator extends DocIterator {
  constructor(
    size: number,
    readonly dead?: DocSet,
  ) {
    super(size);
  }

  override get count(): number {
    return this.cost - (this.dead?.size ?? 0);
  }

  seek(target: number): number {
    let doc = Math.max(target, this.doc);
    while (doc < this.cost && this.dead?.has(doc)) doc++;
    this.doc = doc < this.cost ? doc : END;
    return this.doc;
  }
}

export class BitmapIterator extends DocIterator {
  constructor(
    readonly set: DocSet,
    private readonly yielded?: { readonly name: string; readonly distances: ReadonlyMap<number, number> },
  ) {
    super(set.size);
  }

  override get count(): number {
    return this.cost;
  }

  seek(target: number): number {
    if (target > this.doc) this.doc = this.set.next(target);
    return this.doc;
  }

  override addDistances(distances: Distances): Distances {
    if (this.yielded !== undefined)
      distances.push([this.yielded.name, this.yielded.distances.get(this.doc)!]);
    return distances;
  }
}

/** The entries of a list that are not hidden, and that `accepts` lets through. */
export class ListIterator extends DocIterator {
  private resumeAt = 0;

  constructor(
    private readonly task: Task,
    protected readonly list: ListReader,
    private readonly hidden: DocSet | undefined,
    private readonly accepts?: (list: ListReader) => boolean,
  ) {
    super(list.count);
  }

  override get count(): number | undefined {
    return this.hidden === undefined && this.accepts === undefined ? this.cost : undefined;
  }

  seek(target: number): number {
    const { list, hidden, accepts } = this;
    while (target > this.doc) {
      const doc = list.seek(Math.max(target, this.resumeAt));
      if (doc === END || (hidden?.has(doc) !== true && accepts?.(list) !== false)) this.doc = doc;
      else {
        this.resumeAt = doc + 1;
        this.task.tick();
      }
    }
    return this.doc;
  }
}

/** How one word of a query counts. */
export interface WordWeights {
  /** The weight of each field. A field that the query does not search has none. */
  readonly fields: readonly (number | undefined)[];
  readonly isRestricted: boolean;
  readonly score: WordScorer;
}

/** A payload consists of varints: the length of the document, and then the field and position of each occurrence. */
export class WordIterator extends ListIterator {
  constructor(
    task: Task,
    list: ListReader,
    hidden: DocSet | undefined,
    private readonly weights: WordWeights,
  ) {
    super(task, list, hidden, weights.isRestricted ? () => this.isInFields() : undefined);
  }

  override score(): number {
    const { list, weights } = this;
    const length = list.payload().varint();
    let frequency = 0;
    for (; list.at < list.end; list.varint()) frequency += weights.fields[list.varint()] ?? 0;
    return weights.score(frequency, length);
  }

  override positions(): readonly number[] {
    const { list, weights } = this;
    const positions: number[] = [];
    for (list.payload().varint(); list.at < list.end;) {
      const isSearched = weights.fields[list.varint()] !== undefined;
      const position = list.varint();
      if (isSearched) positions.push(position);
    }
    return positions;
  }

  private isInFields(): boolean {
    const { list, weights } = this;
    for (list.payload().varint(); list.at < list.end; list.varint())
      if (weights.fields[list.varint()] !== undefined) return true;
    return false;
  }
}

export class WeightedIterator extends DocIterator {
  constructor(
    private readonly child: DocIterator,
    private readonly weight: number,
  ) {
    super(child.cost);
  }

  seek(target: number): number {
    this.doc = this.child.seek(target);
    return this.doc;
  }

  override parts(): readonly DocIterator[] {
    return [this.child];
  }

  override score(): number {
    return this.weight * this.child.score();
  }
}

export class UnionIterator extends DocIterator {
  private readonly heap = new Heap<DocIterator>((a, b) => a.doc < b.doc);

  constructor(
    private readonly task: Task,
    children: readonly DocIterator[],
    private readonly takesBestScore: boolean,
  ) {
    super(sumOf(children, ({ cost }) => cost));
    for (const child of children) this.heap.push(child);
  }

  seek(target: number): number {
    const { heap } = this;
    for (let first = heap.first!; first.doc < target; first = heap.first!) {
      first.seek(target);
      heap.replaceFirst(first);
      this.task.tick();
    }
    this.doc = heap.first!.doc;
    return this.doc;
  }

  override parts(at = 0, found: DocIterator[] = []): readonly DocIterator[] {
    if (!this.isAtDoc(at)) return found;
    found.push(this.heap.items[at]!);
    this.parts(2 * at + 1, found);
    return this.parts(2 * at + 2, found);
  }

  override score(): number {
    if (!this.isAtDoc(1) && !this.isAtDoc(2)) return this.heap.first!.score();
    const scores = this.parts().map((part) => part.score());
    if (this.takesBestScore) return maxOf(scores);
    // The order of the heap must not affect the rounding, or equal documents would not tie.
    return (scores.length > 2 ? scores.sort((a, b) => a - b) : scores).reduce((sum, score) => sum + score);
  }

  private isAtDoc(at: number): boolean {
    return at < this.heap.items.length && this.heap.items[at]!.doc === this.doc;
  }
}

export interface Operand {
  readonly role: 'required' | 'not' | 'optional';
  readonly iterator: DocIterator;
}

/** The cheapest required operand proposes a document, and the others skip to it. */
export class IntersectionIterator extends DocIterator {
  private readonly required: readonly DocIterator[];
  private readonly others: readonly Operand[];
  private readonly slop: number | undefined;
  private candidate = 0;

  /** The operands are in the order of the query, and at least one is required. */
  constructor(
    private readonly task: Task,
    private readonly operands: readonly Operand[],
    private readonly node: AndNode,
  ) {
    const required = operands
      .filter(({ role }) => role === 'required')
      .map(({ iterator }) => iterator)
      .sort((a, b) => a.cost - b.cost);
    super(required[0]!.cost);
    this.required = required;
    this.others = operands.filter(({ role }) => role !== 'required');
    this.slop = (node.slop ?? -1) >= 0 ? node.slop : node.isInOrder ? Number.POSITIVE_INFINITY : undefined;
  }

  seek(target: number): number {
    if (target <= this.doc) return this.doc;
    this.candidate = Math.max(target, this.candidate);
    while (this.candidate !== END) {
      const next = this.check(this.candidate);
      if (next === this.candidate) break;
      this.candidate = next;
      this.task.tick();
    }
    this.doc = this.candidate;
    return this.doc;
  }

  override parts(): readonly DocIterator[] {
    return this.operands.map(({ iterator }) => iterator).filter(({ doc }) => doc === this.candidate);
  }

  override score(): number {
    let sum = 0;
    for (const { iterator } of this.operands) if (iterator.doc === this.doc) sum += iterator.score();
    return sum;
  }

  /** Returns the document if it matches, and otherwise the next one that might. */
  private check(doc: number): number {
    this.task.spend(this.operands.length);
    for (const iterator of this.required) if (iterator.seek(doc) !== doc) return iterator.doc;
    for (const { role, iterator } of this.others)
      if (iterator.seek(doc) === doc && role === 'not') return doc + 1;
    if (this.slop === undefined) return doc;
    const lists = this.positionLists();
    this.task.spend(sumOf(lists, ({ length }) => length));
    return isWithinSlop(lists, this.slop, this.node.isInOrder === true) ? doc : doc + 1;
  }
}

/** Visits the matches from `from` on, until `visit` returns false. Each visit is a step. */
export function forEachMatch(
  task: Task,
  iterator: DocIterator,
  visit: (doc: number) => unknown,
  from = 0,
): Promise<void> {
  let next = from;
  return task.repeat(() => {
    const doc = iterator.seek(next);
    if (doc === END || visit(doc) === false) return false;
    next = doc + 1;
    return true;
  });
}

export async function countMatches(task: Task, iterator: DocIterator): Promise<number> {
  let count = 0;
  if (iterator.count === undefined) await forEachMatch(task, iterator, () => count++);
  return iterator.count ?? count;
}
