/** Fetches the first rows of an aggregation from the slots. */

import { CommandError } from '../../commands/core/command-spec.js';
import { sumOf } from '../../util/lists.js';
import type { Coordinator, MergedResult } from '../coordinator.js';
import type { IndexDefinition } from '../index/definition.js';
import type { ListResult, SlotQuery } from '../messages.js';
import { parseQuery } from '../query/parser.js';
import type { Pattern } from '../query/syntax.js';
import { scoredPatterns } from '../statistics.js';
import { compareNaturally } from '../storage/sorting.js';
import type { Budget } from './budget.js';
import { Grouper } from './grouper.js';
import { AggregatePlan } from './plan.js';
import type { AggregateRequest, Step } from './request.js';
import type { RowPart } from './slot-aggregation.js';
import { type Row, valueFromJson } from './values.js';

/** The maximum number of documents that the client's node fetches for one command. */
const DOCUMENTS_MAX = 250_000;
/** A first query fetches this many. It finds out cheaply if there are too many, and often it is all that is needed. */
const FIRST_DOCUMENTS = 1000;
export interface Source {
  readonly index: IndexDefinition;
  readonly rows: readonly Row[];
  /** The number of matches, which exceeds the number of rows if the slots have applied a LIMIT. */
  readonly total: number;
  /** The steps that the slots have not completed. */
  readonly steps: readonly Step[];
}

/** Like `Coordinator.query`, but throws if the plan selects too many documents. */
export async function fetchDocuments(
  coordinator: Coordinator,
  name: string,
  plan: (index: IndexDefinition) => SlotQuery,
): Promise<MergedResult> {
  for (let limit = FIRST_DOCUMENTS; ; limit = DOCUMENTS_MAX) {
    let [wanted, offset] = [0, 0];
    const result = await coordinator.query(name, (index) => {
      const query = plan(index);
      [wanted, offset] = [query.limit, query.offset ?? 0];
      return { ...query, limit: Math.min(wanted, offset + limit) };
    });
    const needed = Math.min(wanted, result.total) - offset;
    if (needed <= limit) return result;
    if (needed > DOCUMENTS_MAX)
      throw new CommandError(
        `The command would read ${needed} documents, and the maximum is ${DOCUMENTS_MAX}; make the query more selective`,
      );
  }
}

/** `args` are those from which the request was parsed. */
export async function readSource(
  coordinator: Coordinator,
  name: string,
  request: AggregateRequest,
  args: readonly string[],
  budget: Budget,
): Promise<Source> {
  let plan = new AggregatePlan(request, coordinator.requireIndex(await coordinator.readCatalog(), name));
  const patternsOf = (index: IndexDefinition): readonly Pattern[] =>
    request.addsScores ? scoredPatterns(index, parseQuery(index, request.query), request.query.scorer) : [];
  const results = plan.runsInSlots
    ? await coordinator.list(name, () => ({ kind: 'aggregate', args }), patternsOf)
    : undefined;
  if (results !== undefined) return mergeResults(plan, results, budget);
  const { index, hits, total } = await fetchDocuments(coordinator, name, (definition) => {
    if (definition !== plan.index) plan = new AggregatePlan(request, definition);
    return plan.search;
  });
  const rows: Row[] = [];
  await budget.forEach(hits, (hit) => {
    rows.push(plan.rowOf(hit));
    for (const value of rows.at(-1)!.values()) budget.keep(value);
  });
  return {
    index,
    rows,
    total,
    steps: request.steps.map((step) => (step === plan.page ? { ...step, offset: 0 } : step)),
  };
}

async function mergeResults(
  { index, request, barrier }: AggregatePlan,
  results: readonly ListResult<unknown>[],
  budget: Budget,
): Promise<Source> {
  const last = request.steps[barrier];
  if (last?.kind === 'group') {
    const grouper = new Grouper(last, budget);
    for (const { hits } of results) await budget.forEach(hits, (part) => grouper.merge(valueFromJson(part)));
    const rows = await grouper.rows();
    return { index, rows, total: rows.length, steps: request.steps.slice(barrier + 1) };
  }
  const [parts, rows]: [RowPart[], Row[]] = [[], []];
  for (const { hits } of results)
    await budget.forEach(hits, (part) => parts.push(budget.keep(valueFromJson(part)) as RowPart));
  await budget.forEach(await budget.sort(parts, ([a], [b]) => compareNaturally(a, b)), ([, entries]) =>
    rows.push(new Map(entries)),
  );
  return { index, rows, total: sumOf(results, ({ total }) => total), steps: request.steps.slice(barrier) };
}
