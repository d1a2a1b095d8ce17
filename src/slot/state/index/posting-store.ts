/**
 * The write buffer (memtable) of a slot's secondary index entries (`slot/model/secondary-index.ts`). Like records,
 * postings are first *dirty*, then *frozen* while a checkpoint writes them, and then only in the engine.
 */
import type { Engine, EngineWrite } from '../../../storage/engine/engine.js';
import { fromLatin1, toLatin1 } from '../../../util/bytes.js';
import {
  type DerivedIndex,
  type IndexReader,
  type KeyUpdate,
  type Posting,
  type PostingBatch,
  parsePostingKey,
  postingKey,
} from '../../model/secondary-index.js';
import { SortedNameIndex } from '../pool/sorted-name-index.js';

/** The approximate memory that a buffered posting needs in addition to its row and value. */
const POSTING_OVERHEAD_BYTES = 96;

/** The postings that were changed between two checkpoints. An undefined value is a deletion. */
export class PostingLayer {
  readonly values = new Map<string, string | undefined>();
  bytes = 0;
  private readonly rows: string[] = [];
  /** Covers the first `sortedCount` rows. It is extended on demand, so writes that no query follows never sort. */
  private readonly order = new SortedNameIndex();
  private sortedCount = 0;

  set(row: string, value: string | undefined): void {
    const { size } = this.values;
    this.values.set(row, value);
    this.bytes += value?.length ?? 0;
    if (this.values.size === size) return;
    this.rows.push(row);
    this.bytes += row.length + POSTING_OVERHEAD_BYTES;
  }

  /** Sorts up to `limit` more rows, and returns true if all rows are sorted. */
  sort(limit = Number.POSITIVE_INFINITY): boolean {
    const end = Math.min(this.rows.length, this.sortedCount + limit);
    for (; this.sortedCount < end; this.sortedCount++)
      this.order.add(this.rows[this.sortedCount]!, this.sortedCount);
    return end === this.rows.length;
  }

  /** Returns an end for the range that leaves at most `count` rows of this layer in it. */
  limitEnd(from: string, to: string, count: number): string {
    this.sort();
    const end = this.order.nameAfter(count, from);
    return end !== undefined && end < to ? end : to;
  }

  *between(from: string, to: string): Iterable<readonly [row: string, value: string | undefined]> {
    this.sort();
    for (const at of this.order.between(from, to)) yield [this.rows[at]!, this.values.get(this.rows[at]!)];
  }

  *writes(stateId: number): Iterable<EngineWrite> {
    for (const [row, value] of this.values) {
      const key = postingKey(stateId, row);
      yield value === undefined ? { kind: 'delete', key } : { kind: 'put', key, value: fromLatin1(value) };
    }
  }
}

/** The part of `SlotState` that tells whether rows from the engine are still current. */
interface Versions {
  readonly stateId: number;
  readonly engineVersion: number;
}

export class PostingStore {
  private dirty = new PostingLayer();
  private frozen: PostingLayer | undefined;
  derived = new Map<string, DerivedIndex>();
  /** The running queries, which collect the keys that are written in the meantime. */
  readonly queries = new Set<Pick<IndexReader, 'changedKeys' | 'rowPrefix'>>();

  get unfrozenBytes(): number {
    return this.dirty.bytes;
  }

  get bytes(): number {
    return this.dirty.bytes + (this.frozen?.bytes ?? 0);
  }

  /** The layers from oldest to newest. */
  get layers(): readonly PostingLayer[] {
    return this.frozen === undefined ? [this.dirty] : [this.frozen, this.dirty];
  }

  apply({ name, changes }: KeyUpdate, isBackground = false): void {
    for (const change of changes) {
      if (this.derived.size > 0) for (const index of this.derived.values()) index.onChange(change);
      this.dirty.set(change.row, change.after);
    }
    if (this.queries.size === 0) return;
    for (const { changedKeys, rowPrefix } of this.queries)
      if (!isBackground || changes.some(({ row }) => row.startsWith(rowPrefix))) changedKeys.add(name);
  }

  freeze(): PostingLayer {
    this.frozen = this.dirty;
    this.dirty = new PostingLayer();
    return this.frozen;
  }

  dropFrozen(): void {
    this.frozen = undefined;
  }

  /** Also ends the queries and background work that use the derived structures. */
  dropDerived(): void {
    if (this.derived.size > 0) this.derived = new Map();
  }

  clear(): void {
    this.dirty = new PostingLayer();
    this.frozen = undefined;
    this.derived = new Map();
  }

  /** Reads about `count` postings. `onBatch` is not called if a checkpoint made the rows stale during the read. */
  async sweep(
    engine: Engine,
    state: Versions,
    { from, to, count }: { readonly from: string; readonly to: string; readonly count: number },
    onBatch: (batch: PostingBatch) => void,
  ): Promise<void> {
    const { stateId, engineVersion } = state;
    const range = { from: postingKey(stateId, from), to: postingKey(stateId, to) };
    const stored = await readPostings(engine, range, count);
    if (stateId !== state.stateId || engineVersion !== state.engineVersion) return;
    const storedEnd = stored.isComplete ? to : `${stored.postings.at(-1)![0]}\0`;
    const end = this.layers.reduce((first, layer) => layer.limitEnd(from, first, count), storedEnd);
    let postings = end === storedEnd ? stored.postings : stored.postings.filter(([row]) => row < end);
    for (const layer of this.layers) postings = overlay(postings, layer.between(from, end));
    onBatch({ postings, next: end < to ? end : undefined });
  }

  /** Unlike `getMany`, it does not see later changes. Returns undefined if they may have reached the engine. */
  async getCurrent(
    engine: Engine,
    { stateId }: Versions,
    row: string,
  ): Promise<{ readonly value: string | undefined } | undefined> {
    const { dirty } = this;
    const layer = this.layers.findLast(({ values }) => values.has(row));
    if (layer !== undefined) return { value: layer.values.get(row) };
    const [stored] = await engine.getMany([postingKey(stateId, row)]);
    return dirty === this.dirty ? { value: stored && toLatin1(stored) } : undefined;
  }

  /** Returns the values of the rows, or undefined if a checkpoint made them stale during the read. */
  async getMany(
    engine: Engine,
    state: Versions,
    rows: readonly string[],
  ): Promise<readonly (string | undefined)[] | undefined> {
    const { stateId, engineVersion } = state;
    const stored = await engine.getMany(rows.map((row) => postingKey(stateId, row)));
    if (stateId !== state.stateId || engineVersion !== state.engineVersion) return undefined;
    const { layers } = this;
    return rows.map((row, at) => {
      const layer = layers.findLast(({ values }) => values.has(row));
      return layer === undefined ? stored[at] && toLatin1(stored[at]) : layer.values.get(row);
    });
  }
}

/** A batch ends early once its values have this size. */
const BATCH_BYTES_MAX = 1024 * 1024;

async function readPostings(
  engine: Engine,
  range: { readonly from: Buffer; readonly to: Buffer },
  count: number,
): Promise<{ readonly postings: readonly Posting[]; readonly isComplete: boolean }> {
  const iterator = engine.iterate(range);
  const postings: Posting[] = [];
  try {
    for (let bytes = 0; postings.length < count && bytes < BATCH_BYTES_MAX; ) {
      const rows = await iterator.next(count - postings.length);
      if (rows.length === 0) return { postings, isComplete: true };
      for (const [key, value] of rows) {
        postings.push([parsePostingKey(key), toLatin1(value)]);
        bytes += value.length;
      }
    }
    return { postings, isComplete: false };
  } finally {
    await iterator.close();
  }
}

/** Applies sorted changes to sorted postings. */
function overlay(
  postings: readonly Posting[],
  changes: Iterable<readonly [row: string, value: string | undefined]>,
): readonly Posting[] {
  let merged: Posting[] | undefined;
  let at = 0;
  for (const [row, value] of changes) {
    merged ??= [];
    while (at < postings.length && postings[at]![0] < row) merged.push(postings[at++]!);
    if (postings[at]?.[0] === row) at++;
    if (value !== undefined) merged.push([row, value]);
  }
  return merged === undefined ? postings : merged.concat(postings.slice(at));
}
