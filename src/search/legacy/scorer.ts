/** Scores words with Okapi BM25. Like the shards of a Redis cluster, each slot uses its own statistics. */

import type { IndexDefinition } from '../index/definition.js';
import type { PostingSource } from './sources.js';
import type { IndexStatistics } from './statistics.js';
import { prefixRange, TEXT_FIELD, termOf } from './terms.js';

const K1 = 1.2;
const B = 0.75;

export class Scorer {
  private readonly documentCounts = new Map<string, number>();

  constructor(
    private readonly index: IndexDefinition,
    private readonly stored: PostingSource,
    private readonly getStatistics: () => Promise<IndexStatistics>,
  ) {}

  /** `documentCount` is the number of documents in the slot that contain the word, if the caller knows it. */
  async forWord(
    word: string,
    documentCount: number | undefined,
  ): Promise<(frequency: number, documentLength: number) => number> {
    const containing = this.documentCounts.get(word) ?? documentCount ?? (await this.countDocuments(word));
    this.documentCounts.set(word, containing);
    const { documents, words } = await this.getStatistics();
    const idf = Math.log(1 + (Math.max(0, documents - containing) + 0.5) / (containing + 0.5));
    const averageLength = Math.max(1, words) / Math.max(1, documents);
    return (frequency, length) =>
      (this.index.score * idf * frequency * (K1 + 1)) /
      (frequency + K1 * (1 - B + (B * length) / averageLength));
  }

  private async countDocuments(word: string): Promise<number> {
    let count = 0;
    await this.stored.scan(prefixRange(termOf(this.index.id, TEXT_FIELD, word)), () => void count++);
    return count;
  }
}
