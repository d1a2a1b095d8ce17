/**
 * The newest entries, held in memory: for followers, for the disk, and to be applied.
 *
 * Invariants: indexes are contiguous from `first`; `bytes` is the sum of the entries' costs.
 * Left out: which entries may be dropped; the log decides that.
 */
import { invariant } from '../util/assert.js';
import { EntryAllocator } from './entry-allocator.js';
import type { Entry, Index, Term } from './message.js';

/** Estimated cost of an entry beside its data: object, headers on wire and disk. */
const entryOverheadBytes = 64;

export function entryBytes(entry: Entry): number {
  return entry.data.length + entryOverheadBytes;
}

/** Bytes of data in the entries between `from` and `to` that belong to this term. */
export function bytesOfTerm(
  term: Term,
  log: { entry(index: Index): Entry | undefined },
  from: Index,
  to: Index,
): number {
  let bytes = 0;
  for (let at = from; at <= to; at++) {
    const entry = log.entry(at)!;
    if (entry.term === term) bytes += entry.data.length;
  }
  return bytes;
}

export class EntryCache {
  /** Index of the first entry held, or of the next one to come when none is. */
  first: Index;
  bytes = 0;
  private entries: Entry[] = [];
  private readonly allocator = new EntryAllocator();
  /** Slots at the front of `entries` that are no longer used; reclaimed when they outnumber the rest. */
  private evictedCount = 0;

  constructor(first: Index) {
    this.first = first;
  }

  get length(): number {
    return this.entries.length - this.evictedCount;
  }

  get(index: Index): Entry | undefined {
    return index < this.first ? undefined : this.entries[this.evictedCount + index - this.first];
  }

  push(entry: Entry): void {
    invariant(
      entry.index === this.first + this.length,
      'entry cache: pushed entry does not directly follow the last entry',
      {
        index: entry.index,
        first: this.first,
        length: this.length,
      },
    );
    const { index, term, kind, data } = entry;
    this.entries.push({ index, term, kind, data: this.allocator.copy(data) });
    this.bytes += entryBytes(entry);
  }

  truncateFrom(index: Index): void {
    while (this.length > 0 && this.first + this.length > index) this.bytes -= entryBytes(this.entries.pop()!);
    if (this.length === 0) this.reset(Math.min(this.first, index));
  }

  dropFirst(): void {
    const entry = this.entries[this.evictedCount];
    invariant(entry !== undefined, 'entry cache: cannot evict from an empty cache');
    this.bytes -= entryBytes(entry);
    this.evictedCount++;
    this.first++;
    if (this.evictedCount < 64 || this.evictedCount * 2 < this.entries.length) return;
    this.entries = this.entries.slice(this.evictedCount);
    this.evictedCount = 0;
  }

  /** Empties it; the next entry will be `first`. */
  reset(first: Index): void {
    this.entries = [];
    this.evictedCount = 0;
    this.bytes = 0;
    this.first = first;
  }

  /** [from, to], both held. */
  range(from: Index, to: Index): Entry[] {
    const start = this.evictedCount + from - this.first;
    return this.entries.slice(start, start + to - from + 1);
  }

  /** From `from` on, up to about `bytesMax`, but at least one when there is one. */
  batch(from: Index, bytesMax: number): Entry[] {
    const batch: Entry[] = [];
    let bytes = 0;
    for (let at = this.evictedCount + from - this.first; at < this.entries.length; at++) {
      const entry = this.entries[at]!;
      bytes += entryBytes(entry);
      if (batch.length > 0 && bytes > bytesMax) break;
      batch.push(entry);
    }
    return batch;
  }
}
