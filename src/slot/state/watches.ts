/**
 * Keys that clients watch, and whether they were touched since: for transactions that are to be done only if nothing they were
 * computed from has changed.
 *
 * Kept by the slot's leader in memory. Where it can't tell (another leader, a replaced state, a key forgotten beyond `WATCHED_MAX`)
 * the answer is "touched", and the client begins again.
 */
import { KeyReaders } from './client-tracking.js';

/** With more keys the one that was watched first is forgotten. */
const WATCHED_MAX = 10_000;

export interface ChangeListener {
  touch(name: string): void;
  touchAll(): void;
}

export class Watches {
  /** False until the first WATCH, mark or blocked client: until then `touched` need not be called. */
  isInUse = false;
  /** Receives every change, too, for clients that are blocked on keys. */
  private waiting: ChangeListener | undefined;
  /** Clients that keep copies of keys. */
  readonly readers = new KeyReaders();
  readonly marks = new ChangeMarks();
  /** The count at which each name was last touched. */
  private readonly touchedAt = new Map<string, number>();
  /** Counts changes. It is never reset, even when names are forgotten: a later WATCH must not hide earlier changes. */
  private count = 0;
  private epoch = 0;

  /** Makes all earlier tokens invalid. `epoch` is random, so that another leader's tokens are not mistaken for this one's. */
  restart(epoch: number): void {
    this.epoch = epoch;
    this.marks.restart(epoch);
    this.touchedAt.clear();
  }

  listen(listener: ChangeListener): void {
    this.isInUse = true;
    this.waiting = listener;
  }

  /** The present moment, for `marks.isUnchanged`. */
  mark(): string {
    this.isInUse = true;
    return this.marks.now();
  }

  /** Returns a token for `isUntouched`. `untilMs`: when the first of the keys or their fields expires, since expiry counts as no touch. */
  watch(names: readonly string[], untilMs = Number.POSITIVE_INFINITY): string {
    this.isInUse = true;
    for (const name of names) {
      const touchedAt = this.touchedAt.get(name) ?? this.count;
      this.touchedAt.delete(name);
      this.touchedAt.set(name, touchedAt);
    }
    for (const oldest of this.touchedAt.keys()) {
      if (this.touchedAt.size <= WATCHED_MAX) break;
      this.touchedAt.delete(oldest);
      this.count++;
    }
    return `${this.epoch}:${this.count}:${untilMs}`;
  }

  touched(name: string): void {
    this.waiting?.touch(name);
    this.marks.touched(name);
    if (this.touchedAt.size > 0 && this.touchedAt.has(name)) this.touchedAt.set(name, ++this.count);
  }

  /** Forgets everything: all keys count as touched. */
  clear(): void {
    this.waiting?.touchAll();
    this.readers.allChanged();
    this.marks.touchedAll();
    this.touchedAt.clear();
    this.count++;
  }

  /** Called when all keys were removed: that touches those that existed. */
  emptied(wasAbsent: (name: string) => boolean): void {
    this.waiting?.touchAll();
    this.readers.allChanged();
    this.marks.touchedAll();
    this.count++;
    for (const name of this.touchedAt.keys()) if (!wasAbsent(name)) this.touchedAt.set(name, this.count);
  }

  isUntouched(names: readonly string[], token: string): boolean {
    const [epoch, count] = numbersIn(token);
    return epoch === this.epoch && names.every((name) => (this.touchedAt.get(name) ?? Infinity) <= count!);
  }
}

/** When the first key or field of this token expires: a transaction that depends on it must have run before. */
export function untilMsOf(token: string): number {
  return numbersIn(token)[2] ?? Number.NEGATIVE_INFINITY;
}

function numbersIn(token: string): readonly number[] {
  return token.split(':').map(Number);
}

/** Number of counters, a power of two. */
const COUNTERS = 8192;

/**
 * Checks whether keys have changed since a moment, for reads over several slots that take no locks (docs/units.md).
 *
 * The slot's leader counts changes from the first such read on. Many keys share a counter, so an unchanged key may be reported as changed, but never
 * the other way round. Marks of another leader, or of this one in an earlier term, prove nothing.
 */
class ChangeMarks {
  private counters: Float64Array | undefined;
  private count = 0;
  private epoch = 0;

  /** Forgets all marks. `epoch` is random, so that another leader's marks are not mistaken for this one's. */
  restart(epoch: number): void {
    this.epoch = epoch;
    this.counters = undefined;
  }

  /** The present moment, for `isUnchanged`. */
  now(): string {
    this.counters ??= new Float64Array(COUNTERS);
    return `${this.epoch}:${this.count}`;
  }

  touched(name: string): void {
    if (this.counters !== undefined) this.counters[counterOf(name)] = ++this.count;
  }

  touchedAll(): void {
    this.counters?.fill(++this.count);
  }

  /** `names` is undefined for all keys that the slot has, or might have. */
  isUnchanged(names: readonly string[] | undefined, mark: string): boolean {
    const { counters } = this;
    const [epoch, count] = mark.split(':').map(Number);
    if (names === undefined) return counters !== undefined && epoch === this.epoch && count === this.count;
    return (
      counters !== undefined &&
      epoch === this.epoch &&
      names.every((name) => counters[counterOf(name)]! <= count!)
    );
  }
}

function counterOf(name: string): number {
  let hash = 0;
  for (let at = 0; at < name.length; at++) hash = (Math.imul(hash, 31) + name.charCodeAt(at)) | 0;
  return (hash ^ (hash >>> 15)) & (COUNTERS - 1);
}
