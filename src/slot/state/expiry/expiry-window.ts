/**
 * The in-memory part of a slot's expiry index: the keys that expire next, ordered by (`expireAtMs`, name).
 *
 * The complete index consists of the expiry rows in the storage engine and the dirty records that have not
 * been checkpointed. Memory holds only the entries before the *horizon*, so its size is limited however many
 * keys have an expiry. Later entries are loaded in batches when they become due (`slot/state/slot-state.ts`).
 *
 * Invariant: if a live key's expiry is before the horizon, it is in the window.
 *
 * Entries are not removed when their key changes. Instead, a `classify` callback checks each entry against
 * the key's record when it becomes due. The order is total, so all replicas remove the same keys regardless
 * of what they have in memory.
 */

import type { Engine } from '../../../storage/engine/engine.js';
import { readFirstRows } from '../../../storage/engine/rows.js';
import { invariant } from '../../../util/assert.js';
import { expiryKey, expiryRange, fromKeyName, parseExpiryKey, toKeyName } from '../../model/key-encoding.js';

export interface ExpiryEntry {
  readonly expireAtMs: number;
  readonly name: string;
}

/**
 * `stale` means that the entry no longer applies to the key. `unknown` means that the key's record must be
 * loaded first.
 */
export type ExpiryStatus = 'due' | 'stale' | 'unknown';

export interface DueEntries {
  readonly due: readonly ExpiryEntry[];
  readonly unknown: readonly ExpiryEntry[];
  /** True if more keys may be due beyond the horizon, so the next batch must be loaded first. */
  readonly needsLoad: boolean;
}

/**
 * Number of entries loaded in one batch. When the window grows to twice this size, it is trimmed back to it.
 * An entry takes about 50 bytes.
 */
export const EXPIRY_WINDOW_SIZE = 4096;

/** Sorts before every real entry. */
const START: ExpiryEntry = { expireAtMs: 0, name: '' };

export class ExpiryWindow {
  /** True while so many keys have expired that no read should wait for their removal (active-expiry.ts). */
  hasBacklog = false;
  /**
   * Entries that arrived in sorted order, as those loaded from the engine do. The entries before index `at`
   * have been consumed.
   */
  private sortedEntries: ExpiryEntry[] = [];
  private at = 0;
  /** All other entries, in a min-heap. */
  private heap: ExpiryEntry[] = [];
  /**
   * The first entry that is not in the window, or a lower bound for it. Undefined if the window contains all
   * entries.
   */
  private horizonEntry: ExpiryEntry | undefined;
  /**
   * Number of entries that `takeDue` took and put back. They are taken again after the load, so trimming must
   * keep all of them.
   */
  private requeuedCount = 0;

  /** `isKnownEmpty` is true for a state without expiries. Otherwise all entries have yet to be loaded. */
  constructor(
    isKnownEmpty: boolean,
    readonly windowSize = EXPIRY_WINDOW_SIZE,
  ) {
    this.horizonEntry = isKnownEmpty ? undefined : START;
  }

  /** Number of entries in memory. */
  get size(): number {
    return this.sortedEntries.length - this.at + this.heap.length;
  }

  /** The position from which the next batch must be loaded. */
  get horizon(): ExpiryEntry | undefined {
    return this.horizonEntry;
  }

  /** The earliest time at which a key may be due, or Infinity if no key has an expiry. */
  get nextMs(): number {
    return (this.head ?? this.horizonEntry)?.expireAtMs ?? Number.POSITIVE_INFINITY;
  }

  add(entry: ExpiryEntry): void {
    if (this.horizonEntry !== undefined && compare(entry, this.horizonEntry) >= 0) return;
    this.push(entry);
    this.enforceLimit();
  }

  /**
   * Adds `part`, a batch loaded from the engine, and moves the horizon to `next`, or to the end if `next` is
   * undefined. `unwritten` holds the expiries of changes that have not reached the engine yet; those in the
   * batch's range are added too.
   */
  extend(
    part: readonly ExpiryEntry[],
    next: ExpiryEntry | undefined,
    unwritten: Iterable<ExpiryEntry>,
  ): void {
    const from = this.horizonEntry;
    invariant(from !== undefined, 'expiry window was extended although it is already complete', {
      part: part.length,
    });
    this.horizonEntry = next;
    this.sortedEntries = [...this.sortedEntries.slice(this.at), ...part];
    this.at = 0;
    for (const entry of unwritten) {
      const isPastOldHorizon = compare(entry, from) >= 0;
      if (isPastOldHorizon && (next === undefined || compare(entry, next) < 0)) this.push(entry);
    }
    this.enforceLimit();
  }

  clear(): void {
    this.sortedEntries = [];
    this.at = 0;
    this.heap = [];
    this.horizonEntry = undefined;
  }

  /**
   * Removes and returns up to `limit` entries that are due at `nowMs`, ordered by time and then by name, and
   * drops stale entries along the way. If `classify` does not know a key, or more keys may be due beyond the
   * horizon, it takes nothing and reports what must be loaded before the next call.
   */
  takeDue(nowMs: number, limit: number, classify: (due: ExpiryEntry) => ExpiryStatus): DueEntries {
    const candidates: ExpiryEntry[] = [];
    const unknown: ExpiryEntry[] = [];
    for (let head = this.head; candidates.length < limit && head !== undefined; head = this.head) {
      if (head.expireAtMs > nowMs) break;
      this.dropHead();
      const last = candidates.at(-1);
      if (last !== undefined && compare(last, head) === 0) continue;
      const status = classify(head);
      if (status !== 'stale') candidates.push(head);
      if (status === 'unknown') unknown.push(head);
    }
    const needsLoad = candidates.length < limit && this.nextMs <= nowMs;
    this.requeuedCount = 0;
    if (unknown.length === 0 && !needsLoad) return { due: candidates, unknown, needsLoad };
    // Put the entries back at the front, since all other entries sort after them.
    this.sortedEntries = [...candidates, ...this.sortedEntries.slice(this.at)];
    this.at = 0;
    this.requeuedCount = candidates.length;
    return { due: [], unknown, needsLoad };
  }

  /** Returns true if `predicate` holds for any due entry, or if entries beyond the horizon may be due. */
  someDue(nowMs: number, predicate: (entry: ExpiryEntry) => boolean): boolean {
    if (this.horizonEntry !== undefined && this.horizonEntry.expireAtMs <= nowMs) return true;
    const matches = (entry: ExpiryEntry): boolean => entry.expireAtMs <= nowMs && predicate(entry);
    return this.sortedEntries.slice(this.at).some(matches) || this.heap.some(matches);
  }

  /** Drops the leading entries that are known to be stale. */
  dropStale(classify: (entry: ExpiryEntry) => ExpiryStatus): void {
    while (this.head !== undefined && classify(this.head) === 'stale') this.dropHead();
  }

  /** The earliest entry in memory. */
  private get head(): ExpiryEntry | undefined {
    const next = this.sortedEntries[this.at];
    const other = this.heap[0];
    if (next === undefined || other === undefined) return next ?? other;
    return compare(next, other) <= 0 ? next : other;
  }

  private dropHead(): void {
    if (this.head === this.sortedEntries[this.at]) this.at++;
    else this.pop();
  }

  /**
   * Trims the window to the earliest entries. Also removes duplicates, which occur when a key is given an
   * expiry that it had before.
   */
  private enforceLimit(): void {
    if (this.size <= this.requeuedCount + 2 * this.windowSize) return;
    const sorted = [...this.sortedEntries.slice(this.at), ...this.heap].sort(compare);
    const unique = sorted.filter((entry, i) => i === 0 || compare(sorted[i - 1]!, entry) !== 0);
    const keepCount = this.requeuedCount + this.windowSize;
    this.sortedEntries = unique.slice(0, keepCount);
    this.at = 0;
    this.heap = [];
    if (unique.length > keepCount) this.horizonEntry = unique[keepCount];
  }

  private push(entry: ExpiryEntry): void {
    this.heap.push(entry);
    this.siftUp(this.heap.length - 1);
  }

  private pop(): void {
    const last = this.heap.pop()!;
    if (this.heap.length > 0) {
      this.heap[0] = last;
      this.siftDown(0);
    }
  }

  private siftUp(start: number): void {
    let at = start;
    while (at > 0) {
      const parent = (at - 1) >> 1;
      if (compare(this.heap[parent]!, this.heap[at]!) <= 0) return;
      this.swap(at, parent);
      at = parent;
    }
  }

  private siftDown(start: number): void {
    let at = start;
    for (;;) {
      let smallest = at;
      for (const child of [2 * at + 1, 2 * at + 2]) {
        if (child < this.heap.length && compare(this.heap[child]!, this.heap[smallest]!) < 0)
          smallest = child;
      }
      if (smallest === at) return;
      this.swap(at, smallest);
      at = smallest;
    }
  }

  private swap(a: number, b: number): void {
    const moved = this.heap[a]!;
    this.heap[a] = this.heap[b]!;
    this.heap[b] = moved;
  }
}

function compare(a: ExpiryEntry, b: ExpiryEntry): number {
  if (a.expireAtMs !== b.expireAtMs) return a.expireAtMs - b.expireAtMs;
  if (a.name === b.name) return 0;
  return a.name < b.name ? -1 : 1;
}

/**
 * Loads the earliest entries of the expiry index. `stateId` is the engine key prefix of the replica's data.
 */
export async function loadExpiryWindow(
  engine: Engine,
  stateId: number,
  windowSize = EXPIRY_WINDOW_SIZE,
): Promise<ExpiryWindow> {
  const expiry = new ExpiryWindow(false, windowSize);
  const { part, next } = await readExpiries(engine, stateId, expiry.horizon!, windowSize);
  expiry.extend(part, next, []);
  return expiry;
}

/**
 * Reads up to `limit` rows of the expiry index, starting at the given entry. Also returns the entry that
 * follows them.
 */
export async function readExpiries(
  engine: Engine,
  stateId: number,
  { expireAtMs, name }: ExpiryEntry,
  limit: number,
): Promise<{ readonly part: readonly ExpiryEntry[]; readonly next: ExpiryEntry | undefined }> {
  const range = { from: expiryKey(stateId, expireAtMs, fromKeyName(name)), to: expiryRange(stateId).to };
  const rows = await readFirstRows(engine, range, limit + 1, parseExpiryEntry);
  return { part: rows.slice(0, limit), next: rows[limit] };
}

function parseExpiryEntry(row: Buffer): ExpiryEntry {
  const { key, expireAtMs } = parseExpiryKey(row);
  return { expireAtMs, name: toKeyName(key) };
}
