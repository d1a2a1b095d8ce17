/**
 * Coordinates a search command on the client's node: scatter-gather for reads, and changes to the table's catalog.
 *
 * A change is a compare-and-set in the table's first slot, and is then copied to the others. The copying can be
 * interrupted, so every read carries the signature of the catalog for which it was planned. If a slot disagrees, the
 * coordinator reads the first slot's catalog again, completes the copying, and retries.
 */

import { type Args, CommandError } from '../commands/core/command-spec.js';
import type { Reply } from '../resp/reply.js';
import { type Env, pause } from '../runtime/env.js';
import { Reservation } from '../runtime/memory/account.js';
import { maxOf } from '../util/lists.js';
import { quote } from './arguments.js';
import { type Catalog, findIndex, signatureOf } from './index/catalog.js';
import type { IndexDefinition } from './index/definition.js';
import {
  encodeMessage,
  fromReply,
  type IndexRead,
  type IndexWrite,
  type QueryResult,
  type SlotAnswer,
  type SlotInfo,
  type SlotQuery,
} from './messages.js';
import { byKnnDistance, hitOrder } from './query/ordering.js';
import { parseQuery } from './query/parser.js';
import type { Query } from './query/syntax.js';

const ATTEMPTS_MAX = 20;
/** The approximate size of the objects that represent a hit, from its arrival to the reply. */
const HIT_BYTES = 600;
const RETRY_PAUSE_MS = 10;

/** The node services that a search command uses, for one client and its selected table. */
export interface SearchTable {
  readonly tableId: number;
  readonly env: Env;
  readonly user: string;
  /** Sends a message to the table's first slot or to all of them. Rejects with a `CommandError` on any failure. */
  send(kind: 'search' | 'index', to: 'first' | 'all', message: Buffer): Promise<readonly Reply[]>;
  /** Throws if some nodes are too old to honor the option. */
  requireOption(name: string): void;
  /** Runs a single-key command as if the client had sent it. */
  execute(argv: Args): Promise<Reply>;
  /** Returns true if the user's ACL rules allow the command on every key with these prefixes. */
  mayAccessPrefixes(command: Args, prefixes: readonly string[], access: 'read' | 'write'): boolean;
}

export interface MergedResult extends QueryResult {
  readonly index: IndexDefinition;
  readonly query: Query;
}

export function unknownIndex(name: string): CommandError {
  // Client libraries look for one or the other of these phrases, depending on the command and the Redis version.
  return new CommandError(`Unknown Index name: no such index ${quote(name)}`);
}

export class Coordinator {
  /** The memory of the command's results. `SearchService` releases it. */
  readonly memory: Reservation;

  /** `catalogs` is the node's cache of catalogs, by table id. */
  constructor(
    readonly table: SearchTable,
    private readonly catalogs: Map<number, Catalog>,
    /** The client's command. Absent for the node's own requests, to which no ACL rules apply. */
    private readonly command?: Args,
  ) {
    this.memory = new Reservation(table.env.memory.queries);
  }

  async readCatalog(): Promise<Catalog> {
    const [catalog] = await this.send<Catalog>('search', 'first', { kind: 'catalog' });
    this.catalogs.set(this.table.tableId, catalog!);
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
      const catalog = { ...changed, version: Math.max(changed.version, current.version) + 1 };
      const write: IndexWrite = { kind: 'setCatalog', catalog, expectedSignature: signatureOf(current) };
      const [isApplied] = await this.send<boolean>('index', 'first', write);
      if (isApplied) await this.copyCatalog(catalog);
      else await pause(this.table.env, this.table.env.random.float() * RETRY_PAUSE_MS * attempt);
      if (isApplied && reconciled === undefined) return;
    }
    throw new CommandError('TRYAGAIN the indexes were changed concurrently; nothing was changed');
  }

  private async copyCatalog(catalog: Catalog): Promise<void> {
    this.catalogs.set(this.table.tableId, catalog);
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
    const { index, results } = await this.readSlots<SlotInfo>(name, () => ({ kind: 'info' }));
    return { index, slots: results };
  }

  /** Runs a query in every slot, and merges the hits. `plan` may be called several times. */
  async query(name: string, plan: (index: IndexDefinition) => SlotQuery): Promise<MergedResult> {
    let [request, query] = [undefined as SlotQuery | undefined, undefined as Query | undefined];
    const { index, results } = await this.readSlots<QueryResult>(name, (definition) => {
      request = plan(definition);
      query = parseQuery(definition, request);
      const sortName = request.sortBy?.name;
      const names = query.distanceNames.concat(definition.fields.map((field) => field.name));
      if (sortName !== undefined && !names.includes(sortName))
        throw new CommandError(`Property \`${quote(sortName)}\` not loaded nor in schema`);
      return { kind: 'query', query: request };
    });
    const [{ sortBy, limit }, { knn, distanceNames }] = [request!, query!];
    let hits = results.flatMap((result) => result.hits);
    this.memory.grow(hits.length * HIT_BYTES);
    let total = results.reduce((sum, result) => sum + result.total, 0);
    if (knn !== undefined) {
      hits = hits.sort(byKnnDistance).slice(0, knn.k);
      total = hits.length;
    }
    if (knn === undefined ? results.length > 1 : sortBy !== undefined)
      hits.sort(hitOrder(index, sortBy, distanceNames));
    return { index, query: query!, total, hits: hits.slice(0, limit) };
  }

  private async readSlots<Result>(
    name: string,
    plan: (index: IndexDefinition) => { kind: 'info' } | { kind: 'query'; query: SlotQuery },
  ): Promise<{ readonly index: IndexDefinition; readonly results: readonly Result[] }> {
    let cached = this.catalogs.get(this.table.tableId);
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++, cached = undefined) {
      const catalog = cached ?? (await this.readCatalog());
      let index: IndexDefinition;
      let read: IndexRead;
      try {
        index = this.requireIndex(catalog, name);
        read = { ...plan(index), indexId: index.id, signature: signatureOf(catalog) };
      } catch (error) {
        // The cached catalog may lack the index or a field.
        if (cached !== undefined && error instanceof CommandError) continue;
        throw error;
      }
      const answers = await this.send<SlotAnswer<Result>>('search', 'all', read);
      const staleVersions = answers.flatMap((answer) =>
        'staleVersion' in answer ? [answer.staleVersion] : [],
      );
      if (staleVersions.length === 0) return { index, results: answers.map(resultOf) };
      if (cached === undefined) await this.repair(catalog, maxOf(staleVersions));
    }
    throw new CommandError('TRYAGAIN the indexes are being changed');
  }

  private repair(catalog: Catalog, newestVersion: number): Promise<void> {
    return newestVersion < catalog.version ? this.copyCatalog(catalog) : this.changeCatalog(() => undefined);
  }

  private async send<Value>(
    kind: 'search' | 'index',
    to: 'first' | 'all',
    message: IndexRead | IndexWrite,
  ): Promise<readonly Value[]> {
    const replies = await this.table.send(kind, to, encodeMessage(message));
    return replies.map((reply) => {
      if (reply.kind !== 'bulk' && reply.kind !== 'latin1')
        throw new CommandError(reply.kind === 'error' ? reply.text : 'ERR unexpected reply from a slot');
      if (message.kind === 'query')
        this.memory.grow((reply.kind === 'bulk' ? reply.bytes : reply.text).length);
      return fromReply<Value>(reply);
    });
  }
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
