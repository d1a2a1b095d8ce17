/** Streams one slot's matches through the first steps of an aggregation. The values come from the index if it has them. */

import { forEachMatch } from '../engine/iterators.js';
import { type Matches, planMatches } from '../engine/planner.js';
import type { Snapshot } from '../engine/snapshot.js';
import { hasColumn } from '../index/field-values.js';
import type { Hit, ListResult } from '../messages.js';
import { loadedBytes, loadHit } from '../query/loading.js';
import { END } from '../storage/list-reader.js';
import { Column, type Segment } from '../storage/segment.js';
import { compareNaturally, TopItems } from '../storage/sorting.js';
import type { Budget } from './budget.js';
import { Grouper } from './grouper.js';
import { rowOrder } from './pipeline.js';
import { type AggregatePlan, KEY, SCORE } from './plan.js';
import type { RowOrigin } from './reducers.js';
import type { Step } from './request.js';
import { isTrue, type Row, sizeOf, type Value, valueToJson } from './values.js';

const DOCUMENTS_PER_BATCH = 256;
const ROW_BYTES = 200;

/** A row as a slot sends it, unless the rows are grouped. */
export type RowPart = readonly [key: string, entries: readonly (readonly [string, Value])[]];

export class SlotAggregation {
  private readonly rowSteps: readonly (Step & { readonly kind: 'apply' | 'filter' })[];
  private readonly grouper: Grouper | undefined;
  private readonly top: TopItems<{ readonly key: string; readonly row: Row }>;
  /** The number of rows that have reached the barrier. */
  private total = 0;

  constructor(
    private readonly snapshot: Snapshot,
    private readonly plan: AggregatePlan,
    private readonly budget: Budget,
  ) {
    const { steps } = plan.request;
    const last = steps[plan.barrier];
    const arrangement =
      last?.kind === 'arrange' ? last : { order: [], offset: 0, count: Number.POSITIVE_INFINITY };
    const compare = rowOrder(arrangement.order, budget);
    this.rowSteps = steps.slice(0, plan.barrier) as SlotAggregation['rowSteps'];
    this.grouper = last?.kind === 'group' ? new Grouper(last, budget) : undefined;
    this.top = new TopItems(
      arrangement.offset + arrangement.count,
      (a, b) => compare(a.row, b.row) || compareNaturally(a.key, b.key),
    );
  }

  async run(): Promise<ListResult<unknown>> {
    const {
      snapshot,
      budget,
      plan: { request, query },
    } = this;
    const all = await planMatches(
      snapshot,
      query.root,
      request.addsScores ? (request.query.scorer ?? 'BM25STD') : undefined,
    );
    for (const [sequence, matches] of all.entries())
      if (matches.iterator.cost > 0)
        await (this.hasColumns(matches.segment)
          ? this.readColumns(matches, sequence)
          : this.readDocuments(matches, sequence));
    const hits: unknown[] = [];
    if (this.grouper !== undefined)
      await budget.forEach(await this.grouper.parts(), (part) => hits.push(valueToJson(part)));
    else
      await budget.forEach(this.top.items, ({ key, row }) =>
        hits.push(valueToJson([key, [...row]] satisfies RowPart)),
      );
    return { total: this.total, hits };
  }

  private hasColumns(segment: Segment): boolean {
    const { index, request, query, properties } = this.plan;
    const showsArrays = index.keyType === 'JSON' && request.query.dialect >= 3;
    if (request.loadsAll || showsArrays || query.distanceNames.length > 0) return false;
    // Like a total, a group may count documents that have just expired. A row must not show one.
    if (!this.snapshot.hasAllColumns || (this.snapshot.mayHaveExpired && this.grouper === undefined))
      return false;
    return properties.every(
      ({ source, field }) =>
        source === KEY ||
        (field !== undefined && hasColumn(field) && !segment.has(`${index.fields.indexOf(field)}/irregular`)),
    );
  }

  private async readColumns({ segment, iterator, score }: Matches, sequence: number): Promise<void> {
    const { task, index } = this.snapshot;
    const { properties, request } = this.plan;
    const keys = await task.attempt(() => segment.openKeys(task));
    const origin = { sequence, key: () => keys.name() };
    const sources: {
      readonly alias: string;
      readonly column: Column | undefined;
      readonly isNumeric: boolean;
    }[] = [];
    for (const { alias, source, field } of properties) {
      const column =
        source === KEY ? undefined : await Column.open(task, segment, index.fields.indexOf(field!), 'values');
      sources.push({ alias, column, isNumeric: field?.type === 'NUMERIC' });
    }
    const reused: Row | undefined = this.grouper && new Map();
    await forEachMatch(task, iterator, (doc) => {
      const row: Row = reused ?? new Map();
      keys.seek(doc);
      if (request.addsScores) row.set(SCORE, score());
      for (const { alias, column, isNumeric } of sources) {
        const list = column?.find(doc);
        if (list !== undefined) row.set(alias, isNumeric ? list.double() : list.text());
        else if (column === undefined) row.set(alias, keys.name());
        else if (row === reused) row.set(alias, null);
      }
      task.spend(sources.length);
      this.add(row, origin);
    });
  }

  private async readDocuments({ segment, iterator, score }: Matches, sequence: number): Promise<void> {
    const { snapshot, plan } = this;
    const [{ task }, { search }] = [snapshot, plan];
    const keys = await task.attempt(() => segment.openKeys(task));
    while (iterator.doc !== END) {
      const hits: Hit[] = [];
      const collect = (doc: number): boolean => {
        keys.seek(doc);
        return (
          hits.push({ key: keys.name(), score: score(), distances: iterator.addDistances([]) }) <
          DOCUMENTS_PER_BATCH
        );
      };
      await forEachMatch(task, iterator, collect, iterator.doc + 1);
      let bytes = 0;
      const documents = await snapshot.readDocuments(
        hits.map(({ key }) => key),
        (document) => loadHit(search, undefined, document),
        (loaded) => {
          bytes += loadedBytes(loaded);
          this.budget.checkRoom(bytes);
        },
      );
      await task.forEach(
        hits,
        (hit, at) =>
          documents[at] &&
          this.add(plan.rowOf({ ...hit, ...documents[at] }), { sequence, key: () => hit.key }),
      );
    }
  }

  private add(row: Row, origin: RowOrigin): void {
    const { budget, top } = this;
    if (budget.shouldPause) this.snapshot.task.endSlice();
    budget.shouldPause = false;
    for (const step of this.rowSteps) {
      const value = step.expression.evaluate(row, budget);
      if (step.kind === 'apply') row.set(step.alias, value);
      else if (!isTrue(value)) return;
    }
    this.total++;
    if (this.grouper !== undefined) return this.grouper.add(row, origin);
    const { worst } = top;
    if (top.add({ key: origin.key(), row }))
      budget.allocate(bytesOf(row) - (worst === undefined ? 0 : bytesOf(worst.row)));
  }
}

function bytesOf(row: Row): number {
  return ROW_BYTES + sizeOf([...row.values()]);
}
