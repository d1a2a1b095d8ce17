/** Runs the steps of an aggregation on the client's node. */

import type { SortOrder } from '../messages.js';
import type { Budget } from './budget.js';
import { Grouper } from './grouper.js';
import type { ArrangeStep, GroupStep, Step } from './request.js';
import { compareForSort, isTrue, type Row, sizeOf } from './values.js';

export interface Aggregation {
  readonly rows: readonly Row[];
  /** The number of rows before the last LIMIT. */
  readonly total: number;
}

export async function runPipeline(
  source: Aggregation & { readonly steps: readonly Step[] },
  budget: Budget,
): Promise<Aggregation> {
  let { rows, total } = source;
  for (const step of source.steps) {
    if (step.kind === 'apply')
      await budget.forEach(rows, (row) =>
        row.set(step.alias, budget.keep(step.expression.evaluate(row, budget))),
      );
    else if (step.kind === 'filter') {
      const kept: Row[] = [];
      await budget.forEach(rows, (row) => isTrue(step.expression.evaluate(row, budget)) && kept.push(row));
      rows = kept;
    } else rows = await (step.kind === 'group' ? group(rows, step, budget) : arrange(rows, step, budget));
    if (step.kind === 'filter' || step.kind === 'group') total = rows.length;
  }
  return { rows, total };
}

export function rowOrder(order: readonly SortOrder[], budget: Budget): (a: Row, b: Row) => number {
  return (a, b) => {
    for (const { name, isDescending } of order) {
      const value = a.get(name) ?? null;
      budget.work(sizeOf(value));
      const result = compareForSort(value, b.get(name) ?? null, isDescending);
      if (result !== 0) return result;
    }
    return 0;
  };
}

async function arrange(
  rows: readonly Row[],
  { order, offset, count }: ArrangeStep,
  budget: Budget,
): Promise<readonly Row[]> {
  const sorted = order.length === 0 ? rows : await budget.sort(rows, rowOrder(order, budget), offset + count);
  return sorted.slice(offset, offset + count);
}

async function group(rows: readonly Row[], step: GroupStep, budget: Budget): Promise<readonly Row[]> {
  const grouper = new Grouper(step, budget);
  // With equal keys, the groups keep the order of their first rows.
  const origin = { sequence: 0, key: () => '' };
  await budget.forEach(rows, (row) => grouper.add(row, origin));
  return grouper.rows();
}
