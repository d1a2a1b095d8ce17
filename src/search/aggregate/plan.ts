/** Decides what an aggregation reads from each document, and which of its steps run inside the slots. */

import { CommandError } from '../../commands/core/command-spec.js';
import { parseNumber, quote } from '../arguments.js';
import { type Field, findField, type IndexDefinition, inSchemaOrder } from '../index/definition.js';
import type { Hit, SlotQuery } from '../messages.js';
import { parseQuery } from '../query/parser.js';
import type { Query } from '../query/syntax.js';
import type { AggregateRequest, ArrangeStep, Step } from './request.js';
import type { Row } from './values.js';

export const KEY = '__key';
export const SCORE = '__score';

export interface Property {
  readonly alias: string;
  /** A field, a distance, `__key`, a hash field or a JSONPath. */
  readonly source: string;
  readonly field: Field | undefined;
}

export class AggregatePlan {
  readonly query: Query;
  readonly properties: readonly Property[];
  /** The position of the first step that needs all rows, or else the number of steps. */
  readonly barrier: number;
  /** The first SORTBY and LIMIT, if a search can apply them, so that the other matches need not be read. */
  readonly page: ArrangeStep | undefined;

  /** Throws if a property is unknown. */
  constructor(
    readonly request: AggregateRequest,
    readonly index: IndexDefinition,
  ) {
    const { steps } = request;
    this.query = parseQuery(index, request.query);
    this.properties = Array.from(resolveProperties(request, index, this.query), ([alias, source]) => ({
      alias,
      source,
      field: findField(index, source),
    }));
    const barrier = steps.findIndex(({ kind }) => kind === 'group' || kind === 'arrange');
    this.barrier = barrier < 0 ? steps.length : barrier;
    this.page = findPage(request, index);
  }

  /** True if the steps up to the barrier leave less to send than the documents, and need nothing from other slots. */
  get runsInSlots(): boolean {
    const { steps, addsScores, query } = this.request;
    const last = steps[this.barrier];
    if (
      this.query.knn !== undefined ||
      this.page !== undefined ||
      steps.every(({ kind }) => kind === 'apply')
    )
      return false;
    const definesOrder = last?.kind === 'group' || (last?.kind === 'arrange' && last.order.length > 0);
    return !addsScores || (definesOrder && query.scorer !== 'BM25STD.NORM');
  }

  /** The search whose hits `rowOf` converts. */
  get search(): SlotQuery {
    const { request, page } = this;
    return {
      ...request.query,
      sortBy: page?.order[0],
      offset: page?.count ? page.offset : 0,
      limit: page === undefined ? Number.POSITIVE_INFINITY : page.count && page.offset + page.count,
      isScored: request.addsScores,
      showsScores: request.addsScores,
      loadsAll: request.loadsAll,
      load: this.properties
        .filter(({ source }) => source !== KEY)
        .map(({ source, field }) => field?.identifier ?? source),
    };
  }

  rowOf(hit: Hit): Row {
    const row: Row = new Map(hit.distances);
    if (this.request.addsScores) row.set(SCORE, hit.score);
    for (const [field, text] of inSchemaOrder(this.index, hit.content)) row.set(field, text);
    let at = 0;
    for (const { alias, source, field } of this.properties) {
      const text = source === KEY ? hit.key : hit.loaded?.[at++];
      const distance = hit.distances?.find(([distanceName]) => distanceName === source)?.[1];
      if (distance !== undefined) row.set(alias, distance);
      else if (typeof text === 'string')
        row.set(alias, field?.type === 'NUMERIC' ? (parseNumber(text) ?? text) : text);
    }
    return row;
  }
}

function propertiesReadBy(step: Step): readonly string[] {
  if (step.kind === 'arrange') return step.order.map(({ name }) => name);
  if (step.kind !== 'group') return step.expression.properties;
  return step.properties.concat(step.reducers.flatMap(([, reducer]) => reducer.properties));
}

/** Returns the names to load by alias, including the fields that steps use. Throws if a property is unknown. */
function resolveProperties(
  request: AggregateRequest,
  index: IndexDefinition,
  query: Query,
): Map<string, string> {
  const load = new Map(request.load);
  let known = new Set([...load.keys(), ...query.distanceNames]);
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

function findPage({ steps, load }: AggregateRequest, index: IndexDefinition): ArrangeStep | undefined {
  const step = steps.find(({ kind }) => kind !== 'apply');
  if (step?.kind !== 'arrange' || step.order.length > 1) return undefined;
  const name = step.order[0]?.name;
  if (name === undefined) return step;
  const isRedefined =
    (load.get(name) ?? name) !== name ||
    steps.some((other) => other.kind === 'apply' && other.alias === name);
  return !isRedefined && findField(index, name)?.type === 'NUMERIC' ? step : undefined;
}
