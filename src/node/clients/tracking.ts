/**
 * Client tracking for one connection: records the keys that it reads, and sends it invalidations.
 *
 * A key is recorded before its read is sent, and an invalidation that arrives while a reply is pending goes out after that reply. So a client
 * never caches a value that was already invalidated. Changes are reported by node/pubsub/tracking-table.ts.
 */

import type { CommandRow } from '../../commands/core/command-spec.js';
import { isRead, type Request } from '../../commands/core/command-table.js';
import type { TrackingOptions, TrackingState, TrackingView } from '../../commands/server/session.js';
import type { Connection } from '../../resp/connection.js';
import { array, bulk, error, integer, NULL, OK, type Reply } from '../../resp/reply.js';
import { hash14 } from '../../slot/model/hash-slot.js';
import { keyOf, nameOf } from '../../slot/model/key-encoding.js';
import { pushAll } from '../../util/lists.js';
import type { Channels } from '../pubsub/pubsub.js';
import type { Subscriber } from '../pubsub/subscriptions.js';
import { topicOf } from '../pubsub/topic.js';
import type { CopyHolder } from '../pubsub/tracking-table.js';
import type { SessionQueue } from '../routing/session-queue.js';
import type { Clients } from './client-registry.js';
import type { SessionHost } from './session-deps.js';
import { nowOrLater } from './value-or-promise.js';

const NO_SUCH_CLIENT = error('ERR The client ID you want redirect to does not exist');
/** The channel on which a RESP2 client gets invalidations. */
const CHANNEL = bulk('__redis__:invalidate');

export interface TrackingHost extends Pick<SessionHost, 'nodeId'> {
  readonly view: { readonly clients: Pick<Clients, 'find'> };
}

export class Tracking implements TrackingView, CopyHolder, Subscriber {
  state: TrackingState | undefined;
  /** The keys that the commands queued since MULTI will read. */
  private queued: string[] | undefined;

  constructor(
    private readonly host: TrackingHost,
    private readonly connection: Pick<Connection, 'protocol' | 'push' | 'requestsInFlight'>,
    private readonly queue: () => Pick<SessionQueue, 'name' | 'rememberReads' | 'whenAnswered'>,
    private readonly channels: () => Channels,
    /** Whether the connection's table is by range, where hashes don't show which keys share a slot. */
    private readonly isByRange: () => boolean,
  ) {}

  turnOn(options: TrackingOptions): Reply | Promise<Reply> {
    const { redirect, isBroadcast } = options;
    if (redirect !== 0 && this.host.view.clients.find(redirect) === undefined) return NO_SUCH_CLIENT;
    const channels = this.channels();
    const known = this.state?.prefixes ?? [];
    const isEverything = isBroadcast && known.length + options.prefixes.length === 0;
    const fresh = isEverything ? [Buffer.alloc(0)] : options.prefixes;
    const prefixes = [...known, ...fresh];
    this.state = { ...options, prefixes, isNextExcepted: false, isRedirectBroken: false };
    channels.copies.join(this);
    return nowOrLater((done) => {
      if (isBroadcast)
        return channels.subscribe(
          fresh.map((prefix) => topicOf('prefix', prefix)),
          this,
          () => done(OK),
        );
      const queue = this.queue();
      queue.whenAnswered(() => {
        queue.rememberReads();
        done(OK);
      });
    });
  }

  turnOff(): void {
    const { state } = this;
    if (state === undefined) return;
    this.state = undefined;
    this.queued = undefined;
    this.channels().copies.leave(this);
    const topics = state.prefixes.map((prefix) => topicOf('prefix', prefix));
    if (topics.length > 0) this.channels().unsubscribe(topics, this);
  }

  exceptNext(): void {
    if (this.state !== undefined) this.state = { ...this.state, isNextExcepted: true };
  }

  /** Records the keys that a request will read, before it runs. Rows marked `keepsCaching` don't come here. */
  noteKeys({ row, keys }: Request): void {
    const { state } = this;
    if (state === undefined || state.isBroadcast) return;
    const isKept = state.isOptIn ? state.isNextExcepted : !state.isNextExcepted;
    const own = (isRead(row) || row.group === 'scripting') && isKept ? keys.map(nameOf) : [];
    const { inTransaction } = row;
    if (inTransaction === 'begins') this.queued = [];
    else if (this.queued !== undefined && inTransaction !== 'runs' && inTransaction !== 'drops')
      pushAll(this.queued, own);
    else this.read(row, inTransaction === 'runs' ? (this.queued ?? []) : own);
  }

  private read(row: CommandRow, names: readonly string[]): void {
    this.queued = undefined;
    if (this.state?.isNextExcepted) this.state = { ...this.state, isNextExcepted: false };
    if (names.length === 0) return;
    this.channels().copies.reading(this, names);
    // Slots don't track what a unit reads, so keys that may lie in several slots are invalidated right after the reply.
    if (row.policy?.request !== 'multi_shard' && !this.areTogether(names)) this.dropCopies(names);
  }

  /** Whether the keys share a slot however the table is split. */
  private areTogether(names: readonly string[]): boolean {
    const places = this.isByRange() ? names : names.map((name) => hash14(keyOf(name)));
    return places.every((place) => place === places[0]);
  }

  /** Tracking subscribes only to key prefixes, so it takes no published message. */
  hear(): boolean {
    return false;
  }

  dropCopies(names: readonly string[] | undefined, writer = ''): void {
    const { state, connection } = this;
    if (state === undefined || (state.isNoLoop && writer !== '' && writer === this.queue().name)) return;
    const keys = names === undefined ? NULL : array(names.map((name) => bulk(Buffer.from(name, 'latin1'))));
    if (state.redirect === 0) {
      if (connection.protocol === 3) connection.push(invalidation(keys), connection.requestsInFlight > 0);
      return;
    }
    const other = this.host.view.clients.find(state.redirect);
    if (other === undefined) return this.redirectIsBroken(state);
    if (other.connection.protocol === 3) other.connection.push(invalidation(keys));
    else if (other.channels.isListening)
      other.connection.push({ kind: 'push', items: [bulk('message'), CHANNEL, keys] });
  }

  private redirectIsBroken(state: TrackingState): void {
    this.state = { ...state, isRedirectBroken: true };
    if (this.connection.protocol !== 3) return;
    this.connection.push({ kind: 'push', items: [bulk('tracking-redir-broken'), integer(state.redirect)] });
  }
}

function invalidation(keys: Reply): Reply {
  return { kind: 'push', items: [bulk('invalidate'), keys] };
}
