/**
 * FT.PROFILE, in the format of Redis 7.4. After the query, each of its clauses is counted and timed on its own, so the
 * iterators of ordinary queries need no instrumentation.
 */

import { CommandError } from '../../commands/core/command-spec.js';
import { array, double, either, integer, latin1, map, type Reply } from '../../resp/reply.js';
import { fromLatin1 } from '../../util/bytes.js';
import { Budget } from '../aggregate/budget.js';
import { aggregate } from '../aggregate/commands.js';
import type { Cursors } from '../aggregate/cursors.js';
import { AggregatePlan } from '../aggregate/plan.js';
import { parseRequest } from '../aggregate/request.js';
import { ArgumentReader } from '../arguments.js';
import type { Coordinator } from '../coordinator.js';
import type { IndexDefinition } from '../index/definition.js';
import { parseQuery } from '../query/parser.js';
import { childrenOf, type Pattern, type Query, type QueryNode } from '../query/syntax.js';
import { compareNaturally } from '../storage/sorting.js';
import { namedMap } from './info.js';
import type { QueryOptions } from './query-options.js';
import { unsupported } from './schema.js';
import { parseSearch, planQuery, search } from './search.js';
import { countTerms } from './spelling.js';

/** Each clause costs a query. */
const CLAUSES_MAX = 100;
const CHILDREN = 'Child iterators';
const TYPE_NAMES: Partial<Record<QueryNode['kind'], string>> = {
  all: 'WILDCARD',
  and: 'INTERSECT',
  or: 'UNION',
  word: 'TEXT',
  keys: 'ID-LIST',
  vectorRange: 'VECTOR',
};

type Entry = readonly [name: string, value: Reply];
type Path = readonly number[];

export async function profile(
  coordinator: Coordinator,
  input: ArgumentReader,
  cursors: Cursors,
): Promise<Reply> {
  const [name, kind, isLimited] = [input.text('index'), input.keyword('query type'), input.accept('LIMITED')];
  if (kind !== 'SEARCH' && kind !== 'AGGREGATE')
    throw new CommandError('No `SEARCH` or `AGGREGATE` provided');
  if (!input.accept('QUERY')) throw new CommandError('The QUERY keyword is expected');
  const index = coordinator.requireIndex(await coordinator.readCatalog(), name);
  const command = new ArgumentReader([name].concat(input.rest()).map(fromLatin1), 0);
  const [options, planTime] = await timed(coordinator, () => plan(coordinator, kind, input, index));
  const [query, parseTime] = await timed(coordinator, () => parseQuery(index, options));
  const [result, totalTime] = await timed(coordinator, () =>
    kind === 'SEARCH' ? search(coordinator, command) : aggregate(coordinator, command, cursors),
  );
  const profiler = new ClauseProfiler(coordinator, name, options, isLimited);
  const clauses = await coordinator.inTurn(options, () => profiler.query(query));
  return profileReply(result, [
    ['Total profile time', totalTime],
    ['Parsing time', parseTime],
    ['Pipeline creation time', planTime],
    ['Warning', latin1(profiler.isTruncated ? `Only the first ${CLAUSES_MAX} clauses are shown` : 'None')],
    ['Iterators profile', either(clauses, array([clauses]))],
  ]);
}

function plan(
  { settings }: Coordinator,
  kind: 'SEARCH' | 'AGGREGATE',
  input: ArgumentReader,
  index: IndexDefinition,
): QueryOptions {
  if (kind === 'SEARCH') return planQuery(parseSearch(input, settings), index);
  const request = parseRequest(input, settings);
  if (request.cursor !== undefined) throw unsupported('WITHCURSOR in FT.PROFILE');
  return new AggregatePlan(request, index).search;
}

async function timed<Result>(
  { table: { env } }: Coordinator,
  run: () => Result | Promise<Result>,
): Promise<readonly [Result, milliseconds: Reply]> {
  const startedMs = env.monotonicMs();
  return [await run(), double(Number((env.monotonicMs() - startedMs).toFixed(3)))];
}

function profileReply(result: Reply, entries: readonly Entry[]): Reply {
  if (result.kind !== 'either' || result.resp3.kind !== 'map')
    throw new Error('a query result must be a map in RESP3');
  return either(
    array([result.resp2, array(entries.map(([name, value]) => array([latin1(name), value])))]),
    map([...result.resp3.entries, [latin1('profile'), namedMap(entries)]]),
  );
}

/** In RESP2, the children follow their label without an array around them. */
function clauseReply(type: string, details: readonly Entry[], children: readonly Reply[] = []): Reply {
  const entries: readonly Entry[] = [['Type', latin1(type)], ...details];
  if (children.length === 0) return namedMap(entries);
  const flat = entries.flatMap(([name, value]) => [latin1(name), value]);
  return either(
    array(flat.concat(latin1(CHILDREN), children)),
    namedMap([...entries, [CHILDREN, array(children)]]),
  );
}

class ClauseProfiler {
  isTruncated = false;
  private measured = 0;

  constructor(
    private readonly coordinator: Coordinator,
    private readonly name: string,
    private readonly options: QueryOptions,
    private readonly isLimited: boolean,
  ) {}

  async query({ root, knn }: Query): Promise<Reply> {
    if (knn === undefined) return this.clause(root, []);
    return clauseReply(
      'VECTOR',
      await this.measure(undefined),
      root.kind === 'all' ? [] : [await this.clause(root, [])],
    );
  }

  private async clause(node: QueryNode, path: Path): Promise<Reply> {
    const figures = await this.measure(path);
    if (node.kind === 'word' && node.pattern.kind !== 'exact') return this.expansion(node.pattern, figures);
    if (node.kind === 'word') figures.unshift(['Term', latin1(node.pattern.text)]);
    if (node.kind === 'or') figures.unshift(['Query type', latin1('UNION')]);
    const children: Reply[] = [];
    for (const [at, child] of childrenOf(node).entries()) {
      if (this.measured < CLAUSES_MAX) children.push(await this.clause(child, [...path, at]));
      else this.isTruncated = true;
    }
    return clauseReply(TYPE_NAMES[node.kind] ?? node.kind.toUpperCase(), figures, children);
  }

  private async expansion(pattern: Pattern, figures: readonly Entry[]): Promise<Reply> {
    const { coordinator } = this;
    const budget = new Budget(coordinator.table.env, coordinator.remainingMs, coordinator.memory);
    const { counts } = await countTerms(coordinator, this.name, pattern, budget);
    const details: Entry[] = [
      ['Query type', latin1(`${pattern.kind.toUpperCase()} - ${pattern.text}`)],
      ...figures,
    ];
    const children: Reply[] = [];
    if (this.isLimited)
      details.push([CHILDREN, latin1(`The number of iterators in the union is ${counts.size}`)]);
    else
      await budget.forEach(await budget.sort([...counts.keys()], compareNaturally), (term) =>
        children.push(
          clauseReply('TEXT', [
            ['Term', latin1(term)],
            ['Size', integer(counts.get(term)!)],
          ]),
        ),
      );
    return clauseReply('UNION', details, children);
  }

  private async measure(clause: Path | undefined): Promise<Entry[]> {
    const { coordinator, options } = this;
    this.measured++;
    const count = {
      ...options,
      clause,
      sortBy: undefined,
      offset: 0,
      limit: 0,
      isScored: false,
      loadsAll: false,
      load: [],
    };
    const [{ total }, time] = await timed(coordinator, () => coordinator.query(this.name, () => count));
    return [
      ['Time', time],
      ['Counter', integer(total)],
    ];
  }
}
