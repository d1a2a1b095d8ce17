/** Runs the steps of an aggregation on the client's node. */
import type { Budget } from './budget.js';
import type { ArrangeStep, GroupStep, Step } from './request.js';
import type { Source } from './source.js';
import {
  compareForSort,
  identityOf,
  isList,
  isTrue,
  type Row,
  sizeOf,
  VALUE_BYTES,
  type Value,
} from './values.js';

const GROUP_BYTES = 256;

export interface Aggregation {
  readonly rows: readonly Row[];
  /** The number of rows before the last LIMIT. */
  readonly total: number;
}

export async function runPipeline(
  source: Source,
  steps: readonly Step[],
  budget: Budget,
): Promise<Aggregation> {
  let { rows, total } = source;
  for (const step of steps) {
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

async function arrange(
  rows: readonly Row[],
  { order, offset, count }: ArrangeStep,
  budget: Budget,
): Promise<readonly Row[]> {
  const compare = (a: Row, b: Row): number => {
    for (const { name, isDescending } of order) {
      const value = a.get(name) ?? null;
      budget.work(sizeOf(value));
      const result = compareForSort(value, b.get(name) ?? null, isDescending);
      if (result !== 0) return result;
    }
    return 0;
  };
  const sorted = order.length === 0 ? rows : await budget.sort(rows, compare, offset + count);
  return sorted.slice(offset, offset + count);
}

/** A row with a list belongs to one group for each item of the list. */
function* groupKeysOf(
  row: Row,
  properties: readonly string[],
  prefix: readonly Value[],
): Iterable<readonly Value[]> {
  const key = [...prefix];
  while (key.length < properties.length) {
    const value = row.get(properties[key.length]!) ?? null;
    if (isList(value)) {
      for (const item of value.length === 0 ? [null] : value)
        yield* groupKeysOf(row, properties, [...key, item]);
      return;
    }
    key.push(value);
  }
  yield key;
}

async function group(
  rows: readonly Row[],
  { properties, reducers }: GroupStep,
  budget: Budget,
): Promise<readonly Row[]> {
  const groups = new Map<string, { readonly key: readonly Value[]; readonly members: Row[] }>();
  for (const row of rows)
    for (const key of groupKeysOf(row, properties, [])) {
      const identity = identityOf(key);
      const members = groups.get(identity)?.members;
      if (members === undefined) groups.set(identity, { key, members: [row] });
      else members.push(row);
      budget.allocate(members === undefined ? GROUP_BYTES + sizeOf(key) : VALUE_BYTES);
      budget.work(identity.length);
      if (budget.shouldPause) await budget.pause();
    }
  const results: Row[] = [];
  for (const { key, members } of groups.values()) {
    const result: Row = new Map(properties.map((name, at) => [name, key[at]!]));
    for (const [alias, { reduce }] of reducers) result.set(alias, budget.keep(await reduce(members, budget)));
    results.push(result);
    budget.work();
    if (budget.shouldPause) await budget.pause();
  }
  return results;
}
