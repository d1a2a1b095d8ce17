/**
 * Coordinates a search command on the client's node: scatter-gather for reads, and changes to the table's catalog.
 *
 * A change is a compare-and-set in the table's first slot, and is then copied to the others. The copying can be
 * interrupted, so every read carries the signature of the catalog for which it was planned. If a slot disagrees, the
 * coordinator reads the first slot's catalog again, completes the copying, and retries.
 */

import { TABLE_STATISTICS_LEVEL } from '../cluster/features.js';
import { type Args, CommandError } from '../commands/core/command-spec.js';
import type { Reply } from '../resp/reply.js';
import { type Env, pause } from '../runtime/env.js';
import { Reservation } from '../runtime/memory/account.js';
import { maxOf, pushAll, sumOf } from '../util/lists.js';
import { Budget } from './aggregate/budget.js';
import { quote } from './arguments.js';
import type { QueryOptions, QuerySettings } from './commands/query-options.js';
import type { ConcurrencyLimiter } from './concurrency-limiter.js';
import { SlotError, UnknownIndex } from './failures.js';
import { type Catalog, findIndex, signatureOf } from './index/catalog.js';
import { findField, type IndexDefinition } from './index/definition.js';
import {
  DEFAULT_TIMEOUT_MS,
  encodeMessage,
  fromReply,
  type Hit,
  type IndexRead,
  type IndexWrite,
  type ListRequest,
  type ListResult,
  type QueryResult,
  type ReadRequest,
  type SlotAnswer,
  type SlotInfo,
  type SlotQuery,
  type SlotRead,
  type TableStatistics,
  type TermsResult,
  TIMEOUT_MESSAGE,
} from './messages.js';
import { findDeepPage } from './paging.js';
import { HIT_BYTES } from './query/loading.js';
import { byKnnDistance, hitOrder } from './query/ordering.js';
import { parseQuery } from './query/parser.js';
import type { Pattern, Query } from './query/syntax.js';
import { scoredPatterns, sumStatistics } from './statistics.js';
import { sortInSteps } from './storage/sorting.js';
import { timeSlices } from './storage/task.js';

const ATTEMPTS_MAX = 20;
/** The approximate size of the objects that represent a hit, from its arrival to the reply. */
const REPLY_HIT_BYTES = 600;
const RETRY_PAUSE_MS = 10;

/** From this offset on, the slots return only the hits near the page. */
const DEEP_OFFSET = 256;

/** Sends a message to one slot. A failure is an error reply. */
type Ask = (message: Buffer) => Promise<Reply>;
type RequestPlan = (index: IndexDefinition) => (slot: number, slotCount: number) => ReadRequest;
/** Returns the patterns of the terms whose statistics a request needs. */
type StatisticsPlan = (index: IndexDefinition) => readonly Pattern[];

interface SlotResults<Result> {
  readonly index: IndexDefinition;
  readonly results: readonly Result[];
  /** Set if the results were scored with the statistics of several slots. */
  readonly statistics: TableStatistics | undefined;
}

/** What a node keeps for a table between commands. */
export interface TableState {
  catalog?: Catalog;
  readonly limiter: ConcurrencyLimiter;
  /** Shared by all tables of the node. */
  readonly settings: QuerySettings;
}

/** The node services that a search command uses, for one client and its selected table. */
export interface SearchTable {
  readonly tableId: number;
  readonly env: Env;
  readonly user: string;
  readonly featureLevel: number;
  /** Talks to the table's first slot or to all of them, and starts over if they are split or merged in the meantime. */
  exchange<Result>(
    kind: 'search' | 'index',
    to: 'first' | 'all',
    talk: (ask: Ask, slot: number, slotCount: number) => Promise<Result>,
  ): Promise<readonly Result[]>;
  /** Runs a single-key command as if the client had sent it. */
  execute(argv: Args): Promise<Reply>;
  /** Deletes a key unless it has left the index, is locked or has moved. The reply is the number of deleted keys. */
  unlinkIndexed(indexId: number, key: Buffer): Promise<Reply>;
  /** Returns true if the user's ACL rules allow the command on every key with these prefixes. */
  mayAccessPrefixes(command: Args, prefixes: readonly string[], access: 'read' | 'write'): boolean;
}

export interface MergedResult extends QueryResult {
  readonly index: IndexDefinition;
  readonly query: Query;
}

export function unknownIndex(name: string): CommandError {
  // Client libraries look for one or the other of these phrases, depending on the command and the Redis version.
  return new UnknownIndex(`Unknown Index name: no such index ${quote(name)}`);
}

export class Coordinator {
  /** Set once the command may have changed the catalog or deleted a document. */
  hasEffect = false;
  /** The memory of the command's results. `SearchService` releases it. */
  readonly memory: Reservation;
  private deadlineMs: number | undefined;
  private hasOwnTimeout = false;

  constructor(
    readonly table: SearchTable,
    private readonly state: TableState,
    /** The client's command. Absent for the node's own requests, to which no ACL rules apply. */
    private readonly command?: Args,
  ) {
    this.memory = new Reservation(table.env.memory.queries);
  }

  /** Runs a query once those before it have made room. */
  inTurn<Result>(
    { timeoutMs, hasOwnTimeout }: Pick<QueryOptions, 'timeoutMs' | 'hasOwnTimeout'>,
    query: () => Promise<Result>,
  ): Promise<Result> {
    const { env } = this.table;
    const arrivedMs = env.monotonicMs();
    const start = (): Promise<Result> => {
      this.deadlineMs = (hasOwnTimeout ? arrivedMs : env.monotonicMs()) + timeoutMs;
      this.hasOwnTimeout = hasOwnTimeout === true;
      return query();
    };
    return this.state.limiter.run(start, hasOwnTimeout ? timeoutMs : undefined);
  }

  get settings(): QuerySettings {
    return this.state.settings;
  }

  get remainingMs(): number {
    return this.deadlineMs === undefined
      ? DEFAULT_TIMEOUT_MS
      : Math.max(0, this.deadlineMs - this.table.env.monotonicMs());
  }

  async readCatalog(): Promise<Catalog> {
    const [catalog] = await this.send<Catalog>('search', 'first', { kind: 'catalog' });
    this.state.catalog = catalog!;
    return catalog!;
  }

  /** Changes the catalog. `change` may be called several times. If it returns undefined, nothing is changed. */
  async changeCatalog(change: (catalog: Catalog) => Catalog | undefined): Promise<void> {
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
      const [current, ...others] = (await this.send<Catalog>('search', 'all', { kind: 'catalog' })) as [
        Catalog,
        ...Catalog[],
      ];
      const reconciled = reconcile(current, others);
      const changed = reconciled ?? change(current);
      if (changed === undefined) return;
      const catalog = {
        ...changed,
        version: Math.max(changed.version, current.version) + 1,
        nonce: this.table.env.random.u32(),
      };
      const write: IndexWrite = { kind: 'setCatalog', catalog, expectedSignature: signatureOf(current) };
      const [isApplied] = await this.send<boolean>('index', 'first', write);
      if (isApplied && reconciled === undefined) this.hasEffect = true;
      if (isApplied) await this.copyCatalog(catalog);
      else await pause(this.table.env, this.table.env.random.float() * RETRY_PAUSE_MS * attempt);
      if (isApplied && reconciled === undefined) return;
    }
    throw new CommandError('TRYAGAIN the indexes were changed concurrently; nothing was changed');
  }

  private async copyCatalog(catalog: Catalog): Promise<void> {
    this.state.catalog = catalog;
    await this.send('index', 'all', { kind: 'setCatalog', catalog });
  }

  /** Throws unless the index exists, and the user may access all of its keys. */
  requireIndex(catalog: Catalog, name: string, access: 'read' | 'write' = 'read'): IndexDefinition {
    const index = findIndex(catalog, name);
    if (index === undefined) throw unknownIndex(name);
    this.checkAccess(index, access);
    return index;
  }

  mayAccess({ prefixes }: Pick<IndexDefinition, 'prefixes'>, access: 'read' | 'write'): boolean {
    return this.command === undefined || this.table.mayAccessPrefixes(this.command, prefixes, access);
  }

  checkAccess(index: Pick<IndexDefinition, 'prefixes'>, access: 'read' | 'write'): void {
    if (!this.mayAccess(index, access))
      throw new CommandError('NOPERM User does not have the required permissions to query the index');
  }

  async info(
    name: string,
  ): Promise<{ readonly index: IndexDefinition; readonly slots: readonly SlotInfo[] }> {
    const { index, results } = await this.readSlots<SlotInfo>(name, () => () => ({ kind: 'info' }));
    return { index, slots: results };
  }

  /** Runs a query in every slot, and returns the hits of its page. `plan` may be called several times. */
  async query(name: string, plan: (index: IndexDefinition) => SlotQuery): Promise<MergedResult> {
    const { env } = this.table;
    let request!: SlotQuery;
    let query!: Query;
    const isDeep = (): boolean => query.knn === undefined && (request.offset ?? 0) >= DEEP_OFFSET;
    const toRead = (changes: Partial<SlotQuery>): ReadRequest => ({
      kind: 'query',
      query: {
        ...request,
        ...changes,
        timeoutMs: this.remainingMs,
      },
    });
    const planFirst: RequestPlan = (definition) => {
      request = plan(definition);
      query = parseQuery(definition, request);
      requireSortProperty(definition, request, query);
      return (_slot, slotCount) =>
        toRead(isDeep() ? (slotCount === 1 ? {} : { offset: 0, limit: 0 }) : { offset: 0 });
    };
    const first = await this.readSlots<QueryResult>(name, planFirst, (definition) =>
      dependsOnScores(request, query) ? scoredPatterns(definition, query, request.scorer) : [],
    );
    const { index, statistics } = first;
    const [page, order, slices] = [
      { offset: request.offset ?? 0, limit: request.limit },
      hitOrder(index, request.sortBy, query.distanceNames),
      timeSlices(env, 0),
    ];
    let { results } = first;
    let hits: readonly Hit[] = results.flatMap((result) => result.hits);
    if (query.knn !== undefined) {
      hits = (await sortInSteps(hits, slices, byKnnDistance)).slice(0, query.knn.k);
      results = [{ total: hits.length, hits, scoreMax: maxOf(hits.map(({ score }) => score)) }];
    }
    if (!isDeep()) {
      const isSorted = results.length === 1 && (query.knn === undefined || request.sortBy === undefined);
      hits = (isSorted ? hits : await sortInSteps(hits, slices, order)).slice(page.offset, page.limit);
    } else if (results.length > 1)
      ({ results, hits } = await findDeepPage(
        page,
        order,
        slices,
        results,
        async (windowOf, loadsDocuments) => {
          this.memory.release();
          const content = loadsDocuments ? {} : { loadsAll: false, load: [] };
          const readWindow = (slot: number): ReadRequest => ({
            ...toRead({ ...windowOf(slot), ...content }),
            statistics,
          });
          return (await this.readSlots<QueryResult>(name, () => readWindow)).results;
        },
      ));
    const divisor = request.scorer === 'BM25STD.NORM' && maxOf(results.map(({ scoreMax = 0 }) => scoreMax));
    if (divisor) hits = hits.map((hit) => ({ ...hit, score: hit.score / divisor }));
    return { index, query, total: sumOf(results, ({ total }) => total), hits };
  }

  /** Returns the results of all slots, or undefined if the index is still being rebuilt in some. */
  async list<Item>(
    name: string,
    plan: (index: IndexDefinition) => ListRequest,
    patternsOf?: StatisticsPlan,
  ): Promise<readonly ListResult<Item>[] | undefined> {
    const { results } = await this.readSlots<ListResult<Item> | null>(
      name,
      (index) => {
        const request = plan(index);
        return () => ({ ...request, timeoutMs: this.remainingMs });
      },
      patternsOf,
    );
    return results.includes(null) ? undefined : (results as readonly ListResult<Item>[]);
  }

  private async readSlots<Result>(
    name: string,
    plan: RequestPlan,
    patternsOf?: StatisticsPlan,
  ): Promise<SlotResults<Result>> {
    let cached = this.state.catalog;
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++, cached = undefined) {
      const catalog = cached ?? (await this.readCatalog());
      let index: IndexDefinition;
      let requestFor: ReturnType<RequestPlan>;
      try {
        index = this.requireIndex(catalog, name);
        requestFor = plan(index);
      } catch (error) {
        // The cached catalog may lack the index or a field.
        if (cached !== undefined && error instanceof CommandError) continue;
        throw error;
      }
      const patterns = this.table.featureLevel >= TABLE_STATISTICS_LEVEL ? patternsOf?.(index) : undefined;
      const target = { indexId: index.id, signature: signatureOf(catalog) };
      const { answers, statistics } = await this.readWithStatistics<Result>(target, requestFor, patterns);
      const staleVersions = answers.flatMap((answer) =>
        'staleVersion' in answer ? [answer.staleVersion] : [],
      );
      if (staleVersions.length === 0) return { index, results: answers.map(resultOf), statistics };
      if (cached === undefined) await this.repair(catalog, maxOf(staleVersions));
    }
    throw new CommandError('TRYAGAIN the indexes are being changed');
  }

  /** If there are patterns and several slots, a first round sums the statistics with which the second one scores. */
  private async readWithStatistics<Result>(
    target: Pick<SlotRead, 'indexId' | 'signature'>,
    requestFor: ReturnType<RequestPlan>,
    pattern: readonly Pattern[] = [],
  ): Promise<{
    readonly answers: readonly SlotAnswer<Result>[];
    readonly statistics?: TableStatistics | undefined;
  }> {
    const read = <Value>(request: typeof requestFor): Promise<readonly SlotAnswer<Value>[]> =>
      this.table.exchange('search', 'all', (ask, slot, slotCount) =>
        this.readSlot<Value>(ask, { ...request(slot, slotCount), ...target }),
      );
    // The number of slots is known only within an exchange, because a split or merge restarts it.
    const needsStatistics = (slotCount: number): boolean => slotCount > 1 && pattern.length > 0;
    const first = await read<unknown>((slot, slotCount) =>
      needsStatistics(slotCount)
        ? { kind: 'terms', field: 'text', pattern, isCounted: true, timeoutMs: this.remainingMs }
        : requestFor(slot, slotCount),
    );
    if (!needsStatistics(first.length) || first.some((answer) => 'staleVersion' in answer))
      return { answers: first as readonly SlotAnswer<Result>[] };
    const results = first.map(resultOf);
    const statistics = results.includes(null)
      ? undefined
      : await sumStatistics(
          results as TermsResult[],
          new Budget(this.table.env, this.remainingMs, this.memory),
        );
    return {
      answers: await read((slot, slotCount) => ({ ...requestFor(slot, slotCount), statistics })),
      statistics,
    };
  }

  /** Repeats the request until the slot has sent all parts of its result. */
  private async readSlot<Result>(
    ask: Ask,
    read: ReadRequest & Pick<SlotRead, 'indexId' | 'signature'>,
  ): Promise<SlotAnswer<Result>> {
    const { env } = this.table;
    const newId = (): number => env.random.u32() * 2 ** 20 + env.random.below(2 ** 20);
    for (let [id, hits] = [newId(), [] as unknown[]]; ;) {
      // The statistics can be large, and a slot that has sent hits has no more use for them.
      const statistics = hits.length === 0 ? read.statistics : undefined;
      const reply = requireMessage(
        await this.inTime(ask(encodeMessage({ ...read, statistics, call: { id, received: hits.length } }))),
      );
      const answer = fromReply<SlotAnswer<Partial<ListResult<unknown>> | null>>(reply);
      if ('isLost' in answer) [id, hits] = [newId(), []];
      else if (!('result' in answer) || answer.result?.hits === undefined)
        return answer as SlotAnswer<Result>;
      else {
        this.memory.grow(
          (reply.kind === 'bulk' ? reply.bytes : reply.text).length +
            answer.result.hits.length * (read.kind === 'query' ? REPLY_HIT_BYTES : HIT_BYTES),
        );
        pushAll(hits, answer.result.hits);
        if (!answer.hasMore) return { result: { ...answer.result, hits } as Result };
      }
      if (this.remainingMs === 0) throw new CommandError(TIMEOUT_MESSAGE);
    }
  }

  /** The client's TIMEOUT may be shorter than the wait for a leader. */
  private inTime(reply: Promise<Reply>): Promise<Reply> {
    if (!this.hasOwnTimeout) return reply;
    return new Promise((resolve, reject) => {
      const timer = this.table.env.after(this.remainingMs, () => reject(new CommandError(TIMEOUT_MESSAGE)));
      reply.then(resolve, reject).finally(() => timer.cancel());
    });
  }

  /** Completes another command's change. The outcome does not matter, because the caller compares the catalogs again. */
  private async repair(catalog: Catalog, newestVersion: number): Promise<void> {
    try {
      await (newestVersion < catalog.version
        ? this.copyCatalog(catalog)
        : this.changeCatalog(() => undefined));
    } catch (error) {
      if (!(error instanceof SlotError && error.reason === 'uncertain')) throw error;
    }
  }

  private send<Value>(
    kind: 'search' | 'index',
    to: 'first' | 'all',
    message: IndexRead | IndexWrite,
  ): Promise<readonly Value[]> {
    const bytes = encodeMessage(message);
    return this.table.exchange(kind, to, async (ask) =>
      fromReply<Value>(requireMessage(await this.inTime(ask(bytes)))),
    );
  }
}

function requireSortProperty(index: IndexDefinition, { sortBy }: SlotQuery, { distanceNames }: Query): void {
  if (
    sortBy !== undefined &&
    !distanceNames.includes(sortBy.name) &&
    findField(index, sortBy.name) === undefined
  )
    throw new CommandError(`Property \`${quote(sortBy.name)}\` not loaded nor in schema`);
}

/** Scores neither select nor order the hits of a KNN query. */
function dependsOnScores({ isScored, showsScores, limit }: SlotQuery, { knn }: Query): boolean {
  return isScored && limit > 0 && (knn === undefined || showsScores === true);
}

function requireMessage(reply: Reply): Reply & { readonly kind: 'latin1' | 'bulk' } {
  if (reply.kind === 'bulk' || reply.kind === 'latin1') return reply;
  throw reply.kind === 'error' ? new SlotError(reply) : new CommandError('ERR unexpected reply from a slot');
}

/**
 * Returns the catalog with which the first slot must overtake the others, if any is ahead of it. A slot without
 * indexes may have been flushed on its own. A slot with indexes has changes that the first slot has lost, in a
 * point-in-time restore or an asynchronous failover. They are adopted, so that versions and ids are never reused.
 */
function reconcile(first: Catalog, others: readonly Catalog[]): Catalog | undefined {
  const ahead = others
    .filter((other) => other.version >= first.version && signatureOf(other) !== signatureOf(first))
    .sort((a, b) => b.version - a.version);
  if (ahead.length === 0) return undefined;
  const newest = ahead.find(({ indexes }) => indexes.length > 0) ?? first;
  const nextId = maxOf([first, ...ahead].map((catalog) => catalog.nextId));
  return { ...newest, version: ahead[0]!.version, nextId };
}

function resultOf<Result>(answer: SlotAnswer<Result>): Result {
  if ('result' in answer) return answer.result;
  throw new CommandError('error' in answer ? answer.error : 'TRYAGAIN the indexes are being changed');
}
