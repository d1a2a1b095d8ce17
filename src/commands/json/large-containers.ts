/**
 * JSON arrays and objects that are too large to store inline. Each element has its own row
 * (`commands/json/storage-format.ts`), so it can be read and changed individually.
 */
import type { Change, Ordered, Pair } from '../../slot/model/txn.js';
import { elementsInRange, type RankRange } from '../collections/collection.js';
import { FIRST_LABEL, findRelabelWindow, LABELS_END, labelsBetween, spreadLabels } from './order-labels.js';
import {
  type ContainerRef,
  decodeLabel,
  decodeMember,
  elementBounds,
  elementKey,
  encodeLabel,
  encodeMember,
  nameKey,
} from './storage-format.js';
import { isContainer, type Json, type JsonArray, type JsonObject } from './values.js';

/** The operations that a large array or object needs from the document that contains it. */
export interface ContainerStore {
  readonly rows: Ordered;
  /** Returns the ranks of the rows that hold a container's elements. */
  elementRange(id: number): RankRange;
  /** Returns the value in an element's row. */
  readElement(row: Pair, isMember: boolean): Json;
  /** Replaces the value of an element. */
  put(row: Pair, isMember: boolean, value: Json): void;
  /**
   * Returns the encoded form of a new value, and writes rows for any parts that are too large to store
   * inline.
   */
  storeValue(value: Json): Buffer;
  write(changes: readonly Change[]): void;
  /** Removes elements, including everything nested in them. */
  removeElements(rows: readonly Pair[], isMember: boolean): void;
  /**
   * Returns a container's stored JSON text, or undefined if the document is editable and the text may be
   * stale.
   */
  containerText(reference: ContainerRef): string | undefined;
  /** Records that elements have moved to new row keys. */
  rekey(moves: readonly KeyMove[]): void;
}

export interface KeyMove {
  readonly from: Buffer;
  readonly to: Buffer;
}

export class LargeArray implements JsonArray, ContainerRef {
  readonly kind = 'array';

  constructor(
    private readonly store: ContainerStore,
    readonly id: number,
  ) {}

  storedText(): string | undefined {
    return this.store.containerText(this);
  }

  get length(): number {
    const { from, to } = this.store.elementRange(this.id);
    return to - from;
  }

  at(index: number): Json {
    return this.store.readElement(this.row(index), false);
  }

  *slice(from: number, to: number): Iterable<Json> {
    const start = this.store.elementRange(this.id).from;
    for (const row of elementsInRange(this.store.rows, { from: start + from, to: start + to }))
      yield this.store.readElement(row, false);
  }

  set(index: number, value: Json): void {
    this.store.put(this.row(index), false, value);
  }

  insert(index: number, values: readonly Json[]): void {
    if (values.length === 0) return;
    const { store, id } = this;
    const [beforeLeft, left, right, afterRight] = [-2, -1, 0, 1].map((offset) =>
      this.labelAt(index + offset),
    );
    const labels =
      labelsBetween({ beforeLeft, left, right, afterRight }, values.length) ??
      this.relabel(left ?? 0, index, values.length);
    const encodedValues = values.map((value) => store.storeValue(value));
    store.write(encodedValues.map((value, i) => ({ key: elementKey(id, labels[i]!), value })));
  }

  remove(indexes: readonly number[]): void {
    const start = this.store.elementRange(this.id).from;
    this.store.rows.prefetchRanks(indexes.map((index) => start + index));
    this.store.removeElements(
      indexes.map((index) => this.row(index)),
      false,
    );
  }

  private row(index: number): Pair {
    return this.store.rows.at(this.store.elementRange(this.id).from + index)!;
  }

  /** Returns the label of an element, or undefined if `index` is out of range. */
  private labelAt(index: number): number | undefined {
    return index < 0 || index >= this.length ? undefined : decodeLabel(this.row(index).key);
  }

  /**
   * Spreads out the elements around the label `left`. Returns labels for `count` new elements before the
   * element at `index`.
   */
  private relabel(left: number, index: number, count: number): readonly number[] {
    const { store, id } = this;
    const { rows } = store;
    const rankOf = (label: number): number =>
      rows.countBelow(label < LABELS_END ? elementKey(id, label) : elementBounds(id)[1]);
    const window = findRelabelWindow(left, count, ({ from, to }) => rankOf(to) - rankOf(from));
    const first = rankOf(window.from);
    const windowRows = [...elementsInRange(rows, { from: first, to: rankOf(window.to) })];
    const labels = spreadLabels(window, windowRows.length + count);
    const before = store.elementRange(id).from + index - first;
    const moves = windowRows.map(({ key }, i) => ({
      from: key,
      to: elementKey(id, labels[i < before ? i : i + count]!),
    }));
    store.write([
      ...moves.map(({ from }) => ({ key: from, value: undefined })),
      ...moves.map(({ to }, i) => ({ key: to, value: windowRows[i]!.value })),
    ]);
    store.rekey(moves);
    return labels.slice(before, before + count);
  }
}

export class LargeObject implements JsonObject, ContainerRef {
  readonly kind = 'object';

  constructor(
    private readonly store: ContainerStore,
    readonly id: number,
  ) {}

  storedText(): string | undefined {
    return this.store.containerText(this);
  }

  get size(): number {
    const { from, to } = this.store.elementRange(this.id);
    return to - from;
  }

  get(name: string): Json | undefined {
    const row = this.row(name);
    return row && this.store.readElement(row, true);
  }

  *members(): Iterable<readonly [string, Json]> {
    for (const row of elementsInRange(this.store.rows, this.store.elementRange(this.id)))
      yield [decodeMember(row.value).name, this.store.readElement(row, true)];
  }

  set(name: string, value: Json): void {
    const { store, id } = this;
    const row = this.row(name);
    if (row !== undefined) return store.put(row, true, value);
    const { from, to } = store.elementRange(id);
    const label = from === to ? FIRST_LABEL : decodeLabel(store.rows.at(to - 1)!.key) + 1;
    const encoded = store.storeValue(value);
    store.write([
      { key: nameKey(id, name), value: encodeLabel(label) },
      { key: elementKey(id, label), value: encodeMember(name, encoded) },
    ]);
  }

  remove(names: readonly string[]): void {
    const rows = names.map((name) => this.row(name)).filter((row) => row !== undefined);
    this.store.removeElements(rows, true);
  }

  private row(name: string): Pair | undefined {
    const label = this.store.rows.get(nameKey(this.id, name));
    if (label === undefined) return undefined;
    const key = elementKey(this.id, decodeLabel(label));
    return { key, value: this.store.rows.get(key)! };
  }
}

export function isLarge(value: Json): value is LargeArray | LargeObject {
  return isContainer(value) && (value instanceof LargeArray || value instanceof LargeObject);
}

/** Loads all rows of the given containers and their descendants, one nesting level at a time. */
export function loadContainers(
  rows: Ordered,
  containers: readonly ContainerRef[],
  referencesIn: (row: Pair, isMember: boolean) => ContainerRef | undefined,
): void {
  for (let level = containers; level.length > 0;) {
    rows.getAll(level.flatMap(({ id }) => elementBounds(id)));
    const ranges = level.map(({ id }) => {
      const [from, to] = elementBounds(id);
      return { from: rows.countBelow(from), to: rows.countBelow(to) };
    });
    rows.prefetchRanks(
      ranges.flatMap(({ from, to }) => Array.from({ length: to - from }, (_, i) => from + i)),
    );
    const next: ContainerRef[] = [];
    ranges.forEach((range, i) => {
      for (const row of elementsInRange(rows, range)) {
        const reference = referencesIn(row, level[i]!.kind === 'object');
        if (reference !== undefined) next.push(reference);
      }
    });
    level = next;
  }
}
