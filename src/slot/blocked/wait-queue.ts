/** Lines of blocked clients: one for each key and queue (`Wanted.queue` in slot/model/state-machine.ts). */
import { invariant } from '../../util/assert.js';
import { toKeyName } from '../model/key-encoding.js';

export interface QueuedClient {
  /** Grows with each arrival. A client that comes back has its former place. */
  readonly order: number;
}

/** Clients that wait for one key, the earliest first. */
export class WaitQueue<Client extends QueuedClient> {
  /** Elements that clients were woken for, or are about to take: no other client is woken for these. */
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

  /** The number of clients in the line that came before this one. */
  positionOf({ order }: Client): number {
    let from = 0;
    let to = this.clients.length;
    // Most clients come last.
    if (to === 0 || this.clients[to - 1]!.order < order) return to;
    while (from < to) {
      const middle = (from + to) >>> 1;
      if (this.clients[middle]!.order < order) from = middle + 1;
      else to = middle;
    }
    return from;
  }
}

/** All lines of a slot, and the keys whose lines must be checked after a change. */
export class WaitQueues<Client extends QueuedClient> {
  /** Lines by the key's name. */
  private readonly byKey = new Map<string, readonly WaitQueue<Client>[]>();
  private changed = new Set<string>();

  get hasChanged(): boolean {
    return this.changed.size > 0;
  }

  /** The lines of these keys; a missing one is made. */
  forKeys(keys: readonly Buffer[], queue: string): readonly WaitQueue<Client>[] {
    return [...new Set(keys.map((key) => this.getOrCreate(key, queue)))];
  }

  dropIfIdle({ keyName, length, reserved, queue }: WaitQueue<Client>): void {
    if (length > 0 || reserved > 0) return;
    const others = this.byKey.get(keyName)?.filter((other) => other.queue !== queue) ?? [];
    if (others.length > 0) this.byKey.set(keyName, others);
    else this.byKey.delete(keyName);
  }

  /** Notes that the key has changed. Called for every change, so it must be cheap. */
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
    const waitQueue = new WaitQueue<Client>(Buffer.from(key), name, queue);
    this.byKey.set(name, [...others, waitQueue]);
    return waitQueue;
  }
}
