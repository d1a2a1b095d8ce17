/**
 * The keys that expire next: a window over (expireAtMs, name) of every expiring key of a slot, earliest first.
 *
 * The complete list consists of the engine's expiry index and the cached records that are not written yet. Memory holds the entries before the
 * *horizon*: a bounded number, however many keys expire. Later ones are loaded part by part when they are due (slot/state/slot-state.ts).
 *
 * Invariant: the expiry of a living key that comes before the horizon is in the window.
 * An entry stays when its key changes: when it is due, a `judge` checks it against the key's record. The order is total,
 * so that all replicas remove the same keys, whatever each has in memory.
 */

import type { Engine } from '../../../storage/engine/engine.js';
import { readFirstRows } from '../../../storage/engine/rows.js';
import { invariant } from '../../../util/assert.js';
import { expiryKey, expiryRange, fromKeyName, parseExpiryKey, toKeyName } from '../../model/key-encoding.js';

export interface ExpiryEntry {
  readonly expireAtMs: number;
  readonly name: string;
}

/** `unknown`: the key's record must be loaded first. */
export type ExpiryStatus = 'due' | 'stale' | 'unknown';

export interface DueEntries {
  readonly due: readonly ExpiryEntry[];
  readonly unknown: readonly ExpiryEntry[];
  /** More keys may be due beyond the horizon: the next part must be loaded first. */
  readonly needsLoad: boolean;
}

/** Entries in a loaded part. When there are twice as many, all but this number are dropped. About 50 bytes each. */
export const EXPIRY_WINDOW_SIZE = 4096;

/** A place before every expiry. */
const START: ExpiryEntry = { expireAtMs: 0, name: '' };

export class ExpiryWindow {
  /** True while so many keys have expired that no read should wait for their removal (active-expiry.ts). */
  hasBacklog = false;
  /** Entries that came in order, as most do from the engine. Those before index `at` are consumed. */
  private sortedEntries: ExpiryEntry[] = [];
  private at = 0;
  /** All other entries, as a heap. */
  private heap: ExpiryEntry[] = [];
  /** The first entry that is not in the window, or a place before it; undefined when there is none. */
  private horizonEntry: ExpiryEntry | undefined;
  /** Number of entries that were taken and put back: they are asked for again when more is loaded, and must all be there then. */
  private requeuedCount = 0;

  /** `known` is true for a state without expiries. Otherwise all expiries are yet to be loaded. */
  constructor(
    isKnownEmpty: boolean,
    readonly windowSize = EXPIRY_WINDOW_SIZE,
  ) {
    this.horizonEntry = isKnownEmpty ? undefined : START;
  }

  /** Entries in memory. */
  get size(): number {
    return this.sortedEntries.length - this.at + this.heap.length;
  }

  /** The place from which the next part is to be loaded. */
  get horizon(): ExpiryEntry | undefined {
    return this.horizonEntry;
  }

  /** The earliest time at which a key may be due; Infinity where none expires. */
  get nextMs(): number {
    return (this.head ?? this.horizonEntry)?.expireAtMs ?? Number.POSITIVE_INFINITY;
  }

  add(entry: ExpiryEntry): void {
    if (this.horizonEntry !== undefined && compare(entry, this.horizonEntry) >= 0) return;
    this.push(entry);
    this.enforceLimit();
  }

  /** Adds the entries from the horizon up to `next`; undefined: to the end. `unwritten` may hold any entries; those of this part are added. */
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
   * Takes up to `most` keys due at `nowMs`, earliest first, ties by name, and drops stale entries on the way. If `judge` doesn't know a
   * key, or more may be due beyond the horizon, nothing is taken: the result names what must be loaded before the next call.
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
    // Put the taken entries back in front: all others sort after them.
    this.sortedEntries = [...candidates, ...this.sortedEntries.slice(this.at)];
    this.at = 0;
    this.requeuedCount = candidates.length;
    return { due: [], unknown, needsLoad };
  }

  /** Whether `holds` is true for any key that is due. Also true if keys beyond the horizon may be due. */
  someDue(nowMs: number, predicate: (entry: ExpiryEntry) => boolean): boolean {
    if (this.horizonEntry !== undefined && this.horizonEntry.expireAtMs <= nowMs) return true;
    const matches = (entry: ExpiryEntry): boolean => entry.expireAtMs <= nowMs && predicate(entry);
    return this.sortedEntries.slice(this.at).some(matches) || this.heap.some(matches);
  }

  /** Drops entries at the head that are known to be stale. */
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

  /** Drops all but the earliest entries. A key that went back to a former expiry is in there twice: once is enough. */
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

/** The keys of a stored state that expire first, and when. */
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

/** Up to `most` rows of the expiry index from the given entry on, and the entry that follows them. */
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
