/**
 * Arrays and objects that are too large for a cell: each of their elements lies in a row (storage-format.ts), found and changed by itself.
 */
import type { Change, Ordered, Pair } from '../../slot/model/txn.js';
import { type RankRange, within } from '../collections/collection.js';
import { FIRST_LABEL, LABELS_END, labelsBetween, labelsIn, windowAround } from './order-labels.js';
import {
  decodeMember,
  elementBounds,
  elementKey,
  encodeMember,
  labelBytes,
  labelOf,
  nameKey,
  type Reference,
} from './storage-format.js';
import { isContainer, type Json, type JsonArray, type JsonObject } from './values.js';

/** The document that a large value is a part of. */
export interface Shelf {
  readonly rows: Ordered;
  /** The ranks of a container's elements. */
  rangeOf(id: number): RankRange;
  /** The value in an element's row. */
  valueIn(row: Pair, isMember: boolean): Json;
  /** Another value for the element. */
  put(row: Pair, isMember: boolean, value: Json): void;
  /** Stores a new value; what is too large for a cell gets rows. */
  slotOf(value: Json): Buffer;
  write(changes: readonly Change[]): void;
  /** With all that lies below them. */
  removeElements(rows: readonly Pair[], isMember: boolean): void;
  /** undefined: what is stored may not be true any more. */
  textBehind(reference: Reference): string | undefined;
  /** Elements have other keys from now on. */
  rekey(moves: readonly Move[]): void;
}

export interface Move {
  readonly from: Buffer;
  readonly to: Buffer;
}

export class LargeArray implements JsonArray, Reference {
  readonly kind = 'array';

  constructor(
    private readonly shelf: Shelf,
    readonly id: number,
  ) {}

  storedText(): string | undefined {
    return this.shelf.textBehind(this);
  }

  get length(): number {
    const { from, to } = this.shelf.rangeOf(this.id);
    return to - from;
  }

  at(index: number): Json {
    return this.shelf.valueIn(this.row(index), false);
  }

  *slice(from: number, to: number): Iterable<Json> {
    const start = this.shelf.rangeOf(this.id).from;
    for (const row of within(this.shelf.rows, { from: start + from, to: start + to }))
      yield this.shelf.valueIn(row, false);
  }

  set(index: number, value: Json): void {
    this.shelf.put(this.row(index), false, value);
  }

  insert(index: number, values: readonly Json[]): void {
    if (values.length === 0) return;
    const { shelf, id } = this;
    const [beforeLeft, left, right, behindRight] = [-2, -1, 0, 1].map((away) => this.labelAt(index + away));
    const labels =
      labelsBetween({ beforeLeft, left, right, behindRight }, values.length) ??
      this.makeRoom(left ?? 0, index, values.length);
    const slots = values.map((value) => shelf.slotOf(value));
    shelf.write(slots.map((value, i) => ({ key: elementKey(id, labels[i]!), value })));
  }

  remove(indexes: readonly number[]): void {
    const start = this.shelf.rangeOf(this.id).from;
    this.shelf.rows.prefetchRanks(indexes.map((index) => start + index));
    this.shelf.removeElements(
      indexes.map((index) => this.row(index)),
      false,
    );
  }

  private row(index: number): Pair {
    return this.shelf.rows.at(this.shelf.rangeOf(this.id).from + index)!;
  }

  /** undefined: the array has no such element. */
  private labelAt(index: number): number | undefined {
    return index < 0 || index >= this.length ? undefined : labelOf(this.row(index).key);
  }

  /** Moves elements apart around `left`, and answers labels for `count` new ones before the element `index`. */
  private makeRoom(left: number, index: number, count: number): readonly number[] {
    const { shelf, id } = this;
    const { rows } = shelf;
    const rankOf = (label: number): number =>
      rows.below(label < LABELS_END ? elementKey(id, label) : elementBounds(id)[1]);
    const window = windowAround(left, count, ({ from, to }) => rankOf(to) - rankOf(from));
    const first = rankOf(window.from);
    const crowd = [...within(rows, { from: first, to: rankOf(window.to) })];
    const labels = labelsIn(window, crowd.length + count);
    const before = shelf.rangeOf(id).from + index - first;
    const moves = crowd.map(({ key }, i) => ({
      from: key,
      to: elementKey(id, labels[i < before ? i : i + count]!),
    }));
    shelf.write([
      ...moves.map(({ from }) => ({ key: from, value: undefined })),
      ...moves.map(({ to }, i) => ({ key: to, value: crowd[i]!.value })),
    ]);
    shelf.rekey(moves);
    return labels.slice(before, before + count);
  }
}

export class LargeObject implements JsonObject, Reference {
  readonly kind = 'object';

  constructor(
    private readonly shelf: Shelf,
    readonly id: number,
  ) {}

  storedText(): string | undefined {
    return this.shelf.textBehind(this);
  }

  get size(): number {
    const { from, to } = this.shelf.rangeOf(this.id);
    return to - from;
  }

  get(name: string): Json | undefined {
    const row = this.row(name);
    return row && this.shelf.valueIn(row, true);
  }

  *members(): Iterable<readonly [string, Json]> {
    for (const row of within(this.shelf.rows, this.shelf.rangeOf(this.id)))
      yield [decodeMember(row.value).name, this.shelf.valueIn(row, true)];
  }

  set(name: string, value: Json): void {
    const { shelf, id } = this;
    const row = this.row(name);
    if (row !== undefined) return shelf.put(row, true, value);
    const { from, to } = shelf.rangeOf(id);
    const label = from === to ? FIRST_LABEL : labelOf(shelf.rows.at(to - 1)!.key) + 1;
    const slot = shelf.slotOf(value);
    shelf.write([
      { key: nameKey(id, name), value: labelBytes(label) },
      { key: elementKey(id, label), value: encodeMember(name, slot) },
    ]);
  }

  remove(names: readonly string[]): void {
    const rows = names.map((name) => this.row(name)).filter((row) => row !== undefined);
    this.shelf.removeElements(rows, true);
  }

  private row(name: string): Pair | undefined {
    const label = this.shelf.rows.get(nameKey(this.id, name));
    if (label === undefined) return undefined;
    const key = elementKey(this.id, labelOf(label));
    return { key, value: this.shelf.rows.get(key)! };
  }
}

export function isLarge(value: Json): value is LargeArray | LargeObject {
  return isContainer(value) && (value instanceof LargeArray || value instanceof LargeObject);
}

/** Loads what reading these whole will need, a level of the document at a time. */
export function loadAll(
  rows: Ordered,
  containers: readonly Reference[],
  referencesIn: (row: Pair, isMember: boolean) => Reference | undefined,
): void {
  for (let level = containers; level.length > 0; ) {
    rows.getAll(level.flatMap(({ id }) => elementBounds(id)));
    const ranges = level.map(({ id }) => {
      const [from, to] = elementBounds(id);
      return { from: rows.below(from), to: rows.below(to) };
    });
    rows.prefetchRanks(
      ranges.flatMap(({ from, to }) => Array.from({ length: to - from }, (_, i) => from + i)),
    );
    const next: Reference[] = [];
    ranges.forEach((range, i) => {
      for (const row of within(rows, range)) {
        const found = referencesIn(row, level[i]!.kind === 'object');
        if (found !== undefined) next.push(found);
      }
    });
    level = next;
  }
}
