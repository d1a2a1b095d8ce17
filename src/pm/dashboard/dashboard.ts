/**
 * The board: the views and actions of the page that PM serves. sessions.ts decides which requests are allowed, http.ts speaks HTTP.
 *
 * Views are the same for all users, so each is computed once for all of them, and less often the longer it takes. Only the leading PM has the
 * nodes' reports: the others get the views from there, so the board is the same at any address.
 */
import type { Activity } from '../../cluster/activity.js';
import type { AdminNode } from '../../rpc/admin/admin-wire.js';
import type { Env } from '../../runtime/env.js';
import { PmError } from '../errors.js';
import type { Leadership } from '../leadership.js';
import type { Manager } from '../manager.js';
import { type AdminCalls, HttpError } from './admin-calls.js';
import { CommitTrail } from './commit-index-history.js';
import { commandsOf, heatOf, slotsOf } from './detail-views.js';
import { History } from './history.js';
import { contentOf, type DataNode, keysOf } from './key-browser.js';
import { type Moment, overviewOf } from './overview.js';
import { RespError } from './resp-client.js';
import type { Session } from './sessions.js';
import type { DataAccess, Elsewhere, KeysRequest, ValueRequest } from './wire.js';

export interface BoardOptions {
  readonly env: Env;
  readonly manager: Manager;
  readonly leadership: Pick<Leadership, 'isLeading' | 'otherLeader'>;
  readonly admin: AdminCalls;
  /** Address of this PM's own board. */
  readonly url: () => string;
}

interface Kept {
  readonly text: string;
  readonly untilMs: number;
}

/** A view is cached at least this long. */
const KEPT_MS = 900;
/** A view is cached for this many times as long as it took to compute: all open pages together take a fiftieth of a core at most. */
const KEPT_FACTOR = 50;
const KEPT_MS_MAX = 10_000;
const KEPT_VIEWS_MAX = 64;

type Query = Readonly<Record<string, string>>;

export class Board {
  readonly history = new History();
  private readonly trail = new CommitTrail();
  private readonly kept = new Map<string, Kept>();

  constructor(private readonly options: BoardOptions) {}

  /** Called with the activity that a node reports. */
  noteActivity(nodeId: number, activity: Activity): void {
    const { env, manager } = this.options;
    this.history.add(nodeId, env.monotonicMs(), activity, manager.catalog.state?.tables ?? []);
  }

  /** Returns a view as JSON. `query` is the URL's query string. Throws an HttpError or a PmError. */
  async view(name: string, query: string, { metadata }: Session): Promise<string> {
    const leader = this.options.leadership.otherLeader;
    if (leader === undefined) return this.ownView(name, query);
    try {
      const answer = await this.options.admin.call('GetBoardView', { name, query }, metadata);
      return (answer as { readonly json: string }).json;
    } catch (error) {
      if (error instanceof HttpError && error.status === 404) throw error;
      // The leader can't be reached, or is of an earlier version.
      return JSON.stringify(await this.elsewhere(leader, metadata));
    }
  }

  /** A view as this PM sees the cluster, as JSON. Throws a PmError, also where another PM leads. */
  ownView(name: string, query: string): string {
    const leader = this.options.leadership.otherLeader;
    if (leader !== undefined)
      throw new PmError('UNAVAILABLE', `this PM does not lead, ${leader} does`, leader);
    const key = JSON.stringify([name, query]);
    const nowMs = this.options.env.monotonicMs();
    const kept = this.kept.get(key);
    if (kept !== undefined && nowMs < kept.untilMs) return kept.text;
    const text = JSON.stringify(this.compute(name, Object.fromEntries(new URLSearchParams(query))));
    const tookMs = this.options.env.monotonicMs() - nowMs;
    this.kept.delete(key);
    const forMs = Math.min(KEPT_MS_MAX, Math.max(KEPT_MS, tookMs * KEPT_FACTOR));
    this.kept.set(key, { text, untilMs: nowMs + forMs });
    if (this.kept.size > KEPT_VIEWS_MAX) this.kept.delete(this.kept.keys().next().value!);
    return text;
  }

  /** Answers a POST: an action, or a read that carries a password. */
  async ask(name: string, request: object, { metadata }: Session): Promise<object> {
    if (name === 'keys')
      return this.asked(textsOf<KeysRequest>(request, ['pattern', 'type', 'cursor']), keysOf, metadata);
    if (name === 'value')
      return this.asked(textsOf<ValueRequest>(request, ['key', 'cursor']), contentOf, metadata);
    if (!name.startsWith('do/')) throw new HttpError(404, 'there is no such call');
    const answer = await this.options.admin.act(name.slice('do/'.length), request, metadata);
    // The next overview must show what was just done.
    this.kept.clear();
    return answer;
  }

  private compute(name: string, query: Query): object {
    const { manager } = this.options;
    const now: Moment = { monotonicMs: this.options.env.monotonicMs(), wallMs: this.options.env.wallMs() };
    const number = (key: string, most: number): number =>
      Math.min(most, Math.max(0, Math.trunc(Number(query[key])) || 0));
    switch (name) {
      case 'overview':
        return overviewOf(manager, this.history, now, number('since', Number.MAX_SAFE_INTEGER));
      case 'slots':
        return slotsOf(manager, this.history, this.trail, now, query.table ?? '');
      case 'heat':
        return heatOf(manager, this.history, now, query.table ?? '');
      case 'commands':
        return commandsOf(manager, this.history, now, Math.max(1, number('minutes', 60)));
      default:
        throw new PmError('NOT_FOUND', 'there is no such view');
    }
  }

  private async elsewhere(leader: string, metadata: Session['metadata']): Promise<Elsewhere> {
    // The call is forwarded to the leader. If the leader is unreachable, this PM answers with its own URL. A leader without a board refuses.
    const answer = await this.options.admin.call('GetBoard', {}, metadata).catch(() => ({ url: '' }));
    const { url } = answer as { readonly url: string };
    return { leader, leadingBoard: url === this.options.url() ? '' : url };
  }

  private async asked<Request extends DataAccess, Page>(
    request: Request,
    read: (node: DataNode, request: Request) => Promise<Page>,
    metadata: Session['metadata'],
  ): Promise<Page> {
    const listed = await this.options.admin.call('ListNodes', {}, metadata);
    const node = (listed as { readonly nodes: readonly AdminNode[] }).nodes.find(({ alive }) => alive);
    if (node === undefined) throw new HttpError(503, 'no node is up');
    try {
      return await read(node, request);
    } catch (error) {
      if (error instanceof RespError) throw new HttpError(409, error.message);
      throw error;
    }
  }
}

/** Throws unless `fields`, and those of DataAccess, are strings in the request. */
function textsOf<Request extends DataAccess>(
  sent: object,
  fields: readonly (keyof Request & string)[],
): Request {
  const texts = sent as Readonly<Record<string, unknown>>;
  const missing = ['table', 'user', 'password', ...fields].find((field) => typeof texts[field] !== 'string');
  if (missing !== undefined) throw new HttpError(400, `${missing}: expected text`);
  return sent as Request;
}
