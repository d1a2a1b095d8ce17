/** Parses the arguments of FT.AGGREGATE. */

import { CommandError } from '../../commands/core/command-spec.js';
import { type ArgumentReader, badArguments, quote } from '../arguments.js';
import {
  acceptQueryOption,
  defaultQueryOptions,
  parseAliasedNames,
  type QueryOptions,
  type QuerySettings,
} from '../commands/query-options.js';
import type { SortOrder } from '../messages.js';
import { compileExpression, type Expression } from './expression.js';
import { parseReducer, propertyName, type Reducer } from './reducers.js';

const STEPS_MAX = 100;
/** The maximum length of the lists of LOAD, GROUPBY and SORTBY, and of the reducers of one group. */
const PROPERTIES_MAX = 1000;
/** As in Redis, SORTBY without MAX or LIMIT keeps this many rows. */
const SORTED_ROWS_DEFAULT = 10;
const CURSOR_ROWS_DEFAULT = 1000;
const CURSOR_IDLE_MS_MAX = 300_000;

export type Step =
  | { readonly kind: 'apply'; readonly expression: Expression; readonly alias: string }
  | { readonly kind: 'filter'; readonly expression: Expression }
  | GroupStep
  | ArrangeStep;

export interface GroupStep {
  readonly kind: 'group';
  readonly properties: readonly string[];
  readonly reducers: readonly (readonly [alias: string, reducer: Reducer])[];
}

/** As in Redis, the SORTBY and LIMIT clauses between two GROUPBY clauses form one step, where the first one is. */
export interface ArrangeStep {
  readonly kind: 'arrange';
  order: readonly SortOrder[];
  offset: number;
  count: number;
}

export interface CursorOptions {
  count: number;
  idleMs: number;
}

export interface AggregateRequest {
  readonly query: QueryOptions;
  /** The names to load, by alias. */
  readonly load: Map<string, string>;
  readonly steps: Step[];
  loadsAll: boolean;
  addsScores: boolean;
  cursor?: CursorOptions;
}

export function parseRequest(input: ArgumentReader, settings?: QuerySettings): AggregateRequest {
  return new RequestParser(input, settings).parse();
}

class RequestParser {
  private readonly request: AggregateRequest;
  /** Expressions are compiled last, because PARAMS can follow them. */
  private readonly steps: (() => Step)[] = [];
  private arrangement: ArrangeStep | undefined;

  constructor(
    private readonly input: ArgumentReader,
    settings: QuerySettings | undefined,
  ) {
    const query = defaultQueryOptions(input.text('query'), settings);
    this.request = { query, load: new Map(), steps: [], loadsAll: false, addsScores: false };
  }

  parse(): AggregateRequest {
    const { input, request, steps } = this;
    while (input.hasMore) {
      if (!acceptQueryOption(input, request.query)) this.clause();
      if (steps.length > STEPS_MAX)
        throw new CommandError(`The aggregation has more than ${STEPS_MAX} steps`);
    }

    return { ...request, steps: steps.map((step) => step()) };
  }

  private clause(): void {
    const { input, request, steps } = this;
    if (input.accept('LOAD')) this.load();
    else if (input.accept('GROUPBY')) this.group();
    else if (input.accept('SORTBY')) this.sort();
    else if (input.accept('WITHCURSOR')) this.cursor();
    else if (input.accept('ADDSCORES')) request.addsScores = true;
    else if (input.accept('LIMIT'))
      Object.assign(this.arrange(), { offset: input.integer('LIMIT'), count: input.integer('LIMIT') });
    else if (input.accept('APPLY')) {
      const text = input.text('APPLY');
      const alias = input.accept('AS') ? input.text('AS') : text;
      steps.push(() => ({ kind: 'apply', expression: compileExpression(text, request.query.params), alias }));
    } else if (input.accept('FILTER')) {
      const text = input.text('FILTER');
      steps.push(() => ({ kind: 'filter', expression: compileExpression(text, request.query.params) }));
    } else if (!input.accept('WITHCOUNT') && !input.accept('WITHOUTCOUNT')) throw input.unknownArgument();
  }

  private list(option: string): readonly string[] {
    const list = this.input.list(option);
    checkCount(option, list.length);
    return list;
  }

  private load(): void {
    const { input, request } = this;
    if (input.accept('*')) request.loadsAll = true;
    else
      for (const [name, alias] of parseAliasedNames(this.list('LOAD')))
        request.load.set(alias ?? propertyName(name), propertyName(name));
    checkCount('LOAD', request.load.size);
  }

  private group(): void {
    const { input } = this;
    const properties = this.list('GROUPBY').map((argument) => requireProperty('GROUPBY', argument));
    const reducers: (readonly [string, Reducer])[] = [];
    while (input.accept('REDUCE')) {
      const [name, args] = [input.keyword('REDUCE'), this.list('REDUCE')];
      const generated = `__generated_alias${name}${args.map(propertyName).join(',')}`;
      const alias = input.accept('AS')
        ? input.text('AS')
        : generated.replace(/[A-Z]/g, (letter) => letter.toLowerCase());
      checkCount('REDUCE', reducers.push([alias, parseReducer(name, args)]));
    }
    this.steps.push(() => ({ kind: 'group', properties, reducers }));
    this.arrangement = undefined;
  }

  private arrange(): ArrangeStep {
    if (this.arrangement !== undefined) return this.arrangement;
    const step: ArrangeStep = { kind: 'arrange', order: [], offset: 0, count: SORTED_ROWS_DEFAULT };
    this.steps.push(() => step);
    this.arrangement = step;
    return step;
  }

  private sort(): void {
    const step = this.arrange();
    if (step.order.length > 0)
      throw new CommandError('Multiple SORTBY steps are not allowed. Sort multiple fields in a single step');
    const order: SortOrder[] = [];
    for (const argument of this.list('SORTBY')) {
      if (order.length > 0 && /^(asc|desc)$/i.test(argument))
        order.push({ ...order.pop()!, isDescending: argument.toUpperCase() === 'DESC' });
      else order.push({ name: requireProperty('SORTBY', argument), isDescending: false });
    }
    step.order = order;
    if (this.input.accept('MAX')) step.count = this.input.integer('MAX') || step.count;
  }

  private cursor(): void {
    const { input } = this;
    const cursor = { count: CURSOR_ROWS_DEFAULT, idleMs: CURSOR_IDLE_MS_MAX };
    for (;;) {
      if (input.accept('COUNT')) cursor.count = input.integer('COUNT', 1);
      else if (input.accept('MAXIDLE'))
        cursor.idleMs = Math.min(input.integer('MAXIDLE', 1), CURSOR_IDLE_MS_MAX);
      else break;
    }
    this.request.cursor = cursor;
  }
}

function checkCount(option: string, count: number): void {
  if (count > PROPERTIES_MAX) throw badArguments(option, `The maximum number is ${PROPERTIES_MAX}`);
}

function requireProperty(option: string, argument: string): string {
  if (argument.startsWith('@')) return propertyName(argument);
  throw badArguments(
    option,
    `Unknown property \`${quote(argument)}\`. Did you mean \`@${quote(argument)}\`?`,
  );
}
