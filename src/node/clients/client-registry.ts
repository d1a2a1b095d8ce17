/**
 * The registry of the clients connected to this node. It serves INFO and the commands that act on other
 * clients, such as CLIENT LIST, CLIENT KILL and CLIENT PAUSE.
 */

import type { CallingClient, ClientsView, ClientView } from '../../commands/server/node-admin.js';
import type { Env, Timer } from '../../runtime/env.js';
import { invariant } from '../../util/assert.js';
import { type ClientInfo, formatClientInfo, watchedKeys } from '../stats/client-info.js';
import { Monitors } from './monitors.js';
import { ClientPause } from './pause.js';

export class ClientRegistry implements ClientsView {
  readonly pause: ClientPause;
  readonly monitors: Monitors;
  readonly idleReaper: IdleClientReaper;
  private readonly connected = new Map<number, ClientInfo>();

  constructor(
    /** Provides the clock for all client timestamps. */
    readonly env: Pick<Env, 'jobs' | 'after' | 'cachedMonotonicMs' | 'monotonicMs' | 'wallMs'>,
    settings: { readonly timeout: number },
    monitorsChanged: () => void = () => {},
  ) {
    this.pause = new ClientPause(env, () => {
      for (const client of this.connected.values()) client.invalidateChecks();
    });
    this.idleReaper = new IdleClientReaper(env, settings, () => this.nonMonitors());
    this.monitors = new Monitors(() => env.wallMs(), monitorsChanged);
  }

  add(client: ClientInfo): void {
    // The id is part of the session name, which slots use to order the session's requests.
    invariant(!this.connected.has(client.connection.id), 'duplicate connection id', {
      id: client.connection.id,
    });
    this.connected.set(client.connection.id, client);
  }

  remove(client: ClientInfo): void {
    this.connected.delete(client.connection.id);
    this.monitors.remove(client.connection);
  }

  get all(): Iterable<ClientInfo> {
    return this.connected.values();
  }

  find(id: number): ClientInfo | undefined {
    return this.connected.get(id);
  }

  /** Number of clients that are blocked or paused. */
  get blockedCount(): number {
    let blockedCount = this.pause.pausedCount;
    for (const { blocked } of this.connected.values()) if (blocked.isWaiting) blockedCount++;
    return blockedCount;
  }

  /**
   * Number of keys on which clients are blocked. `unblocksOnDelete` counts the keys whose deletion also
   * unblocks a client.
   */
  get blockingKeyCounts(): { readonly all: number; readonly unblocksOnDelete: number } {
    const all = new Set<string>();
    const unblocksOnDelete = new Set<string>();
    for (const { blocked, context } of this.connected.values()) {
      if (!blocked.isWaiting) continue;
      for (const name of blocked.keys.names) {
        all.add(`${context.databaseId} ${name}`);
        if (blocked.keys.unblocksOnDelete) unblocksOnDelete.add(`${context.databaseId} ${name}`);
      }
    }
    return { all: all.size, unblocksOnDelete: unblocksOnDelete.size };
  }

  /** Number of clients that are subscribed to a channel or pattern. */
  get subscriberCount(): number {
    return [...this.connected.values()].filter(({ pubsub }) => pubsub.isSubscribed).length;
  }

  /** Number of clients that WATCH keys, and of the distinct keys that they watch. */
  get watchCounts(): { readonly clients: number; readonly keys: number } {
    const keysPerClient = [...this.connected.values()].map(watchedKeys).filter((keys) => keys.length > 0);
    return { clients: keysPerClient.length, keys: new Set(keysPerClient.flat()).size };
  }

  /** Yields all clients except those in MONITOR mode. */
  private *nonMonitors(): Iterable<ClientInfo> {
    for (const client of this.connected.values()) if (!client.isMonitor) yield client;
  }

  get bufferBytes(): number {
    let bytes = 0;
    for (const { connection } of this.connected.values())
      bytes += connection.bufferedBytes + connection.unsentBytes;
    return bytes;
  }

  /** The largest input buffer and the largest output buffer among all clients, in bytes. */
  get largestBuffers(): { readonly input: number; readonly output: number } {
    const largest = { input: 0, output: 0 };
    for (const { connection } of this.connected.values()) {
      largest.input = Math.max(largest.input, connection.bufferedBytes);
      largest.output = Math.max(largest.output, connection.unsentBytes);
    }
    return largest;
  }

  visibleTo(caller: CallingClient): readonly ClientView[] {
    const { user, isOperator } = caller.context;
    return [...this.connected.values()]
      .filter(({ context }) => isOperator || context.user === user)
      .map((client) => this.toClientView(client, caller.id));
  }

  /**
   * Closes the connections whose user was deleted or has lost permission for a subscribed channel. Pending
   * replies are sent first.
   */
  closeUnauthorized(): void {
    for (const { context, connection, pubsub } of this.connected.values())
      if (
        context.isUserDeleted ||
        (pubsub.isSubscribed && !context.mayUseSubscriptions(pubsub.subscriptions))
      )
        connection.closeAfterReplies();
  }

  monitor({ id }: CallingClient, isOn: boolean): void {
    const connection = this.find(id)?.connection;
    if (connection === undefined) return;
    if (isOn) this.monitors.add(connection);
    else this.monitors.remove(connection);
  }

  pauseFor(ms: number, mode: 'all' | 'write'): void {
    this.pause.begin(ms, mode);
  }

  unpause(): void {
    this.pause.end();
  }

  private toClientView(client: ClientInfo, callerId: number): ClientView {
    const { connection, context } = client;
    const nowMs = this.env.monotonicMs();
    return {
      id: connection.id,
      user: context.user,
      address: connection.remoteAddress,
      localAddress: connection.localAddress,
      type: client.pubsub.isSubscribed ? 'pubsub' : 'normal',
      ageSeconds: Math.floor((nowMs - client.connectedAtMs) / 1000),
      describe: () => formatClientInfo(client, nowMs),
      kill: () => (connection.id === callerId ? connection.closeAfterReplies() : connection.kill()),
    };
  }
}

// Implements the `timeout` setting, which closes connections that have sent no request for that many seconds.
// As in Redis, subscribers, blocked clients and monitors never count as idle.

const IDLE_CHECK_MS = 1000;

class IdleClientReaper {
  /** No timer runs while the timeout is disabled. */
  private timer: Timer | undefined;

  constructor(
    private readonly env: Pick<Env, 'after' | 'monotonicMs'>,
    /** `timeout` is in seconds; 0 disables it. */
    private readonly settings: { readonly timeout: number },
    private readonly clients: () => Iterable<ClientInfo>,
  ) {}

  /** Closes idle connections and schedules the next check. Must also be called when the setting changes. */
  closeIdle(): void {
    this.timer?.cancel();
    const { timeout } = this.settings;
    if (timeout === 0) return;
    const idleSinceMs = this.env.monotonicMs() - timeout * 1000;
    for (const client of this.clients())
      if (client.lastRequestAtMs < idleSinceMs && !isBusy(client)) client.connection.kill();
    this.timer = this.env.after(IDLE_CHECK_MS, () => this.closeIdle());
  }
}

function isBusy({ connection, pubsub, blocked }: ClientInfo): boolean {
  return pubsub.isSubscribed || blocked.isWaiting || connection.requestsInFlight > 0;
}
