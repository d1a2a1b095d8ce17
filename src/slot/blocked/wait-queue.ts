/**
 * Wait queues for blocked clients (BLPOP and related commands), which let a shard's leader hand out arriving
 * elements in first-come, first-served order.
 *
 * A key can have several wait queues, because not all clients that wait for a key compete for the same
 * elements. Each command supplies a `queue` name (`BlockingTarget.queue` in `slot/model/state-machine.ts`),
 * and clients compete only if both the key and that name match. A `keyName` is the key as a latin1 string,
 * for use in maps.
 */

import { invariant } from '../../util/assert.js';
import { unpooledCopy } from '../../util/bytes.js';
import { toKeyName } from '../model/key-encoding.js';

export interface QueuedClient {
  /** Arrival sequence number. A client that rejoins a queue keeps its number, and therefore its position. */
  readonly order: number;
}

/** The clients that wait for one key, in arrival order. */
export class WaitQueue<Client extends QueuedClient> {
  /**
   * Number of elements reserved for clients that have been woken or are about to pop them. No other client is
   * woken for these elements.
   */
  reserved = 0;
  private readonly clients: Client[] = [];

  constructor(
    readonly key: Buffer,
    readonly keyName: string,
    readonly queue: string,
  ) {}

  get length(): number {
    return this.clients.length;
  }

  at(index: number): Client {
    return this.clients[index]!;
  }

  add(client: Client): void {
    const index = this.positionOf(client);
    const { order } = client;
    invariant(this.clients[index]?.order !== order, 'client was added to a wait queue twice', {
      order,
      place: index,
    });
    this.clients.splice(index, 0, client);
  }

  remove(client: Client): void {
    const index = this.positionOf(client);
    if (this.clients[index] === client) this.clients.splice(index, 1);
  }

  /** Returns the number of clients in the queue that arrived before this one. */
  positionOf({ order }: Client): number {
    let from = 0;
    let to = this.clients.length;
    // Fast path: most clients are appended at the end.
    if (to === 0 || this.clients[to - 1]!.order < order) return to;
    while (from < to) {
      const middle = (from + to) >>> 1;
      if (this.clients[middle]!.order < order) from = middle + 1;
      else to = middle;
    }
    return from;
  }
}

/** All wait queues of a slot, and the changed keys whose queues must be checked. */
export class WaitQueues<Client extends QueuedClient> {
  /** Wait queues by key name. */
  private readonly byKey = new Map<string, readonly WaitQueue<Client>[]>();
  private changed = new Set<string>();

  get hasChanged(): boolean {
    return this.changed.size > 0;
  }

  /** Returns the wait queues of these keys, creating any that are missing. */
  forKeys(keys: readonly Buffer[], queue: string): readonly WaitQueue<Client>[] {
    return [...new Set(keys.map((key) => this.getOrCreate(key, queue)))];
  }

  dropIfIdle({ keyName, length, reserved, queue }: WaitQueue<Client>): void {
    if (length > 0 || reserved > 0) return;
    const others = this.byKey.get(keyName)?.filter((other) => other.queue !== queue) ?? [];
    if (others.length > 0) this.byKey.set(keyName, others);
    else this.byKey.delete(keyName);
  }

  /** Records that the key has changed. Called for every change, so it must be cheap. */
  touch(keyName: string): void {
    if (this.byKey.size > 0 && this.byKey.has(keyName)) this.changed.add(keyName);
  }

  touchAll(): void {
    for (const keyName of this.byKey.keys()) this.changed.add(keyName);
  }

  takeChanged(): readonly WaitQueue<Client>[] {
    const queues = [...this.changed].flatMap((keyName) => this.byKey.get(keyName) ?? []);
    this.changed = new Set();
    return queues;
  }

  clear(): void {
    this.byKey.clear();
    this.changed.clear();
  }

  private getOrCreate(key: Buffer, queue: string): WaitQueue<Client> {
    const name = toKeyName(key);
    const others = this.byKey.get(name) ?? [];
    const existing = others.find((waitQueue) => waitQueue.queue === queue);
    if (existing !== undefined) return existing;
    const waitQueue = new WaitQueue<Client>(unpooledCopy(key), name, queue);
    this.byKey.set(name, [...others, waitQueue]);
    return waitQueue;
  }
}
