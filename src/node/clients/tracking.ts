/**
 * Client-side caching (CLIENT TRACKING) for one connection: records the keys that the client reads, and sends
 * it invalidation messages.
 *
 * A key is recorded before its read is sent, and an invalidation that arrives while a reply is pending is
 * sent after that reply. A client therefore never caches a value that has already been invalidated. Changes
 * are reported by node/pubsub/tracking-table.ts.
 */

import { isRead, type Request } from '../../commands/core/command-table.js';
import type { TrackingOptions, TrackingState, TrackingView } from '../../commands/server/session.js';
import type { Connection } from '../../resp/connection.js';
import { array, bulk, error, integer, NULL, OK, type Reply } from '../../resp/reply.js';
import { toKeyName } from '../../slot/model/key-encoding.js';
import { valueOrPromise } from '../../util/value-or-promise.js';
import type { PubSub } from '../pubsub/pubsub.js';
import type { Subscriber } from '../pubsub/subscriptions.js';
import { toTopic } from '../pubsub/topic.js';
import type { TrackingClient } from '../pubsub/tracking-table.js';
import type { Pipeline } from '../routing/pipeline.js';
import type { ClientContext } from './client-context.js';
import type { ClientRegistry } from './client-registry.js';
import type { SessionDeps } from './session-deps.js';

const NO_SUCH_CLIENT = error('ERR The client ID you want redirect to does not exist');
/** The channel on which a RESP2 client receives invalidations. */
const CHANNEL = bulk('__redis__:invalidate');

export interface TrackingDeps extends Pick<SessionDeps, 'nodeId'> {
  readonly view: { readonly clients: Pick<ClientRegistry, 'find'> };
}

export interface TrackedQueue extends Pick<Pipeline, 'name' | 'afterPendingRequests' | 'whenCompleted'> {
  readonly slots: Pick<Pipeline['slots'], 'enableTracking'>;
}

export type TrackingContext = Pick<ClientContext, 'mayObserve'>;

export class ClientTracking implements TrackingView, TrackingClient, Subscriber {
  state: TrackingState | undefined;

  constructor(
    private readonly deps: TrackingDeps,
    private readonly connection: Pick<Connection, 'protocol' | 'push' | 'requestsInFlight'>,
    private readonly queue: () => TrackedQueue,
    private readonly pubsub: () => PubSub,
    private readonly context: TrackingContext,
  ) {}

  enable(options: TrackingOptions): Reply | Promise<Reply> {
    const { redirect, isBroadcast } = options;
    if (redirect !== 0 && this.deps.view.clients.find(redirect) === undefined) return NO_SUCH_CLIENT;
    const pubsub = this.pubsub();
    const oldPrefixes = this.state?.prefixes ?? [];
    const tracksAllKeys = isBroadcast && oldPrefixes.length + options.prefixes.length === 0;
    const newPrefixes = tracksAllKeys ? [Buffer.alloc(0)] : options.prefixes;
    const prefixes = [...oldPrefixes, ...newPrefixes];
    this.state = { ...options, prefixes, overridesNextRequest: false, isRedirectBroken: false };
    pubsub.trackingTable.addClient(this);
    return valueOrPromise((done) => {
      if (isBroadcast)
        return pubsub.subscribe(
          newPrefixes.map((prefix) => toTopic('prefix', prefix)),
          this,
          () => done(OK),
        );
      const queue = this.queue();
      queue.afterPendingRequests(() => {
        queue.slots.enableTracking((requests) => this.onUntrackedReads(requests));
        done(OK);
      });
    });
  }

  disable(): void {
    const { state } = this;
    if (state === undefined) return;
    this.state = undefined;
    this.pubsub().trackingTable.removeClient(this);
    const topics = state.prefixes.map((prefix) => toTopic('prefix', prefix));
    if (topics.length > 0) this.pubsub().unsubscribe(topics, this);
  }

  overrideNextRequest(): void {
    if (this.state !== undefined) this.state = { ...this.state, overridesNextRequest: true };
  }

  /**
   * Records the keys that a request will read, before it runs. The keys of the `queued` commands of a transaction are
   * recorded at EXEC. Not called for commands that must leave the effect of CLIENT CACHING to the next request
   * (`keepsCachingFlag`).
   */
  trackKeys(request: Request, queued: readonly Request[] | undefined): void {
    const { state } = this;
    if (state === undefined || state.isBroadcast) return;
    const { transactionRole: role } = request.spec;
    if (role === 'multi' || (queued !== undefined && role !== 'exec' && role !== 'discard')) return;
    const requests = role === 'exec' ? (queued ?? []) : [request];
    // A queued CLIENT CACHING has not run yet, and a needless invalidation does no harm.
    const isTracked = state.isOptIn === state.overridesNextRequest || requests.some(mayOverride);
    const names = isTracked ? requests.flatMap(keysReadBy) : [];
    this.endOverride();
    if (names.length > 0) this.pubsub().trackingTable.trackReads(this, names);
  }

  /** A CLIENT CACHING inside a transaction applies only to that transaction. */
  afterTransaction(requests: readonly Request[]): void {
    if (this.state?.overridesNextRequest && requests.some(mayOverride)) this.endOverride();
  }

  private endOverride(): void {
    if (this.state?.overridesNextRequest) this.state = { ...this.state, overridesNextRequest: false };
  }

  /**
   * In a mixed cluster, slots do not track the reads of a transaction. The client would never learn of a change, so those
   * keys are invalidated right after the reply.
   */
  private onUntrackedReads(requests: readonly Request[]): void {
    const names = requests.flatMap(keysReadBy);
    if (names.length > 0 && this.state?.isBroadcast === false) this.invalidate(names);
  }

  /**
   * Always returns false, because tracking subscribes only to key prefixes and receives no published
   * messages.
   */
  onMessage(): boolean {
    return false;
  }

  mayObserve(database: number | undefined): boolean {
    return this.context.mayObserve(database);
  }

  ignores(writer: string): boolean {
    return this.state?.isNoLoop === true && writer !== '' && writer === this.queue().name;
  }

  invalidate(names: readonly string[] | undefined, writer = ''): void {
    const { state, connection } = this;
    if (state === undefined || this.ignores(writer)) return;
    const keys = names === undefined ? NULL : array(names.map((name) => bulk(Buffer.from(name, 'latin1'))));
    if (state.redirect === 0) {
      if (connection.protocol === 3) connection.push(invalidation(keys), connection.requestsInFlight > 0);
      return;
    }
    const target = this.deps.view.clients.find(state.redirect);
    if (target === undefined) return this.reportBrokenRedirect(state);
    if (target.connection.protocol === 3) target.connection.push(invalidation(keys));
    else if (target.pubsub.isSubscribed)
      target.connection.push({ kind: 'push', items: [bulk('message'), CHANNEL, keys] });
  }

  private reportBrokenRedirect(state: TrackingState): void {
    this.state = { ...state, isRedirectBroken: true };
    if (this.connection.protocol !== 3) return;
    this.connection.push({ kind: 'push', items: [bulk('tracking-redir-broken'), integer(state.redirect)] });
  }
}

/** CLIENT CACHING has no flag of its own, so any CLIENT subcommand counts. */
function mayOverride({ spec }: Request): boolean {
  return spec.keepsCachingFlag === true;
}

function keysReadBy({ spec, keys }: Request): string[] {
  return isRead(spec) || spec.group === 'scripting' ? keys.map(toKeyName) : [];
}

function invalidation(keys: Reply): Reply {
  return { kind: 'push', items: [bulk('invalidate'), keys] };
}
