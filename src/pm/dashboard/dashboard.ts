/**
 * The backend of the web dashboard that PM (the placement manager) serves: computes its views and runs its
 * actions. `sessions.ts` authorizes requests, and `http.ts` is the HTTP layer.
 *
 * Views are the same for all users, so each view is computed once and cached. The longer a view takes to
 * compute, the longer it is cached. Only the PM leader receives node reports, so the other PMs fetch views
 * from the leader, and the dashboard looks the same at every address.
 */
import type { Activity } from '../../cluster/activity.js';
import type { AdminNode } from '../../rpc/admin/admin-wire.js';
import type { Env } from '../../runtime/env.js';
import { PmError } from '../errors.js';
import type { Leadership } from '../leadership.js';
import type { Manager } from '../manager.js';
import { type AdminCalls, HttpError } from './admin-calls.js';
import { CommitIndexHistory } from './commit-index-history.js';
import { buildCommandsView, buildHeatView, buildSlotsView } from './detail-views.js';
import { ActivityHistory } from './history.js';
import { listIndexes, searchIndex } from './index-browser.js';
import { type DataNode, listKeys, readValue } from './key-browser.js';
import { buildOverview, type ClockReading } from './overview.js';
import { RespError } from './resp-client.js';
import type { Session } from './sessions.js';
import type { DataAccess, KeysRequest, NotLeaderView, SearchRequest, ValueRequest } from './wire.js';

export interface DashboardOptions {
  readonly env: Env;
  readonly manager: Manager;
  readonly leadership: Pick<Leadership, 'isLeading' | 'otherLeader'>;
  readonly admin: AdminCalls;
  /** Returns the URL of this PM's own dashboard. */
  readonly url: () => string;
}

interface CachedView {
  readonly text: string;
  readonly expiresAtMs: number;
}

/** Minimum time for which a view is cached. */
const CACHE_MS_MIN = 900;
/**
 * A view is cached for this multiple of the time it took to compute. This limits the cost of a view to about
 * 2% of a core, however many browsers poll it.
 */
const CACHE_COST_FACTOR = 50;
const CACHE_MS_MAX = 10_000;
const CACHED_VIEWS_MAX = 64;

type Query = Readonly<Record<string, string>>;

export class Dashboard {
  readonly history = new ActivityHistory();
  private readonly commitIndexes = new CommitIndexHistory();
  private readonly cache = new Map<string, CachedView>();

  constructor(private readonly options: DashboardOptions) {}

  /** Adds a node's activity report to the history. */
  recordActivity(nodeId: number, activity: Activity): void {
    const { env, manager } = this.options;
    this.history.add(nodeId, env.monotonicMs(), activity, manager.catalog.state?.tables ?? []);
  }

  /**
   * Returns a view as JSON, fetching it from the PM leader if necessary. `query` is the URL's query string.
   * Throws an `HttpError` or a `PmError`.
   */
  async view(name: string, query: string, { metadata }: Session): Promise<string> {
    const leader = this.options.leadership.otherLeader;
    if (leader === undefined) return this.localView(name, query);
    try {
      const response = await this.options.admin.call('GetBoardView', { name, query }, metadata);
      return (response as { readonly json: string }).json;
    } catch (error) {
      if (error instanceof HttpError && error.status === 404) throw error;
      // The leader is unreachable.
      return JSON.stringify(await this.notLeaderView(leader, metadata));
    }
  }

  /**
   * Returns a view as JSON, computed from this PM's own state. Throws a `PmError` if the view cannot be
   * computed or another PM is the leader.
   */
  localView(name: string, query: string): string {
    const leader = this.options.leadership.otherLeader;
    if (leader !== undefined)
      throw new PmError('UNAVAILABLE', `this PM is not the leader; the leader is ${leader}`, leader);
    const key = JSON.stringify([name, query]);
    const nowMs = this.options.env.monotonicMs();
    const cached = this.cache.get(key);
    if (cached !== undefined && nowMs < cached.expiresAtMs) return cached.text;
    const text = JSON.stringify(this.computeView(name, Object.fromEntries(new URLSearchParams(query))));
    const elapsedMs = this.options.env.monotonicMs() - nowMs;
    this.cache.delete(key);
    const ttlMs = Math.min(CACHE_MS_MAX, Math.max(CACHE_MS_MIN, elapsedMs * CACHE_COST_FACTOR));
    this.cache.set(key, { text, expiresAtMs: nowMs + ttlMs });
    if (this.cache.size > CACHED_VIEWS_MAX) this.cache.delete(this.cache.keys().next().value!);
    return text;
  }

  /** Handles a POST request: either an admin action, or a data read (which carries a password). */
  async handlePost(name: string, request: object, { metadata }: Session): Promise<object> {
    if (name === 'keys')
      return this.readFromNode(
        requireStringFields<KeysRequest>(request, ['pattern', 'type', 'cursor']),
        listKeys,
        metadata,
      );
    if (name === 'value')
      return this.readFromNode(
        requireStringFields<ValueRequest>(request, ['key', 'cursor']),
        readValue,
        metadata,
      );
    if (name === 'indexes') return this.readFromNode(requireStringFields(request, []), listIndexes, metadata);
    if (name === 'search')
      return this.readFromNode(
        requireStringFields<SearchRequest>(request, ['index', 'query', 'cursor']),
        searchIndex,
        metadata,
      );
    if (!name.startsWith('do/')) throw new HttpError(404, 'unknown API endpoint');
    const response = await this.options.admin.runAction(name.slice('do/'.length), request, metadata);
    // Invalidate the cache, so that the next overview reflects the action.
    this.cache.clear();
    return response;
  }

  private computeView(name: string, query: Query): object {
    const { manager } = this.options;
    const now: ClockReading = {
      monotonicMs: this.options.env.monotonicMs(),
      wallMs: this.options.env.wallMs(),
    };
    const intParam = (key: string, max: number): number =>
      Math.min(max, Math.max(0, Math.trunc(Number(query[key])) || 0));
    switch (name) {
      case 'overview':
        return buildOverview(manager, this.history, now, intParam('since', Number.MAX_SAFE_INTEGER));
      case 'slots':
        return buildSlotsView(manager, this.history, this.commitIndexes, now, query.table ?? '');
      case 'heat':
        return buildHeatView(manager, this.history, now, query.table ?? '');
      case 'commands':
        return buildCommandsView(manager, this.history, now, Math.max(1, intParam('minutes', 60)));
      default:
        throw new PmError('NOT_FOUND', 'unknown view');
    }
  }

  private async notLeaderView(leader: string, metadata: Session['metadata']): Promise<NotLeaderView> {
    // The call is forwarded to the leader. If the leader is unreachable, this PM returns its own URL. A
    // leader without a dashboard rejects the call.
    const response = await this.options.admin.call('GetBoard', {}, metadata).catch(() => ({ url: '' }));
    const { url } = response as { readonly url: string };
    return { leader, leadingBoard: url === this.options.url() ? '' : url };
  }

  private async readFromNode<Request extends DataAccess, Page>(
    request: Request,
    read: (node: DataNode, request: Request) => Promise<Page>,
    metadata: Session['metadata'],
  ): Promise<Page> {
    const listed = await this.options.admin.call('ListNodes', {}, metadata);
    const node = (listed as { readonly nodes: readonly AdminNode[] }).nodes.find(({ alive }) => alive);
    if (node === undefined) throw new HttpError(503, 'no live node is available');
    try {
      return await read(node, request);
    } catch (error) {
      if (error instanceof RespError) throw new HttpError(409, error.message);
      throw error;
    }
  }
}

/** Returns the body as a `Request`. Throws unless `fields` and all fields of `DataAccess` are strings. */
function requireStringFields<Request extends DataAccess>(
  body: object,
  fields: readonly (keyof Request & string)[],
): Request {
  const values = body as Readonly<Record<string, unknown>>;
  const missing = ['table', 'user', 'password', ...fields].find((field) => typeof values[field] !== 'string');
  if (missing !== undefined) throw new HttpError(400, `${missing}: expected a string`);
  return body as Request;
}
