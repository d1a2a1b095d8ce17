/**
 * Snapshots of a slot's key names, which let KEYS read one point in time in many steps while writes continue
 * (docs/internals/transactions.md).
 *
 * A snapshot copies nothing. It is an undo log of the matching names that have appeared or disappeared since it was taken,
 * and that its reader has not reached yet. It exists only in the memory of one replica, and is lost with its
 * leadership, or when the state is replaced or cleared.
 */
import { SortedSet } from '../../../util/sorted-set.js';
import { fromKeyName, toKeyName } from '../../model/key-encoding.js';
import { isBefore, maxPosition } from '../../model/position.js';
import type { NamesPage, ScanPosition, ScanRange } from '../../model/txn.js';
import { type CachedRecord, expiryOf } from '../pool/cached-record.js';
import type { RecordOrder } from '../pool/record-order.js';
import type { ScanIndexPage } from './scan-index.js';

/** A snapshot is dropped once its undo log has this many more names than the slot had keys. */
const EXTRA_CHANGES_MAX = 100_000;
/** A snapshot that nobody reads for this long is dropped. Any read may be repeated, including that of the last page. */
const IDLE_MS_MAX = { unfinished: 30_000, finished: 1000 };

interface Change {
  readonly name: string;
  readonly position: ScanPosition;
  /** Whether the snapshot has the name. The current state has the opposite. */
  readonly existed: boolean;
}

export class NameSnapshots {
  /** The snapshots by reader. A node runs one KEYS at a time, so its next snapshot replaces an abandoned one. */
  private readonly open = new Map<string, NameSnapshot>();

  constructor(private readonly order: RecordOrder) {}

  /** Keys that have expired by `timeMs` are left out. `range.count` is the size of a page. */
  take(txnId: string, range: ScanRange, timeMs: number, keyCount: number): void {
    this.open.set(readerOf(txnId), new NameSnapshot(txnId, range, timeMs, keyCount + EXTRA_CHANGES_MAX));
  }

  /** Returns undefined if the snapshot is lost. */
  read(txnId: string, from: ScanPosition, state: StoredNames): NamesPage | undefined {
    const snapshot = this.open.get(readerOf(txnId));
    if (snapshot?.txnId !== txnId) return undefined;
    snapshot.remainingMs = IDLE_MS_MAX.unfinished;
    const page = snapshot.read(from, state);
    if (page.next === undefined) snapshot.remainingMs = IDLE_MS_MAX.finished;
    return page;
  }

  onKeyChanged(previous: CachedRecord | undefined, current: CachedRecord): void {
    if (this.open.size === 0) return;
    for (const [reader, snapshot] of this.open)
      if (!snapshot.onKeyChanged(previous, current, this.order)) this.open.delete(reader);
  }

  onTimePassed(ms: number): void {
    for (const [reader, snapshot] of this.open) {
      snapshot.remainingMs -= ms;
      if (snapshot.remainingMs < 0) this.open.delete(reader);
    }
  }

  clear(): void {
    this.open.clear();
  }
}

interface StoredNames {
  storedNames(range: ScanRange): ScanIndexPage;
  /** Throws `PageFault` until the expiry is in the log. */
  onExpiredKey(key: Buffer, expireAtMs: number): void;
}

/** The id of a transaction starts with that of its process. */
function readerOf(txnId: string): string {
  return txnId.slice(0, txnId.indexOf('.'));
}

class NameSnapshot {
  remainingMs = IDLE_MS_MAX.unfinished;
  private readonly changes = new SortedSet<Change>({
    rank: ({ position }) => (typeof position === 'number' ? position : 0),
    compare: (a, b) => (a.name < b.name ? -1 : Number(a.name > b.name)),
  });

  /** `unread` starts at the latest page, because a read whose reply was lost is repeated. */
  constructor(
    readonly txnId: string,
    private unread: ScanRange,
    private readonly timeMs: number,
    private readonly changesMax: number,
  ) {}

  /** Returns false if the undo log has become too large. */
  onKeyChanged(previous: CachedRecord | undefined, current: CachedRecord, order: RecordOrder): boolean {
    const existed = this.isVisible(previous);
    if (existed === this.isVisible(current)) return true;
    const change = { name: current.name, position: order.positionOf(current), existed };
    const { from, to, filter } = this.unread;
    if (isBefore(change.position, from) || !isBeforeEnd(change.position, to)) return true;
    if (filter?.(fromKeyName(change.name), 0, change.name.length) === false) return true;
    // A second change undoes the first.
    if (this.changes.delete(change) === undefined) this.changes.put(change);
    return this.changes.size <= this.changesMax;
  }

  read(from: ScanPosition, state: StoredNames): NamesPage {
    this.advanceTo(from);
    const { to, count } = this.unread;
    if (!isBeforeEnd(this.unread.from, to)) return { keys: [], next: undefined };
    const stored = state.storedNames(this.unread);
    for (const { key, expireAtMs } of stored.rows)
      if (!this.isLive(expireAtMs)) state.onExpiredKey(key, expireAtMs!);
    let { next } = stored;
    const changes: Change[] = [];
    for (const change of this.changes) {
      if (!isBeforeEnd(change.position, next)) break;
      if (changes.length >= count && change.position !== changes.at(-1)!.position) {
        next = change.position;
        break;
      }
      changes.push(change);
    }
    const changed = new Set(changes.map(({ name }) => name));
    const keys = stored.rows
      .filter(({ position, expireAtMs }) => isBeforeEnd(position, next) && this.isLive(expireAtMs))
      .map(({ key }) => key);
    if (changed.size === 0) return { keys, next };
    const unchanged = keys.filter((key) => !changed.has(toKeyName(key)));
    const removed = changes.filter(({ existed }) => existed).map(({ name }) => fromKeyName(name));
    return { keys: unchanged.concat(removed).sort(Buffer.compare), next };
  }

  private advanceTo(position: ScanPosition): void {
    const { changes } = this;
    const from = maxPosition(this.unread.from, position);
    this.unread = { ...this.unread, from };
    while (changes.first !== undefined && isBefore(changes.first.position, from))
      changes.delete(changes.first);
  }

  private isVisible(cached: CachedRecord | undefined): boolean {
    return cached?.record !== undefined && this.isLive(expiryOf(cached.record));
  }

  private isLive(expireAtMs: number | undefined): boolean {
    return expireAtMs === undefined || expireAtMs > this.timeMs;
  }
}

function isBeforeEnd(position: ScanPosition, end: ScanPosition | undefined): boolean {
  return end === undefined || isBefore(position, end);
}
