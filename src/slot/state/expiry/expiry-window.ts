/**
 * The keys that expire next: a window over (expireAtMs, name) of every expiring key of a slot, earliest first.
 *
 * The complete list consists of the engine's expiry index and the cached records that are not written yet. Memory holds the entries before the
 * *horizon*: a bounded number, however many keys expire. Later ones are loaded part by part when they are due (slot/state/slot-state.ts).
 *
 * Invariant: the expiry of a living key that comes before the horizon is in the window.
 * An entry stays when its key changes: when it is due, a `judge` checks it against the key's record. The order is total,
 * so that all replicas remove the same keys, whatever each has in memory.
 */

import type { Engine } from '../../../storage/engine/engine.js';
import { firstRows } from '../../../storage/engine/rows.js';
import { invariant } from '../../../util/assert.js';
import { expiryKey, expiryRange, keyOf, nameOf, parseExpiryKey } from '../../model/key-encoding.js';

export interface Due {
  readonly expireAtMs: number;
  readonly name: string;
}

/** `unknown`: the key's record must be loaded first. */
export type DueVerdict = 'due' | 'stale' | 'unknown';

export interface TakenDue {
  readonly due: readonly Due[];
  readonly unknown: readonly Due[];
  /** More keys may be due beyond the horizon: the next part must be loaded first. */
  readonly behind: boolean;
}

/** Entries in a loaded part. When there are twice as many, all but this number are dropped. About 50 bytes each. */
export const EXPIRIES_KEPT = 4096;

/** A place before every expiry. */
const START: Due = { expireAtMs: 0, name: '' };

export class ExpiryWindow {
  /** True while so many keys have expired that no read should wait for their removal (active-expiry.ts). */
  hasBacklog = false;
  /** Entries that came in order, as most do from the engine. Those before index `at` are consumed. */
  private inOrder: Due[] = [];
  private at = 0;
  /** All other entries, as a heap. */
  private heap: Due[] = [];
  /** The first entry that is not in the window, or a place before it; undefined when there is none. */
  private first: Due | undefined;
  /** Number of entries that were taken and put back: they are asked for again when more is loaded, and must all be there then. */
  private putBack = 0;

  /** `known` is true for a state without expiries. Otherwise all expiries are yet to be loaded. */
  constructor(
    known: boolean,
    readonly kept = EXPIRIES_KEPT,
  ) {
    this.first = known ? undefined : START;
  }

  /** Entries in memory. */
  get size(): number {
    return this.inOrder.length - this.at + this.heap.length;
  }

  /** The place from which the next part is to be loaded. */
  get horizon(): Due | undefined {
    return this.first;
  }

  /** The earliest time at which a key may be due; Infinity where none expires. */
  get nextMs(): number {
    return (this.head ?? this.first)?.expireAtMs ?? Number.POSITIVE_INFINITY;
  }

  added(due: Due): void {
    if (this.first !== undefined && compare(due, this.first) >= 0) return;
    this.push(due);
    this.keepBound();
  }

  /** Adds the entries from the horizon up to `next`; undefined: to the end. `unwritten` may hold any entries; those of this part are added. */
  extend(part: readonly Due[], next: Due | undefined, unwritten: Iterable<Due>): void {
    const from = this.first;
    invariant(from !== undefined, 'expiries are loaded behind the last', { part: part.length });
    this.first = next;
    this.inOrder = [...this.inOrder.slice(this.at), ...part];
    this.at = 0;
    for (const due of unwritten) {
      const belongs = compare(due, from) >= 0;
      if (belongs && (next === undefined || compare(due, next) < 0)) this.push(due);
    }
    this.keepBound();
  }

  clear(): void {
    this.inOrder = [];
    this.at = 0;
    this.heap = [];
    this.first = undefined;
  }

  /**
   * Takes up to `most` keys due at `nowMs`, earliest first, ties by name, and drops stale entries on the way. If `judge` doesn't know a
   * key, or more may be due beyond the horizon, nothing is taken: the result names what must be loaded before the next call.
   */
  takeDue(nowMs: number, most: number, judge: (due: Due) => DueVerdict): TakenDue {
    const taken: Due[] = [];
    const unknown: Due[] = [];
    for (let head = this.head; taken.length < most && head !== undefined; head = this.head) {
      if (head.expireAtMs > nowMs) break;
      this.dropHead();
      const last = taken.at(-1);
      if (last !== undefined && compare(last, head) === 0) continue;
      const verdict = judge(head);
      if (verdict !== 'stale') taken.push(head);
      if (verdict === 'unknown') unknown.push(head);
    }
    const behind = taken.length < most && this.nextMs <= nowMs;
    this.putBack = 0;
    if (unknown.length === 0 && !behind) return { due: taken, unknown, behind };
    // Put the taken entries back in front: all others sort after them.
    this.inOrder = [...taken, ...this.inOrder.slice(this.at)];
    this.at = 0;
    this.putBack = taken.length;
    return { due: [], unknown, behind };
  }

  /** Whether `holds` is true for any key that is due. Also true if keys beyond the horizon may be due. */
  someDue(nowMs: number, holds: (due: Due) => boolean): boolean {
    if (this.first !== undefined && this.first.expireAtMs <= nowMs) return true;
    const isMeant = (due: Due): boolean => due.expireAtMs <= nowMs && holds(due);
    return this.inOrder.slice(this.at).some(isMeant) || this.heap.some(isMeant);
  }

  /** Drops entries at the head that are known to be stale. */
  tidy(judge: (due: Due) => DueVerdict): void {
    while (this.head !== undefined && judge(this.head) === 'stale') this.dropHead();
  }

  /** The earliest entry in memory. */
  private get head(): Due | undefined {
    const next = this.inOrder[this.at];
    const other = this.heap[0];
    if (next === undefined || other === undefined) return next ?? other;
    return compare(next, other) <= 0 ? next : other;
  }

  private dropHead(): void {
    if (this.head === this.inOrder[this.at]) this.at++;
    else this.pop();
  }

  /** Drops all but the earliest entries. A key that went back to a former expiry is in there twice: once is enough. */
  private keepBound(): void {
    if (this.size <= this.putBack + 2 * this.kept) return;
    const sorted = [...this.inOrder.slice(this.at), ...this.heap].sort(compare);
    const once = sorted.filter((due, i) => i === 0 || compare(sorted[i - 1]!, due) !== 0);
    const rest = this.putBack + this.kept;
    this.inOrder = once.slice(0, rest);
    this.at = 0;
    this.heap = [];
    if (once.length > rest) this.first = once[rest];
  }

  private push(due: Due): void {
    this.heap.push(due);
    this.up(this.heap.length - 1);
  }

  private pop(): void {
    const last = this.heap.pop()!;
    if (this.heap.length > 0) {
      this.heap[0] = last;
      this.down(0);
    }
  }

  private up(start: number): void {
    let at = start;
    while (at > 0) {
      const parent = (at - 1) >> 1;
      if (compare(this.heap[parent]!, this.heap[at]!) <= 0) return;
      this.swap(at, parent);
      at = parent;
    }
  }

  private down(start: number): void {
    let at = start;
    for (;;) {
      let least = at;
      for (const child of [2 * at + 1, 2 * at + 2]) {
        if (child < this.heap.length && compare(this.heap[child]!, this.heap[least]!) < 0) least = child;
      }
      if (least === at) return;
      this.swap(at, least);
      at = least;
    }
  }

  private swap(a: number, b: number): void {
    const moved = this.heap[a]!;
    this.heap[a] = this.heap[b]!;
    this.heap[b] = moved;
  }
}

function compare(a: Due, b: Due): number {
  if (a.expireAtMs !== b.expireAtMs) return a.expireAtMs - b.expireAtMs;
  if (a.name === b.name) return 0;
  return a.name < b.name ? -1 : 1;
}

/** The keys of a stored state that expire first, and when. */
export async function loadExpiry(
  engine: Engine,
  stateId: number,
  kept = EXPIRIES_KEPT,
): Promise<ExpiryWindow> {
  const expiry = new ExpiryWindow(false, kept);
  const { part, next } = await readExpiries(engine, stateId, expiry.horizon!, kept);
  expiry.extend(part, next, []);
  return expiry;
}

/** Up to `most` rows of the expiry index from the given entry on, and the entry that follows them. */
export async function readExpiries(
  engine: Engine,
  stateId: number,
  { expireAtMs, name }: Due,
  most: number,
): Promise<{ readonly part: readonly Due[]; readonly next: Due | undefined }> {
  const range = { from: expiryKey(stateId, expireAtMs, keyOf(name)), to: expiryRange(stateId).to };
  const rows = await firstRows(engine, range, most + 1, parseDue);
  return { part: rows.slice(0, most), next: rows[most] };
}

function parseDue(row: Buffer): Due {
  const { key, expireAtMs } = parseExpiryKey(row);
  return { expireAtMs, name: nameOf(key) };
}
