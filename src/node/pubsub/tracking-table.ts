/**
 * The tracking table for client-side caching (CLIENT TRACKING). It records which connections of this node
 * have cached which keys, and notifies them when those keys change.
 *
 * The replica that serves a read remembers this node (slot/state/client-tracking.ts), and this node remembers
 * the connection. The connection is recorded before the read is sent, so that no later change is missed. A
 * change is reported only once; a connection is tracked again when it next reads the key.
 *
 * In BCAST mode, reads are not recorded. Instead, the connection subscribes to a topic for all changes to
 * keys with a given prefix.
 */

import type { MemoryAccount } from '../../runtime/memory/account.js';
import { toKeyName } from '../../slot/model/key-encoding.js';
import { ANY_KEY, type Notice } from '../../slot/model/txn.js';
import type { Invalidation } from '../../slot/state/client-tracking.js';
import { invariant } from '../../util/assert.js';
import type { Topic } from './topic.js';

export interface TrackingClient {
  /**
   * Invalidates cached keys. `names` holds the keys as latin1 strings, or is undefined if any key may have
   * changed. `writer` is the session that changed them, if known.
   */
  invalidate(names: readonly string[] | undefined, writer: string): void;
  /** Returns true if the client wants no invalidations for the writes of this session (NOLOOP). */
  ignores(writer: string): boolean;
}

export interface TrackingTableSettings {
  /**
   * Maximum number of keys tracked for all connections of the node. Beyond this limit, the oldest key is
   * invalidated.
   */
  readonly trackingTableMaxKeys: number;
}

/** The approximate memory of one (connection, key) pair, apart from the key. */
const ITEM_BYTES = 200;

export class TrackingTable {
  /** Number of (connection, key) pairs in the table. */
  itemCount = 0;
  private readonly clientsByKey = new Map<string, Set<TrackingClient>>();
  /** All tracking connections, each with the keys under which it appears in `clientsByKey`. */
  private readonly keysByClient = new Map<TrackingClient, Set<string>>();

  constructor(
    private readonly settings: TrackingTableSettings,
    private readonly account: MemoryAccount,
  ) {}

  get clientCount(): number {
    return this.keysByClient.size;
  }

  get keyCount(): number {
    return this.clientsByKey.size;
  }

  addClient(client: TrackingClient): void {
    if (!this.keysByClient.has(client)) this.keysByClient.set(client, new Set());
  }

  /**
   * Removes a connection and its keys. Otherwise, a key that never changes would keep every connection that
   * ever read it in memory.
   */
  removeClient(client: TrackingClient): void {
    for (const name of this.keysByClient.get(client) ?? []) {
      const clients = this.clientsByKey.get(name);
      invariant(
        clients?.has(client) === true,
        'tracking table is inconsistent: a connection tracks a key that does not list it',
        {
          keys: this.keyCount,
        },
      );
      clients.delete(client);
      if (clients.size === 0) this.clientsByKey.delete(name);
      this.countItems(name, -1);
    }
    this.keysByClient.delete(client);
  }

  trackReads(client: TrackingClient, names: readonly string[]): void {
    const clientKeys = this.keysByClient.get(client);
    if (clientKeys === undefined) return;
    for (const name of names) {
      clientKeys.add(name);
      const clients = this.clientsByKey.get(name) ?? new Set();
      if (clients.size === 0) this.clientsByKey.set(name, clients);
      if (!clients.has(client)) this.countItems(name, 1);
      clients.add(client);
    }
    this.trim();
  }

  /** Invalidates the oldest keys until the table is within its limit. */
  trim(): void {
    for (const oldest of this.clientsByKey.keys()) {
      if (this.clientsByKey.size <= this.settings.trackingTableMaxKeys && !this.account.isOverLimit) break;
      this.invalidateKeys([oldest], '');
    }
  }

  invalidateKeys(names: readonly string[], writer: string): void {
    const changedByClient = new Map<TrackingClient, string[]>();
    for (const name of names) {
      const clients = this.clientsByKey.get(name);
      if (clients === undefined) continue;
      for (const client of clients) {
        // The client may have read the key after its own write, so it must hear of the next change.
        if (client.ignores(writer)) continue;
        clients.delete(client);
        this.countItems(name, -1);
        this.keysByClient.get(client)!.delete(name);
        const clientKeys = changedByClient.get(client);
        if (clientKeys === undefined) changedByClient.set(client, [name]);
        else clientKeys.push(name);
      }
      if (clients.size === 0) this.clientsByKey.delete(name);
    }
    const { itemCount, keyCount } = this;
    invariant(itemCount >= keyCount, 'tracking table is inconsistent: a tracked key has no connections', {
      itemCount,
      keyCount,
    });
    for (const [client, clientKeys] of changedByClient) client.invalidate(clientKeys, writer);
  }

  private countItems(name: string, count: number): void {
    this.itemCount += count;
    this.account.add(count * (name.length + ITEM_BYTES));
  }

  invalidateAll(): void {
    this.clientsByKey.clear();
    this.itemCount = 0;
    this.account.set(0);
    for (const names of this.keysByClient.values()) names.clear();
    for (const client of this.keysByClient.keys()) client.invalidate(undefined, '');
  }
}

/** Returns the changed keys in order, grouped by the session that changed them. */
export function changedKeysByWriter(notices: readonly Notice[]): readonly Omit<Invalidation, 'nodeId'>[] {
  if (notices.includes(ANY_KEY)) return [{ names: undefined, writer: '' }];
  const changes: { writer: string; names: Set<string> }[] = [];
  for (const notice of notices) {
    if (!('event' in notice)) continue;
    const { key, writer = '' } = notice;
    if (changes.at(-1)?.writer !== writer) changes.push({ writer, names: new Set() });
    changes.at(-1)!.names.add(toKeyName(key));
  }
  return changes.map(({ writer, names }) => ({ writer, names: [...names] }));
}

/** Returns the key names that start with the topic's prefix. */
export function keysWithPrefix(topic: Topic, names: readonly string[]): readonly string[] {
  const prefix = topic.slice(1);
  return prefix === '' ? names : names.filter((name) => name.startsWith(prefix));
}
