/**
 * Runs a query in one slot. Writes continue in the meantime, and the result is nevertheless linearizable:
 *
 * 1. The query is evaluated on the stored postings. This is exact for every key that has not been written since.
 * 2. The keys that have been written are evaluated again, in memory, and the documents of the result are loaded.
 * 3. Step 2 is repeated until one view of the slot has covered all of those keys. The query takes effect at that view.
 */

import { type IndexReader, keyNameOf, type Posting } from '../../slot/model/secondary-index.js';
import { type Field, findField, hasCompleteDocuments, type IndexDefinition } from '../index/definition.js';
import { type Document, readFromView } from '../index/document.js';
import { decodeNumber, sortValueOf } from '../index/field-values.js';
import type { Hit, QueryResult, SlotQuery } from '../messages.js';
import { checkResultSize, type Loaded, loadedBytes, loadHit } from '../query/loading.js';
import { byKnnDistance, type HitOrder, hitOrder } from '../query/ordering.js';
import { parseQuery } from '../query/parser.js';
import type { Query } from '../query/syntax.js';
import { TopItems } from '../storage/sorting.js';
import { Evaluator, ROWS_PER_DOCUMENT } from './evaluator.js';
import type { Matches } from './matches.js';
import { measureDistances, selectCandidates } from './nearest.js';
import { Scorer } from './scorer.js';
import {
  DOCUMENTS_PER_BATCH,
  documentPostings,
  MemoryPostings,
  type PostingSource,
  StoredPostings,
} from './sources.js';
import type { IndexStatistics } from './statistics.js';
import { DOCUMENT_FIELD, fieldPrefix, payloadOf, prefixRange } from './terms.js';

const HITS_PER_PAUSE = 8192;
/** Up to this many matches are sorted by loading their documents, whatever the size of the index. */
const SORTED_BY_LOADING_MAX = 1000;

export class SlotSearch {
  private readonly query: Query;
  private readonly stored: StoredPostings;
  private readonly evaluator: Evaluator;
  private readonly order: HitOrder;
  private readonly sortField: Field | undefined;
  private matches: Matches = new Map();
  private readonly sortValues = new Map<string, string | undefined>();
  private readonly documents = new Map<string, Loaded>();
  private loadedBytes = 0;

  constructor(
    private readonly reader: IndexReader,
    private readonly index: IndexDefinition,
    private readonly request: SlotQuery,
    private readonly isBackfilling: boolean,
  ) {
    this.query = parseQuery(index, request);
    const { knn, distanceNames } = this.query;
    const { sortBy } = request;
    this.stored = new StoredPostings(reader, index, reader.env.monotonicMs() + request.timeoutMs);
    const scorer = request.isScored ? new Scorer(index, this.stored, () => this.statistics()) : undefined;
    this.evaluator = new Evaluator(index, this.stored, scorer);
    this.order = knn === undefined ? hitOrder(index, sortBy, distanceNames) : byKnnDistance;
    this.sortField =
      sortBy && !distanceNames.includes(sortBy.name) ? findField(index, sortBy.name) : undefined;
  }

  async run(): Promise<QueryResult> {
    const { root, knn } = this.query;
    if (root.kind === 'all' && knn === undefined && this.sortField === undefined && !this.isBackfilling) {
      const result = await this.listFirstDocuments();
      if (result !== undefined) return result;
    }
    this.matches = await this.findMatches(this.stored);
    if (this.sortField !== undefined && knn === undefined && this.request.limit > 0)
      await this.readSortValues(this.sortField);
    let page = await this.selectPage();
    for (let isCurrent = false; ;) {
      const unloaded = page.map(({ key }) => key).filter((key) => !this.documents.has(key));
      if (isCurrent && unloaded.length === 0) break;
      let hasChanged = false;
      let from = 0;
      do {
        const round = await this.refresh(unloaded.slice(from, from + DOCUMENTS_PER_BATCH));
        isCurrent = round.isCurrent;
        hasChanged ||= round.hasChanged;
        from += DOCUMENTS_PER_BATCH;
      } while (from < unloaded.length || !isCurrent);
      if (!hasChanged) continue;
      page = await this.selectPage();
      this.discardAllBut(page);
    }
    const total = knn === undefined ? this.matches.size : page.length;
    return { total, hits: page.map((hit) => ({ ...hit, ...this.documents.get(hit.key) })) };
  }

  private statistics(): Promise<IndexStatistics> {
    return this.stored.statistics(this.isBackfilling);
  }

  /** Answers the query `*` without reading every posting. Returns undefined if a write interferes. */
  private async listFirstDocuments(): Promise<QueryResult | undefined> {
    const { index, reader, request } = this;
    if (request.limit > DOCUMENTS_PER_BATCH) return undefined;
    const statistics = await this.statistics();
    // Nothing has been read yet, so earlier writes do not matter.
    reader.changedKeys.clear();
    const keys: string[] = [];
    if (request.limit > 0)
      await this.stored.scan(
        prefixRange(fieldPrefix(index.id, DOCUMENT_FIELD)),
        (row) => keys.push(keyNameOf(row)) < request.limit,
      );
    return reader.withView((view) => {
      if (!statistics.isExact) return undefined;
      const last = keys.length < request.limit ? undefined : (keys.at(-1) ?? '');
      for (const key of reader.changedKeys) if (last === undefined || key <= last) return undefined;
      const documents = readFromView(index, view, keys, this.boundedLoad());
      if (documents.size < keys.length) return undefined;
      const hits = keys.map((key) => ({ key, score: 0, ...documents.get(key) }));
      return { total: statistics.documents, hits };
    });
  }

  private async findMatches(source: PostingSource): Promise<Matches> {
    const { root, knn } = this.query;
    const evaluator = this.evaluator.on(source);
    if (knn === undefined) return evaluator.evaluate(root);
    const filter = root.kind === 'all' ? undefined : await evaluator.evaluate(root);
    const candidates = source.isInMemory
      ? filter
      : await selectCandidates(this.index, this.stored, knn, filter);
    return measureDistances(this.index, source, knn, candidates);
  }

  /** Reads the numbers of many matches from the postings of the sort field, and all other values from the documents. */
  private async readSortValues(field: Field): Promise<void> {
    const { index, matches, sortValues } = this;
    const hasPostings = field.type === 'NUMERIC' && !field.flags.includes('NOINDEX') && !this.isBackfilling;
    const mayScan = hasPostings && hasCompleteDocuments(index) && matches.size > SORTED_BY_LOADING_MAX;
    let keys = [...matches.keys()];
    if (mayScan && matches.size * ROWS_PER_DOCUMENT > (await this.statistics()).documents) {
      const withSeveralValues = new Set<string>();
      await this.stored.scan(prefixRange(fieldPrefix(index.id, index.fields.indexOf(field))), (row) => {
        const key = keyNameOf(row);
        if (sortValues.has(key)) withSeveralValues.add(key);
        else if (matches.has(key)) sortValues.set(key, String(decodeNumber(payloadOf(row))));
      });
      keys = [...withSeveralValues];
    }
    await this.stored.readDocuments(
      keys,
      (document) => sortValueOf(field, document.get(field.identifier)),
      (values) => {
        for (const [key, value] of values) {
          this.reader.reservation.grow(value?.length ?? 0);
          sortValues.set(key, value);
        }
      },
    );
  }

  private async selectPage(): Promise<readonly Hit[]> {
    const top = new TopItems<Hit>(this.query.knn?.k ?? this.request.limit, this.order);
    let count = 0;
    for (const [key, { score, distances }] of this.matches) {
      // Extreme weights can overflow, and JSON cannot carry the result.
      const finiteScore = Number.isFinite(score) ? score : Number.MAX_VALUE;
      top.add({ key, score: finiteScore, distances, sortValue: this.sortValues.get(key) });
      if (++count % HITS_PER_PAUSE === 0) await this.stored.pause();
    }
    return top.sorted(() => this.stored.pause());
  }

  /**
   * Loads the given documents and some of those that have been written, all in one view. `isCurrent` says that no
   * other written keys were left at that time.
   */
  private async refresh(keys: readonly string[]): Promise<{ isCurrent: boolean; hasChanged: boolean }> {
    const { index, reader, matches } = this;
    const { changed, documents, isCurrent } = await reader.withView((view) => {
      const batch = new Set<string>();
      for (const key of reader.changedKeys) if (batch.add(key).size >= DOCUMENTS_PER_BATCH) break;
      const load = this.boundedLoad();
      const read = (document: Document, name: string): readonly [Loaded, readonly Posting[]] => [
        load(document),
        batch.has(name) ? documentPostings(index, document, name) : [],
      ];
      const results = readFromView(index, view, [...new Set(keys.concat([...batch]))], read);
      for (const key of batch) reader.changedKeys.delete(key);
      return { changed: batch, documents: results, isCurrent: reader.changedKeys.size === 0 };
    });
    // A document can have expired without having been removed yet.
    for (const key of keys) if (!documents.has(key)) changed.add(key);
    for (const key of changed) matches.delete(key);
    if (changed.size > 0) {
      const postings = new MemoryPostings(Array.from(documents.values(), ([, rows]) => rows));
      for (const [key, match] of await this.findMatches(postings)) matches.set(key, match);
    }
    for (const [key, [loaded]] of documents) if (matches.has(key)) this.keep(key, loaded);
    await this.stored.pause();
    return { isCurrent, hasChanged: changed.size > 0 };
  }

  /** Returns a version of `loadHit` that fails as soon as the documents of one batch are too large. */
  private boundedLoad(): (document: Document) => Loaded {
    let bytes = 0;
    return (document) => {
      const loaded = loadHit(this.request, this.sortField, document);
      bytes += loadedBytes(loaded);
      checkResultSize(bytes);
      return loaded;
    };
  }

  private keep(key: string, loaded: Loaded): void {
    const addedBytes = loadedBytes(loaded) - loadedBytes(this.documents.get(key) ?? {});
    // The result is copied once more when it is encoded.
    this.reader.reservation.grow(2 * Math.max(0, addedBytes));
    this.loadedBytes += addedBytes;
    this.documents.set(key, loaded);
    this.sortValues.set(key, loaded.sortValue);
    checkResultSize(this.loadedBytes);
  }

  /** Documents that were loaded only because they were written do not count toward the size of the result. */
  private discardAllBut(page: readonly Hit[]): void {
    const kept = new Set(page.map(({ key }) => key));
    for (const [key, loaded] of this.documents) {
      if (kept.has(key)) continue;
      this.documents.delete(key);
      this.loadedBytes -= loadedBytes(loaded);
    }
  }
}
