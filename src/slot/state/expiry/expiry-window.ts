/**
 * The in-memory part of a slot's expiry index: the keys that expire next, ordered by (`expireAtMs`, name).
 *
 * The complete index consists of the expiry rows in the storage engine and in the write buffer.
 * The window holds only the entries before the *horizon*, so its size is limited however many
 * keys have an expiry. Later entries are loaded in batches when they become due.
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
import { SortedSet } from '../../../util/sorted-set.js';
import { expiryRange, parseExpiryKey, toKeyName } from '../../model/key-encoding.js';
import { type RowSource, readMerged } from '../buffer/merged-cursor.js';
import { EXPIRIES } from '../buffer/row-kinds.js';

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
 * Number of entries loaded in one batch. The window holds at most twice as many.
 * An entry takes about 50 bytes.
 */
export const EXPIRY_WINDOW_SIZE = 4096;

/** Sorts before every real entry. */
const START: ExpiryEntry = { expireAtMs: 0, name: '' };

export class ExpiryWindow {
  /** True while so many keys have expired that no read should wait for their removal (active-expiry.ts). */
  hasBacklog = false;
  private entries = new SortedSet<ExpiryEntry>(EXPIRIES);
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
    return this.entries.size;
  }

  /** The position from which the next batch must be loaded. */
  get horizon(): ExpiryEntry | undefined {
    return this.horizonEntry;
  }

  /** The earliest time at which a key may be due, or Infinity if no key has an expiry. */
  get nextMs(): number {
    return (this.entries.first ?? this.horizonEntry)?.expireAtMs ?? Number.POSITIVE_INFINITY;
  }

  add(entry: ExpiryEntry): void {
    if (this.horizonEntry !== undefined && compare(entry, this.horizonEntry) >= 0) return;
    this.entries.put(entry);
    this.enforceLimit();
  }

  /** Loads the next batch of the index. */
  async load(source: RowSource, stateId: number): Promise<void> {
    const { horizon, windowSize: count } = this;
    if (horizon === undefined) return;
    const reader = { kind: EXPIRIES, stored: parseExpiryEntry, buffered: (entry: ExpiryEntry) => entry };
    const range = { from: EXPIRIES.key(stateId, horizon), to: expiryRange(stateId).to, count };
    await readMerged(source, reader, range, (part, next) => {
      // If the horizon has moved, a different batch is needed.
      if (horizon === this.horizon) this.extend(part, next && parseExpiryEntry(next));
    });
  }

  /** Adds the entries between the horizon and `next`, which becomes the new horizon. */
  extend(part: readonly ExpiryEntry[], next: ExpiryEntry | undefined): void {
    invariant(this.horizonEntry !== undefined, 'expiry window was extended although it is already complete');
    this.horizonEntry = next;
    for (const entry of part) this.entries.put(entry);
    this.enforceLimit();
  }

  clear(): void {
    this.entries = new SortedSet<ExpiryEntry>(EXPIRIES);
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
    while (candidates.length < limit) {
      const head = this.entries.first;
      if (head === undefined || head.expireAtMs > nowMs) break;
      this.entries.delete(head);
      const status = classify(head);
      if (status !== 'stale') candidates.push(head);
      if (status === 'unknown') unknown.push(head);
    }
    const needsLoad = candidates.length < limit && this.nextMs <= nowMs;
    this.requeuedCount = 0;
    if (unknown.length === 0 && !needsLoad) return { due: candidates, unknown, needsLoad };
    for (const entry of candidates) this.entries.put(entry);
    this.requeuedCount = candidates.length;
    return { due: [], unknown, needsLoad };
  }

  /** Returns true if `predicate` holds for any due entry, or if entries beyond the horizon may be due. */
  someDue(nowMs: number, predicate: (entry: ExpiryEntry) => boolean): boolean {
    if (this.horizonEntry !== undefined && this.horizonEntry.expireAtMs <= nowMs) return true;
    for (const entry of this.entries) {
      if (entry.expireAtMs > nowMs) break;
      if (predicate(entry)) return true;
    }
    return false;
  }

  /** Drops the leading entries that are known to be stale. */
  dropStale(classify: (entry: ExpiryEntry) => ExpiryStatus): void {
    const { entries } = this;
    while (entries.first !== undefined && classify(entries.first) === 'stale') entries.delete(entries.first);
  }

  private enforceLimit(): void {
    const { entries, requeuedCount, windowSize } = this;
    while (entries.size > requeuedCount + 2 * windowSize) this.horizonEntry = entries.delete(entries.last!);
  }
}

function compare(a: ExpiryEntry, b: ExpiryEntry): number {
  return a.expireAtMs - b.expireAtMs || EXPIRIES.compare(a, b);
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
  const rows = await readFirstRows(engine, expiryRange(stateId), windowSize + 1, parseExpiryEntry);
  expiry.extend(rows.slice(0, windowSize), rows[windowSize]);
  return expiry;
}

function parseExpiryEntry(row: Buffer): ExpiryEntry {
  const { key, expireAtMs } = parseExpiryKey(row);
  return { expireAtMs, name: toKeyName(key) };
}
