/**
 * The sources of postings against which a query is evaluated: the slot's stored index, or the postings of a few
 * documents, computed in memory. One evaluator serves both, so they cannot disagree.
 */

import { CommandError } from '../../commands/core/command-spec.js';
import type { IndexReader, Posting } from '../../slot/model/secondary-index.js';
import { partitionPoint, pushAll } from '../../util/lists.js';
import type { IndexDefinition } from '../index/definition.js';
import { type Document, readFromView } from '../index/document.js';
import { TIMEOUT_MESSAGE } from '../messages.js';
import { postingsOf } from './postings.js';
import { IndexStatistics } from './statistics.js';
import type { RowRange } from './terms.js';

/** The approximate memory of a match. Every posting that a query reads is assumed to become one. */
const MATCH_BYTES = 100;
const FIRST_BATCH_SIZE = 128;
const BATCH_SIZE_MAX = 2048;
export const DOCUMENTS_PER_BATCH = 128;
/** Returns false to end the scan. */
export type PostingVisitor = (row: string, value: string) => unknown;

export interface PostingSource {
  readonly isInMemory: boolean;
  /** Visits the postings in row order. */
  scan(range: RowRange, visit: PostingVisitor): Promise<void>;
  getMany(rows: readonly string[]): Promise<readonly (string | undefined)[]>;
}

/** The stored index. It enforces the query's deadline, and lets other clients run between batches. */
export class StoredPostings implements PostingSource {
  readonly isInMemory = false;

  constructor(
    readonly reader: IndexReader,
    private readonly index: IndexDefinition,
    readonly deadlineMs: number,
  ) {}

  async scan({ from, to }: RowRange, visit: PostingVisitor): Promise<void> {
    let next = from < to ? from : undefined;
    for (let count = FIRST_BATCH_SIZE; next !== undefined; count = Math.min(4 * count, BATCH_SIZE_MAX)) {
      let postings: readonly Posting[] = [];
      await this.reader.sweep(next, to, count, (batch) => {
        ({ postings, next } = batch);
      });
      this.reader.reservation.grow(postings.reduce((sum, [row]) => sum + row.length + MATCH_BYTES, 0));
      for (const [row, value] of postings) if (visit(row, value) === false) return;
      await this.pause();
    }
  }

  async getMany(rows: readonly string[]): Promise<readonly (string | undefined)[]> {
    await this.pause();
    return this.reader.getMany(rows);
  }

  /** Call it regularly during long computations. */
  pause(): Promise<void> | undefined {
    if (this.reader.env.monotonicMs() > this.deadlineMs) throw new CommandError(TIMEOUT_MESSAGE);
    return this.reader.yieldIfDue();
  }

  /** Other queries share the count, so it continues if this one times out. */
  async statistics(isBackfilling: boolean): Promise<IndexStatistics> {
    const { reader, index } = this;
    if (index.partial !== undefined) await IndexStatistics.of(reader, index.id, isBackfilling).settle();
    const statistics = IndexStatistics.of(reader, index.id, isBackfilling);
    if (!statistics.isReady)
      await reader.waitAtMost(statistics.ready, Math.max(0, this.deadlineMs - reader.env.monotonicMs()));
    if (!statistics.isReady) throw new CommandError(TIMEOUT_MESSAGE);
    return statistics;
  }

  /** Calls `read` for the documents that exist, and passes the results to `onBatch`, a few at a time. */
  async readDocuments<Result>(
    names: readonly string[],
    read: (document: Document, name: string) => Result,
    onBatch: (results: Map<string, Result>) => void | Promise<void>,
  ): Promise<void> {
    for (let at = 0; at < names.length; at += DOCUMENTS_PER_BATCH) {
      const batch = names.slice(at, at + DOCUMENTS_PER_BATCH);
      await onBatch(await this.reader.withView((view) => readFromView(this.index, view, batch, read)));
      await this.pause();
    }
  }
}

export function documentPostings(
  index: IndexDefinition,
  document: Document,
  name: string,
): readonly Posting[] {
  return [...postingsOf(index, name, document.values())];
}

export class MemoryPostings implements PostingSource {
  readonly isInMemory = true;
  private readonly postings: Posting[] = [];

  constructor(documents: Iterable<readonly Posting[]>) {
    for (const postings of documents) pushAll(this.postings, postings);
    this.postings.sort(([a], [b]) => (a < b ? -1 : 1));
  }

  async scan({ from, to }: RowRange, visit: PostingVisitor): Promise<void> {
    for (let at = this.lowerBound(from); at < this.postings.length; at++) {
      const [row, value] = this.postings[at]!;
      if (row >= to || visit(row, value) === false) return;
    }
  }

  async getMany(rows: readonly string[]): Promise<readonly (string | undefined)[]> {
    return rows.map((row) => {
      const posting = this.postings[this.lowerBound(row)];
      return posting?.[0] === row ? posting[1] : undefined;
    });
  }

  private lowerBound(row: string): number {
    return partitionPoint(this.postings.length, (at) => this.postings[at]![0] < row);
  }
}
