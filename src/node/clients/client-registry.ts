/** The clients connected to this node, for the commands that concern other clients: CLIENT LIST, KILL, PAUSE. */

import type { Asker, ClientsView, ClientView } from '../../commands/server/node-admin.js';
import type { Env, Timer } from '../../runtime/env.js';
import { invariant } from '../../util/assert.js';
import { type ClientFacts, clientLine, watchedKeys } from '../stats/client-info.js';
import { Monitors } from './monitors.js';
import { ClientPause } from './pause.js';

export class Clients implements ClientsView {
  readonly pause: ClientPause;
  readonly monitors: Monitors;
  readonly idle: IdleClients;
  private readonly connected = new Map<number, ClientFacts>();

  constructor(
    /** The clock that all clients' timestamps use. */
    readonly env: Pick<Env, 'after' | 'latelyMs' | 'monotonicMs' | 'wallMs'>,
    settings: { readonly timeout: number },
    monitorsChanged: () => void = () => {},
  ) {
    this.pause = new ClientPause(env, () => {
      for (const client of this.connected.values()) client.gatesChanged();
    });
    this.idle = new IdleClients(env, settings, () => this.served());
    this.monitors = new Monitors(() => env.wallMs(), monitorsChanged);
  }

  add(client: ClientFacts): void {
    // The id is part of the session's name, by which slots order its requests.
    invariant(!this.connected.has(client.connection.id), 'two connections have one id', {
      id: client.connection.id,
    });
    this.connected.set(client.connection.id, client);
  }

  remove(client: ClientFacts): void {
    this.connected.delete(client.connection.id);
    this.monitors.remove(client.connection);
  }

  find(id: number): ClientFacts | undefined {
    return this.connected.get(id);
  }

  /** Number of clients that are blocked or paused. */
  get waiting(): number {
    let waiting = this.pause.waiting;
    for (const { blocked } of this.connected.values()) if (blocked.isWaiting) waiting++;
    return waiting;
  }

  /** Number of keys on which clients are blocked; `orGone` counts those whose deletion also ends a call. */
  get keysWaitedFor(): { readonly all: number; readonly orGone: number } {
    const all = new Set<string>();
    const orGone = new Set<string>();
    for (const { blocked, current } of this.connected.values()) {
      if (!blocked.isWaiting) continue;
      for (const name of blocked.keys.names) {
        all.add(`${current.databaseId} ${name}`);
        if (blocked.keys.orGone) orGone.add(`${current.databaseId} ${name}`);
      }
    }
    return { all: all.size, orGone: orGone.size };
  }

  /** Number of clients that subscribe to a channel or pattern. */
  get subscribers(): number {
    return [...this.connected.values()].filter(({ channels }) => channels.isListening).length;
  }

  /** Number of clients that WATCH keys, and of the distinct keys that they watch. */
  get watching(): { readonly clients: number; readonly keys: number } {
    const each = [...this.connected.values()].map(watchedKeys).filter((keys) => keys.length > 0);
    return { clients: each.length, keys: new Set(each.flat()).size };
  }

  /** All clients but those in MONITOR mode. */
  private *served(): Iterable<ClientFacts> {
    for (const client of this.connected.values()) if (!this.monitors.has(client.connection)) yield client;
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

  seenBy(asker: Asker): readonly ClientView[] {
    const { user, isOperator } = asker.current;
    return [...this.connected.values()]
      .filter(({ current }) => isOperator || current.user === user)
      .map((client) => this.viewOf(client, asker.id));
  }

  /** Closes, after their pending replies, the connections whose user was deleted or has lost the right to a channel that they listen to. */
  closeUnauthorized(): void {
    for (const { current, connection, channels } of this.connected.values())
      if (current.isUserDeleted || (channels.isListening && !current.mayHear(channels.heard)))
        connection.closeAfterReplies();
  }

  monitor({ id }: Asker, isOn: boolean): void {
    const connection = this.find(id)?.connection;
    if (connection === undefined) return;
    if (isOn) this.monitors.add(connection);
    else this.monitors.remove(connection);
  }

  pauseFor(ms: number, which: 'all' | 'write'): void {
    this.pause.begin(ms, which);
  }

  unpause(): void {
    this.pause.end();
  }

  private viewOf(client: ClientFacts, askerId: number): ClientView {
    const { connection, current } = client;
    const nowMs = this.env.monotonicMs();
    return {
      id: connection.id,
      user: current.user,
      address: connection.remoteAddress,
      localAddress: connection.localAddress,
      type: client.channels.isListening ? 'pubsub' : 'normal',
      ageSeconds: Math.floor((nowMs - client.connectedAtMs) / 1000),
      describe: () => clientLine(client, nowMs),
      kill: () => (connection.id === askerId ? connection.closeAfterReplies() : connection.kill()),
    };
  }
}

// The `timeout` setting: closes connections that have sent no request for that many seconds. As in Redis, subscribers, blocked clients and
// monitors are never idle.

const IDLE_CHECK_MS = 1000;

class IdleClients {
  /** No timer runs while the setting is off. */
  private timer: Timer | undefined;

  constructor(
    private readonly env: Pick<Env, 'after' | 'monotonicMs'>,
    /** Seconds; 0: off. */
    private readonly settings: { readonly timeout: number },
    private readonly clients: () => Iterable<ClientFacts>,
  ) {}

  /** Closes idle connections and schedules the next check. Also to be called when the setting has changed. */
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

function isBusy({ connection, channels, blocked }: ClientFacts): boolean {
  return channels.isListening || blocked.isWaiting || connection.requestsInFlight > 0;
}
