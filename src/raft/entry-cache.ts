/**
 * The entry cache: holds the most recent Raft log entries in memory, so that they can be sent to followers,
 * written to disk and applied. `RaftLog` decides which entries may be evicted.
 *
 * Invariants:
 * - The cached indexes are contiguous, starting at `first`.
 * - `bytes` is the sum of `entryBytes` over the cached entries.
 */
import { invariant } from '../util/assert.js';
import { Queue } from '../util/queue.js';
import { EntryAllocator } from './entry-allocator.js';
import type { Entry, Index, Term } from './message.js';

/**
 * Estimated size of an entry in addition to its data: the object itself, and its headers on the wire and on
 * disk.
 */
const entryOverheadBytes = 64;

export function entryBytes(entry: Entry): number {
  return entry.data.length + entryOverheadBytes;
}

/** Returns the total data size of the entries of `term` in the inclusive range from `from` to `to`. */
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
  /** Index of the first cached entry, or of the next entry to be pushed if the cache is empty. */
  first: Index;
  bytes = 0;
  private readonly entries = new Queue<Entry>();
  private readonly allocator = new EntryAllocator();

  constructor(first: Index) {
    this.first = first;
  }

  get length(): number {
    return this.entries.length;
  }

  get(index: Index): Entry | undefined {
    return index < this.first ? undefined : this.entries.at(index - this.first);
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
    const entry = this.entries.shift();
    invariant(entry !== undefined, 'entry cache: cannot evict from an empty cache');
    this.bytes -= entryBytes(entry);
    this.first++;
  }

  /** Empties the cache. The next entry must have the index `first`. */
  reset(first: Index): void {
    this.entries.clear();
    this.bytes = 0;
    this.first = first;
  }

  /** Returns the entries in the inclusive range from `from` to `to`, all of which must be cached. */
  range(from: Index, to: Index): Entry[] {
    const range: Entry[] = [];
    for (let index = from; index <= to; index++) range.push(this.get(index)!);
    return range;
  }

  /**
   * Returns the entries starting at `from`, up to about `bytesMax`. Returns at least one entry if there is
   * any.
   */
  batch(from: Index, bytesMax: number): Entry[] {
    const batch: Entry[] = [];
    let bytes = 0;
    for (let at = from - this.first; at < this.entries.length; at++) {
      const entry = this.entries.at(at)!;
      bytes += entryBytes(entry);
      if (batch.length > 0 && bytes > bytesMax) break;
      batch.push(entry);
    }
    return batch;
  }
}
