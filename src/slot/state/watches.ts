/**
 * Keys that clients watch, and whether they were touched since: for transactions that are to be done only if nothing they were
 * computed from has changed.
 *
 * Kept by the slot's leader in memory. Where it can't tell (another leader, a replaced state, a key forgotten beyond `WATCHED_KEYS_MAX`)
 * the answer is "touched", and the client begins again.
 */
import { TrackedKeys } from './client-tracking.js';

/** With more keys the one that was watched first is forgotten. */
const WATCHED_KEYS_MAX = 10_000;

export interface ChangeListener {
  touch(name: string): void;
  touchAll(): void;
}

export class Watches {
  /** False until the first WATCH, mark or blocked client: until then `touched` need not be called. */
  isInUse = false;
  /** Receives every change, too, for clients that are blocked on keys. */
  private listener: ChangeListener | undefined;
  /** Clients that keep copies of keys. */
  readonly trackedKeys = new TrackedKeys();
  readonly readVersions = new ReadVersions();
  /** The count at which each name was last touched. */
  private readonly touchedAt = new Map<string, number>();
  /** Counts changes. It is never reset, even when names are forgotten: a later WATCH must not hide earlier changes. */
  private changeCount = 0;
  private epoch = 0;

  /** Makes all earlier tokens invalid. `epoch` is random, so that another leader's tokens are not mistaken for this one's. */
  reset(epoch: number): void {
    this.epoch = epoch;
    this.readVersions.reset(epoch);
    this.touchedAt.clear();
  }

  setListener(listener: ChangeListener): void {
    this.isInUse = true;
    this.listener = listener;
  }

  /** The present moment, for `marks.isUnchanged`. */
  takeReadVersion(): string {
    this.isInUse = true;
    return this.readVersions.current();
  }

  /** Returns a token for `isUntouched`. `untilMs`: when the first of the keys or their fields expires, since expiry counts as no touch. */
  watch(names: readonly string[], untilMs = Number.POSITIVE_INFINITY): string {
    this.isInUse = true;
    for (const name of names) {
      const touchedAt = this.touchedAt.get(name) ?? this.changeCount;
      this.touchedAt.delete(name);
      this.touchedAt.set(name, touchedAt);
    }
    for (const oldest of this.touchedAt.keys()) {
      if (this.touchedAt.size <= WATCHED_KEYS_MAX) break;
      this.touchedAt.delete(oldest);
      this.changeCount++;
    }
    return `${this.epoch}:${this.changeCount}:${untilMs}`;
  }

  touch(name: string): void {
    this.listener?.touch(name);
    this.readVersions.touch(name);
    if (this.touchedAt.size > 0 && this.touchedAt.has(name)) this.touchedAt.set(name, ++this.changeCount);
  }

  /** Forgets everything: all keys count as touched. */
  clear(): void {
    this.listener?.touchAll();
    this.trackedKeys.invalidateAll();
    this.readVersions.touchAll();
    this.touchedAt.clear();
    this.changeCount++;
  }

  /** Called when all keys were removed: that touches those that existed. */
  onFlush(wasAbsent: (name: string) => boolean): void {
    this.listener?.touchAll();
    this.trackedKeys.invalidateAll();
    this.readVersions.touchAll();
    this.changeCount++;
    for (const name of this.touchedAt.keys())
      if (!wasAbsent(name)) this.touchedAt.set(name, this.changeCount);
  }

  isUntouched(names: readonly string[], token: string): boolean {
    const [epoch, tokenCount] = parseToken(token);
    return (
      epoch === this.epoch && names.every((name) => (this.touchedAt.get(name) ?? Infinity) <= tokenCount!)
    );
  }
}

/** When the first key or field of this token expires: a transaction that depends on it must have run before. */
export function tokenExpiryMs(token: string): number {
  return parseToken(token)[2] ?? Number.NEGATIVE_INFINITY;
}

function parseToken(token: string): readonly number[] {
  return token.split(':').map(Number);
}

/** Number of counters, a power of two. */
const COUNTER_COUNT = 8192;

/**
 * Checks whether keys have changed since a moment, for reads over several slots that take no locks (docs/units.md).
 *
 * The slot's leader counts changes from the first such read on. Many keys share a counter, so an unchanged key may be reported as changed, but never
 * the other way round. Marks of another leader, or of this one in an earlier term, prove nothing.
 */
class ReadVersions {
  private counters: Float64Array | undefined;
  private changeCount = 0;
  private epoch = 0;

  /** Forgets all marks. `epoch` is random, so that another leader's marks are not mistaken for this one's. */
  reset(epoch: number): void {
    this.epoch = epoch;
    this.counters = undefined;
  }

  /** The present moment, for `isUnchanged`. */
  current(): string {
    this.counters ??= new Float64Array(COUNTER_COUNT);
    return `${this.epoch}:${this.changeCount}`;
  }

  touch(name: string): void {
    if (this.counters !== undefined) this.counters[counterIndex(name)] = ++this.changeCount;
  }

  touchAll(): void {
    this.counters?.fill(++this.changeCount);
  }

  /** `names` is undefined for all keys that the slot has, or might have. */
  isUnchanged(names: readonly string[] | undefined, readVersion: string): boolean {
    const { counters } = this;
    const [epoch, versionCount] = readVersion.split(':').map(Number);
    if (names === undefined)
      return counters !== undefined && epoch === this.epoch && versionCount === this.changeCount;
    return (
      counters !== undefined &&
      epoch === this.epoch &&
      names.every((name) => counters[counterIndex(name)]! <= versionCount!)
    );
  }
}

function counterIndex(name: string): number {
  let hash = 0;
  for (let at = 0; at < name.length; at++) hash = (Math.imul(hash, 31) + name.charCodeAt(at)) | 0;
  return (hash ^ (hash >>> 15)) & (COUNTER_COUNT - 1);
}
