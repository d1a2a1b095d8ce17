/** Selects one slot's hits for a query, and loads only their documents. */

import { maxOf, sumOf } from '../../util/lists.js';
import { type Field, findField, type IndexDefinition } from '../index/definition.js';
import { hasColumn } from '../index/field-values.js';
import type { Hit, QueryResult, SlotQuery } from '../messages.js';
import { checkResultSize, HIT_BYTES, loadedBytes, loadHit, loadSortPrefix } from '../query/loading.js';
import { type HitOrder, hitOrder } from '../query/ordering.js';
import type { Knn, Query } from '../query/syntax.js';
import { END, type ListReader } from '../storage/list-reader.js';
import { Column, type Segment } from '../storage/segment.js';
import { sortInSteps, TopItems } from '../storage/sorting.js';
import { countMatches, type Distances, forEachMatch } from './iterators.js';
import { toMatchSets } from './match-set.js';
import { findNearest, type Neighbor } from './nearest.js';
import { type Matches, planMatches } from './planner.js';
import type { Projection, Snapshot } from './snapshot.js';
import { SortedWalk } from './sorted-walk.js';

const SORTED_PER_BATCH = 256;

export function projectionOf(index: IndexDefinition, request: SlotQuery, { hasVectors }: Query): Projection {
  const sorted = request.sortBy && findField(index, request.sortBy.name);
  return {
    identifiers: request.load.concat(sorted?.identifier ?? []),
    hasContent: request.loadsAll,
    hasVectors,
    asArray: request.dialect >= 3,
  };
}

export class HitSearch {
  private readonly order: HitOrder;
  private readonly sortField: Field | undefined;
  private scoreMax = 0;

  constructor(
    private readonly snapshot: Snapshot,
    private readonly request: SlotQuery,
    private readonly query: Query,
  ) {
    const { sortBy } = request;
    this.order = hitOrder(snapshot.index, sortBy, query.distanceNames);
    this.sortField =
      sortBy && !query.distanceNames.includes(sortBy.name)
        ? findField(snapshot.index, sortBy.name)
        : undefined;
  }

  async run(): Promise<QueryResult> {
    const { knn } = this.query;
    const { offset = 0, limit } = this.request;
    if (knn !== undefined) {
      const hits = await this.load(await this.nearest(knn), this.sortField !== undefined);
      return {
        total: hits.length,
        hits,
        scoreMax: maxOf(
          hits.map(({ score }) => score),
          0,
        ),
      };
    }
    // Documents that have expired are replaced by later ones.
    for (let count = limit - offset; ; count *= 4) {
      const { total, hits: selected } =
        (await this.walk(offset, count)) ?? (await this.collect(offset, count));
      const hits = await this.load(selected, false);
      if (hits.length >= limit - offset || selected.length < count)
        return {
          total: total - selected.length + hits.length,
          hits: hits.slice(0, limit - offset),
          scoreMax: this.scoreMax,
        };
    }
  }

  private plan(): Promise<readonly Matches[]> {
    const { isScored, scorer = 'BM25STD' } = this.request;
    return planMatches(this.snapshot, this.query.root, isScored ? scorer : undefined);
  }

  private async nearest(knn: Knn): Promise<readonly Hit[]> {
    const { snapshot } = this;
    const filter = await this.plan();
    const neighbors = await findNearest(snapshot, knn, await toMatchSets(snapshot, filter));
    snapshot.memory.grow(neighbors.length * HIT_BYTES);
    const isPlain = this.query.distanceNames.length === 1 && filter.every(({ isUniform }) => isUniform);
    const hits = new Map<Neighbor, Hit>();
    // The filter's iterators have passed the neighbors, so their scores and distances need new ones.
    for (const { segment, iterator, score } of isPlain ? filter : await this.plan()) {
      const own = await sortInSteps(
        neighbors.filter((neighbor) => neighbor.segment === segment),
        snapshot.task.pause,
        (a, b) => a.doc - b.doc,
      );
      await snapshot.task.forEach(own, (neighbor) => {
        const distances: Distances = [[knn.distanceName!, neighbor.distance]];
        if (!isPlain && iterator.seek(neighbor.doc) !== END) iterator.addDistances(distances);
        hits.set(neighbor, { key: neighbor.key, score: score(), distances });
      });
    }
    return neighbors.map((neighbor) => hits.get(neighbor)!);
  }

  private get sortColumn(): number | undefined {
    const { sortField, snapshot } = this;
    return sortField && hasColumn(sortField) && snapshot.hasAllColumns
      ? snapshot.index.fields.indexOf(sortField)
      : undefined;
  }

  private readSortValue(column: Column, doc: number): string | undefined {
    const list = column.find(doc);
    return this.sortField!.type === 'NUMERIC' ? list?.double().toString() : list?.text();
  }

  private async walk(offset: number, count: number): Promise<QueryResult | undefined> {
    const { snapshot, request, sortColumn } = this;
    if (sortColumn === undefined || count === 0 || request.isScored || this.query.hasVectors)
      return undefined;
    const walk = new SortedWalk(snapshot, sortColumn, request.sortBy!.isDescending);
    if (walk.section === undefined) return undefined;
    const sets = await toMatchSets(snapshot, await this.plan());
    const page = await walk.page(sets, offset, count);
    if (page === undefined) return undefined;
    const columns = new Map<Segment, Column>();
    for (const segment of new Set(page.map((found) => found.segment)))
      columns.set(segment, await Column.open(snapshot.task, segment, sortColumn, 'values'));
    const hits: Hit[] = [];
    await snapshot.task.forEach(page, ({ segment, doc, key }) =>
      hits.push({ key, score: 0, sortValue: this.readSortValue(columns.get(segment)!, doc) }),
    );
    return { total: sumOf(sets, (set) => set.count), hits };
  }

  private async collect(offset: number, count: number): Promise<QueryResult> {
    const { task, memory } = this.snapshot;
    const all = await this.plan();
    const top = new TopItems<Hit>(offset + count, this.order);
    memory.grow(
      HIT_BYTES *
        Math.min(
          offset + count,
          sumOf(all, ({ iterator }) => iterator.cost),
        ),
    );
    let total = 0;
    for (const matches of all) {
      if (count === 0 || matches.iterator.cost === 0) total += await countMatches(task, matches.iterator);
      else
        total += await (this.request.sortBy === undefined
          ? this.collectByScore(matches, top)
          : this.collectByValue(matches, top));
    }
    return { total, hits: (await top.sorted(task.pause)).slice(offset) };
  }

  private hitOf({ iterator }: Matches, keys: ListReader, score: number, sortValue?: string): Hit {
    keys.seek(iterator.doc);
    this.scoreMax = Math.max(this.scoreMax, score);
    return {
      key: keys.name(),
      score,
      sortValue,
      distances: this.query.hasVectors ? iterator.addDistances([]) : undefined,
    };
  }

  /** Like `collectByValue`, it returns the number of matches. */
  private async collectByScore(matches: Matches, top: TopItems<Hit>): Promise<number> {
    const { task } = this.snapshot;
    const { segment, iterator, isUniform } = matches;
    const keys = await task.attempt(() => segment.openKeys(task));
    let count = 0;
    // Keys ascend, so a later document cannot win with a score that has already lost.
    let losingScore = Number.NEGATIVE_INFINITY;
    await forEachMatch(task, iterator, () => {
      const score = matches.score();
      if (score > losingScore && !top.add(this.hitOf(matches, keys, score))) {
        if (isUniform && iterator.count !== undefined) return false;
        losingScore = score;
      }
      return count++;
    });
    return iterator.count ?? count;
  }

  private async collectByValue(matches: Matches, top: TopItems<Hit>): Promise<number> {
    const { snapshot, sortField, sortColumn } = this;
    const { task } = snapshot;
    const { segment, iterator } = matches;
    const keys = await task.attempt(() => segment.openKeys(task));
    const column =
      sortColumn === undefined ? undefined : await Column.open(task, segment, sortColumn, 'values');
    let count = 0;
    while (iterator.doc !== END) {
      const batch: Hit[] = [];
      await forEachMatch(
        task,
        iterator,
        (doc) =>
          batch.push(this.hitOf(matches, keys, matches.score(), column && this.readSortValue(column, doc))) <
          SORTED_PER_BATCH,
        iterator.doc + 1,
      );
      const values =
        sortField === undefined || column !== undefined
          ? undefined
          : await snapshot.readDocuments(
              batch.map(({ key }) => key),
              (document) => loadSortPrefix(sortField, document),
            );
      await task.forEach(batch, (hit, at) => {
        const [{ worst }, sortValue] = [top, values === undefined ? hit.sortValue : values[at]];
        if (top.add(values === undefined ? hit : { ...hit, sortValue }))
          snapshot.memory.grow((sortValue?.length ?? 0) - (worst?.sortValue?.length ?? 0));
      });
      count += batch.length;
    }
    return count;
  }

  /** Leaves out the documents that have expired. */
  private async load(hits: readonly Hit[], needsSortValues: boolean): Promise<readonly Hit[]> {
    const { snapshot, request } = this;
    if (!request.loadsAll && request.load.length === 0 && !needsSortValues && !snapshot.mayHaveExpired)
      return hits;
    let bytes = 0;
    const documents = await snapshot.readDocuments(
      hits.map(({ key }) => key),
      (document) => loadHit(request, this.sortField, document),
      (loaded) => {
        bytes += loadedBytes(loaded);
        checkResultSize(bytes);
        // The result is copied once more when it is encoded.
        snapshot.memory.grow(2 * loadedBytes(loaded));
      },
    );
    const complete: Hit[] = [];
    await snapshot.task.forEach(
      hits,
      (hit, at) => documents[at] && complete.push({ ...hit, ...documents[at] }),
    );
    return complete;
  }
}
