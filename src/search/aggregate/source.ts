/** Plans the query of an aggregation, and turns its hits into the first rows. */
import { CommandError } from '../../commands/core/command-spec.js';
import { parseNumber, quote } from '../arguments.js';
import type { Coordinator, MergedResult } from '../coordinator.js';
import { findField, type IndexDefinition } from '../index/definition.js';
import type { SlotQuery } from '../messages.js';
import { parseQuery } from '../query/parser.js';
import type { Budget } from './budget.js';
import type { AggregateRequest, ArrangeStep, Step } from './request.js';
import type { Row, Value } from './values.js';

/** The maximum number of documents that the client's node fetches for one command. */
const DOCUMENTS_MAX = 250_000;
/** A first query fetches this many. It finds out cheaply if there are too many, and often it is all that is needed. */
const FIRST_DOCUMENTS = 1000;
const KEY = '__key';
const SCORE = '__score';

export interface Source {
  readonly index: IndexDefinition;
  readonly rows: readonly Row[];
  /** The number of matches, which exceeds the number of rows if the slots have applied a LIMIT. */
  readonly total: number;
}

/** Like `Coordinator.query`, but throws if the plan selects too many documents. */
export async function fetchDocuments(
  coordinator: Coordinator,
  name: string,
  budget: Budget,
  plan: (index: IndexDefinition) => SlotQuery,
): Promise<MergedResult> {
  for (let limit = FIRST_DOCUMENTS; ; limit = DOCUMENTS_MAX) {
    let wanted = 0;
    const result = await coordinator.query(name, (index) => {
      const query = plan(index);
      wanted = query.limit;
      return { ...query, limit: Math.min(wanted, limit), timeoutMs: Math.max(1, budget.remainingMs) };
    });
    const needed = Math.min(wanted, result.total);
    if (needed <= limit) return result;
    if (needed > DOCUMENTS_MAX)
      throw new CommandError(
        `The command would read ${needed} documents, and the maximum is ${DOCUMENTS_MAX}; make the query more selective`,
      );
  }
}

function propertiesReadBy(step: Step): readonly string[] {
  if (step.kind === 'arrange') return step.order.map(({ name }) => name);
  if (step.kind !== 'group') return step.expression.properties;
  return step.properties.concat(step.reducers.flatMap(([, reducer]) => reducer.properties));
}

/** Returns the names to load by alias, including the fields that steps use. Throws if a property is unknown. */
function resolveProperties(request: AggregateRequest, index: IndexDefinition): Map<string, string> {
  const load = new Map(request.load);
  let known = new Set([...load.keys(), ...parseQuery(index, request.query).distanceNames]);
  if (request.addsScores) known.add(SCORE);
  let isGrouped = false;
  for (const step of request.steps) {
    for (const name of propertiesReadBy(step)) {
      if (known.has(name)) continue;
      if (!isGrouped && (name === KEY || findField(index, name) !== undefined)) load.set(name, name);
      else if (isGrouped || !request.loadsAll)
        throw new CommandError(
          `Property \`${quote(name)}\` not loaded nor in ${isGrouped ? 'pipeline' : 'schema'}`,
        );
    }
    if (step.kind === 'apply') known.add(step.alias);
    if (step.kind === 'group') known = new Set(step.properties.concat(step.reducers.map(([alias]) => alias)));
    isGrouped ||= step.kind === 'group';
  }
  return load;
}

/** Returns the first SORTBY and LIMIT if the slots can apply them, so that the other matches need not be fetched. */
function slotArrangement({ steps, load }: AggregateRequest, index: IndexDefinition): ArrangeStep | undefined {
  const step = steps.find(({ kind }) => kind !== 'apply');
  if (step?.kind !== 'arrange' || step.order.length > 1) return undefined;
  const name = step.order[0]?.name;
  if (name === undefined) return step;
  const isRedefined =
    (load.get(name) ?? name) !== name ||
    steps.some((other) => other.kind === 'apply' && other.alias === name);
  return !isRedefined && findField(index, name)?.type === 'NUMERIC' ? step : undefined;
}

export async function readSource(
  coordinator: Coordinator,
  name: string,
  request: AggregateRequest,
  budget: Budget,
): Promise<Source> {
  let load: (readonly [alias: string, name: string])[] = [];
  const { index, hits, total } = await fetchDocuments(coordinator, name, budget, (definition) => {
    load = [...resolveProperties(request, definition)];
    const arrangement = slotArrangement(request, definition);
    return {
      ...request.query,
      sortBy: arrangement?.order[0],
      limit: arrangement === undefined ? Number.POSITIVE_INFINITY : arrangement.offset + arrangement.count,
      isScored: request.addsScores,
      loadsAll: request.loadsAll,
      load: load
        .filter(([, source]) => source !== KEY)
        .map(([, source]) => findField(definition, source)?.identifier ?? source),
    };
  });
  const numericNames = new Set(
    index.fields.filter(({ type }) => type === 'NUMERIC').map((field) => field.name),
  );
  const typed = (source: string, text: string): Value =>
    numericNames.has(source) ? (parseNumber(text) ?? text) : text;
  const rows: Row[] = [];
  await budget.forEach(hits, (hit) => {
    const row: Row = new Map(hit.distances);
    if (request.addsScores) row.set(SCORE, hit.score);
    for (const [field, text] of hit.content ?? []) row.set(field, text);
    let at = 0;
    for (const [alias, source] of load) {
      const text = source === KEY ? hit.key : hit.loaded?.[at++];
      const distance = hit.distances?.find(([distanceName]) => distanceName === source)?.[1];
      if (distance !== undefined) row.set(alias, distance);
      else if (typeof text === 'string') row.set(alias, typed(source, text));
    }
    for (const value of row.values()) budget.keep(value);
    rows.push(row);
  });
  return { index, rows, total };
}
