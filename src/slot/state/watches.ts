/**
 * Change tracking for WATCH (optimistic transactions): records which watched keys have been modified
 * ("touched") since they were watched. The same hooks also notify blocked clients, client-side caching and
 * the cross-slot reads of a mixed cluster.
 *
 * The slot's leader keeps this data in memory. When it cannot tell whether a key has changed (after a leader
 * change, a state replacement, or an eviction beyond `WATCHED_KEYS_MAX`), it reports the key as touched, and
 * the client retries.
 */
import { TrackedKeys } from './client-tracking.js';

/** Maximum number of watched keys. Beyond this, the least recently watched key is evicted. */
const WATCHED_KEYS_MAX = 10_000;

export interface ChangeListener {
  touch(name: string): void;
  touchAll(): void;
}

export class Watches {
  /** False until the first WATCH, read version or blocked client. Until then, `touch` need not be called. */
  isInUse = false;
  /** Notified of every change, on behalf of blocked clients. */
  private listener: ChangeListener | undefined;
  /** The tracking table for client-side caching. */
  readonly trackedKeys = new TrackedKeys();
  readonly readVersions = new ReadVersions();
  /** The value of `changeCount` at which each watched key was last touched. */
  private readonly touchedAt = new Map<string, number>();
  /**
   * Counts changes. It is never reset, even when keys are evicted, because a later WATCH must not hide
   * earlier changes.
   */
  private changeCount = 0;
  private epoch = 0;

  /**
   * Invalidates all earlier tokens. `epoch` is random, so that another leader's tokens are not mistaken for
   * this leader's.
   */
  reset(epoch: number): void {
    this.epoch = epoch;
    this.readVersions.reset(epoch);
    this.touchedAt.clear();
  }

  setListener(listener: ChangeListener): void {
    this.isInUse = true;
    this.listener = listener;
  }

  /**
   * Returns the current *read version*: a token with which `readVersions.isUnchanged` can later tell whether
   * keys have changed since now.
   */
  takeReadVersion(): string {
    this.isInUse = true;
    return this.readVersions.current();
  }

  /**
   * Watches the keys and returns a token for `isUntouched`. `untilMs` is the earliest expiry of the keys or
   * their fields. The token includes it because expiry does not count as a touch.
   */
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

  /** Drops all watches, so that every key counts as touched. */
  clear(): void {
    this.listener?.touchAll();
    this.trackedKeys.invalidateAll();
    this.readVersions.touchAll();
    this.touchedAt.clear();
    this.changeCount++;
  }

  /** Called when all keys have been removed. Touches the keys that existed. */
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

/**
 * Returns the earliest expiry of the keys or fields that a token covers. A transaction that depends on the
 * token must run before that time.
 */
export function tokenExpiryMs(token: string): number {
  return parseToken(token)[2] ?? Number.NEGATIVE_INFINITY;
}

function parseToken(token: string): readonly number[] {
  return token.split(':').map(Number);
}

/** Number of change counters. Must be a power of two. */
const COUNTER_COUNT = 8192;

/**
 * Validates optimistic cross-slot reads, which take no locks, by checking whether keys have changed since a
 * read version (docs/internals/transactions.md).
 *
 * The slot's leader counts changes from the first such read on. Keys are hashed to a fixed number of
 * counters, so an unchanged key may be reported as changed, but never the reverse. A read version from
 * another leader, or from an earlier term, always fails validation.
 */
class ReadVersions {
  private counters: Float64Array | undefined;
  private changeCount = 0;
  private epoch = 0;

  /**
   * Invalidates all read versions. `epoch` is random, so that another leader's read versions are not mistaken
   * for this leader's.
   */
  reset(epoch: number): void {
    this.epoch = epoch;
    this.counters = undefined;
  }

  /** Returns the current read version, for `isUnchanged`. */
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

  /**
   * Returns true if the keys have not changed since the read version. If `names` is undefined, checks the
   * entire slot, including newly created keys.
   */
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
