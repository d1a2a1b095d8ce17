/**
 * Writes a slot's secondary index entries (`slot/model/secondary-index.ts`) to its write buffer, and reports each
 * change to the derived structures and the running queries.
 */
import type { DerivedIndex, IndexReader, KeyUpdate } from '../../model/secondary-index.js';
import type { WriteBuffer } from '../buffer/write-buffer.js';

export class PostingWriter {
  derived = new Map<string, DerivedIndex>();
  /** The running queries, which collect the keys that are written in the meantime. */
  readonly queries = new Set<Pick<IndexReader, 'changedKeys' | 'rowPrefix'>>();

  constructor(private readonly buffer: WriteBuffer) {}

  apply({ name, changes }: KeyUpdate, isBackground = false): void {
    for (const change of changes) {
      if (this.derived.size > 0) for (const index of this.derived.values()) index.onChange?.(change);
      this.buffer.active.postings.put({ name: change.row, value: change.after });
    }
    if (this.queries.size === 0) return;
    for (const { changedKeys, rowPrefix } of this.queries)
      if (!isBackground || changes.some(({ row }) => row.startsWith(rowPrefix))) changedKeys.add(name);
  }

  /** Also ends the queries and background work that use the derived structures. */
  dropDerived(): void {
    if (this.derived.size > 0) this.clear();
  }

  clear(): void {
    const { derived } = this;
    this.derived = new Map();
    for (const structure of derived.values()) structure.close?.();
  }
}
