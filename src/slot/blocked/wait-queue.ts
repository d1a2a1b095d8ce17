/** Lines of blocked clients: one for each key and queue (`Wanted.queue` in slot/model/state-machine.ts). */
import { invariant } from '../../util/assert.js';
import { nameOf } from '../model/key-encoding.js';

export interface InLine {
  /** Grows with each arrival. A client that comes back has its former place. */
  readonly order: number;
}

/** Clients that wait for one key, the earliest first. */
export class Line<Client extends InLine> {
  /** Elements that clients were woken for, or are about to take: no other client is woken for these. */
  promised = 0;
  private readonly clients: Client[] = [];

  constructor(
    readonly key: Buffer,
    readonly keyName: string,
    readonly queue: string,
  ) {}

  get length(): number {
    return this.clients.length;
  }

  at(place: number): Client {
    return this.clients[place]!;
  }

  add(client: Client): void {
    const place = this.placeOf(client);
    const { order } = client;
    invariant(this.clients[place]?.order !== order, 'a client stands in a line twice', { order, place });
    this.clients.splice(place, 0, client);
  }

  remove(client: Client): void {
    const place = this.placeOf(client);
    if (this.clients[place] === client) this.clients.splice(place, 1);
  }

  /** The number of clients in the line that came before this one. */
  placeOf({ order }: Client): number {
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
export class Lines<Client extends InLine> {
  /** Lines by the key's name. */
  private readonly byKey = new Map<string, readonly Line<Client>[]>();
  private changed = new Set<string>();

  get hasChanged(): boolean {
    return this.changed.size > 0;
  }

  /** The lines of these keys; a missing one is made. */
  of(keys: readonly Buffer[], queue: string): readonly Line<Client>[] {
    return [...new Set(keys.map((key) => this.lineOf(key, queue)))];
  }

  dropIfIdle({ keyName, length, promised, queue }: Line<Client>): void {
    if (length > 0 || promised > 0) return;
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

  takeChanged(): readonly Line<Client>[] {
    const lines = [...this.changed].flatMap((keyName) => this.byKey.get(keyName) ?? []);
    this.changed = new Set();
    return lines;
  }

  clear(): void {
    this.byKey.clear();
    this.changed.clear();
  }

  private lineOf(key: Buffer, queue: string): Line<Client> {
    const name = nameOf(key);
    const others = this.byKey.get(name) ?? [];
    const known = others.find((line) => line.queue === queue);
    if (known !== undefined) return known;
    const line = new Line<Client>(Buffer.from(key), name, queue);
    this.byKey.set(name, [...others, line]);
    return line;
  }
}
