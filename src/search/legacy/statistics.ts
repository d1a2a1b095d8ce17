/**
 * The number of documents in an index, and their total length. A leader counts them once, when a query first needs
 * them, and then follows the changes. They are not stored, so a split has nothing to recompute.
 */

import {
  type DerivedIndex,
  type PostingChange,
  type PostingReader,
  StateReplaced,
} from '../../slot/model/secondary-index.js';
import { DOCUMENT_FIELD, decodeVarints, FAILURE_FIELD, fieldPrefix, prefixRange } from './terms.js';

const COUNT_BATCH_SIZE = 2000;
/** If more lookups are needed at once, the documents are counted again instead. */
const LOOKUPS_MAX = 10_000;

export class IndexStatistics implements DerivedIndex {
  documents = 0;
  failures = 0;
  words = 0;
  /** Resolves when all documents have been counted. The count outlives the query that started it. */
  readonly ready: Promise<void>;
  isReady = false;
  private readonly from: string;
  private readonly documentsFrom: string;
  /** The rows before this one have been counted. */
  private countedTo: string;
  /** Reads of the previous values of rewritten rows, whose changes have yet to be counted. */
  private readonly lookups = new Set<Promise<void>>();

  /** During a backfill, the figures are approximate. They are counted again afterward. */
  static of(reader: PostingReader, indexId: number, isBackfilling: boolean): IndexStatistics {
    const name = `${indexId}/statistics`;
    let statistics = reader.derived.get(name) as IndexStatistics | undefined;
    if (statistics === undefined || (statistics.isApproximate && !isBackfilling)) {
      statistics = new IndexStatistics(reader, indexId, isBackfilling);
      reader.derived.set(name, statistics);
    }
    return statistics;
  }

  private constructor(
    private readonly reader: PostingReader,
    indexId: number,
    private isApproximate: boolean,
  ) {
    this.from = fieldPrefix(indexId, FAILURE_FIELD);
    this.documentsFrom = fieldPrefix(indexId, DOCUMENT_FIELD);
    this.countedTo = this.from;
    this.ready = this.count(reader, prefixRange(this.documentsFrom).to);
    // The queries that wait for the count report its failure. There may be none left.
    this.ready.catch((error) => error instanceof StateReplaced || reader.derived.clear());
  }

  onChange({ row, before, after, isRewrite }: PostingChange): void {
    if (row < this.from || row >= this.countedTo) return;
    if (isRewrite) return this.onRewrite(row, after);
    if (before !== undefined) this.add(row, before, -1);
    if (after !== undefined) this.add(row, after, 1);
  }

  get isExact(): boolean {
    return !this.isApproximate && this.lookups.size === 0;
  }

  /** Resolves when the changes up to now have been counted. */
  async settle(): Promise<void> {
    await Promise.all(this.lookups);
  }

  private onRewrite(row: string, after: string | undefined): void {
    const count = (before: { readonly value: string | undefined } | undefined): void => {
      if (before === undefined) this.isApproximate = true;
      this.onChange({ row, before: before?.value, after });
    };
    if (this.isApproximate || this.lookups.size >= LOOKUPS_MAX) return count(undefined);
    const lookup = this.reader
      .getCurrent(row)
      // If the engine keeps failing, the next count reports it.
      .then(count, () => count(undefined))
      .finally(() => this.lookups.delete(lookup));
    this.lookups.add(lookup);
  }

  private add(row: string, value: string, sign: number): void {
    if (row < this.documentsFrom) {
      this.failures += sign;
      return;
    }
    this.documents += sign;
    this.words += sign * decodeVarints(value)[0]!;
  }

  private async count(reader: PostingReader, to: string): Promise<void> {
    while (this.countedTo < to) {
      await reader.sweep(this.countedTo, to, COUNT_BATCH_SIZE, ({ postings, next }) => {
        for (const [row, value] of postings) this.add(row, value, 1);
        this.countedTo = next ?? to;
      });
      await reader.yieldIfDue();
    }
    this.isReady = true;
  }
}
