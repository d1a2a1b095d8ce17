/**
 * Implements `View`, the read access that command handlers have to the keys of a slot (a shard). `BaseView`
 * is shared with write transactions (`slot/state/write-txn.ts`), and `ReadView` serves reads.
 *
 * Access is synchronous. Each key has a *record*, and a large value also has *pages*, which are stored under
 * an id called its *generation*. If either is not in memory and is not read inline, the view throws
 * `PageFault`, and the command restarts after the load.
 *
 * Expired keys are invisible to both classes. A write transaction deletes the expired keys that it finds. A
 * read that finds one first waits for a *clock entry* (a log entry that carries only a timestamp), unless an
 * entry with a timestamp at or after the expiry is already applied. This guarantees that a key that was once
 * observed as expired stays expired on every replica.
 */

import { FEATURE_LEVEL } from '../../cluster/features.js';
import type { ModuleKind } from '../../util/data-types.js';
import { minOf } from '../../util/lists.js';
import { fromKeyName, toKeyName } from '../model/key-encoding.js';
import { containsKey, isBefore } from '../model/position.js';
import {
  CrossSlotAccess,
  type GrantedSlot,
  type KeyAccess,
  type KeyHead,
  type KeyRecord,
  type NamesPage,
  PageFault,
  type PageNeed,
  type RowsKind,
  type ScanPage,
  type ScanPosition,
  type ScanRange,
  type View,
} from '../model/txn.js';
import type { BodyLimits, Generation } from '../model/value-body.js';
import type { Fields, Items, Sorted, SparseBytes, Stream, Text } from '../model/value-handles.js';
import type { PageNumber, TreePage } from '../tree/tree.js';
import type { ExpiryEntry } from './expiry/expiry-window.js';
import { hasExpired, nextExpiryMs } from './keyspace.js';
import {
  type CachedRecord,
  type CompactRecord,
  expiryOf,
  headOf,
  shortStringOf,
  toKeyRecord,
} from './pool/cached-record.js';
import type { PageId } from './pool/page-pool.js';
import { encodeRecord, withoutStringValue } from './record-codec.js';
import type { ScanIndexPage } from './scan/scan-index.js';
import { type ScanEntry, scanEntryOf } from './scan/scan-index-block.js';
import type { ReadonlyLoadProgress } from './scan/scan-index-loader.js';
import type { WrittenKeys } from './scan/written-keys.js';
import type { SlotState } from './slot-state.js';
import { readFields, readItems, readSorted } from './values/collection-handles.js';
import type { PageReader } from './values/paged-collections.js';
import { readSparseBytes } from './values/sparse-bytes.js';
import { isSparse, ZERO_PAGE } from './values/sparse-pages.js';
import { readStream } from './values/stream-handles.js';
import { pagesOfLongStrings, readText } from './values/string-handles.js';
import { tokenExpiryMs } from './watches.js';
import { readRows } from './write-set.js';

/** A read of fewer entries finishes before peers notice that the node has stalled. */
const LONG_READ_ENTRIES = 50_000;
const EMPTY_PAGE: ScanIndexPage = { rows: [], next: undefined };

export abstract class BaseView implements View, PageReader {
  abstract readonly featureLevel: number;
  private lastKey: Buffer | undefined;
  private lastKeyName = '';
  /** Number of collection entries that this attempt reads. */
  protected entriesRead = 0;
  protected pagesMissed = 0;
  /**
   * True inside `dryRun`, where stored keys are treated as absent. A script uses this after a page fault, to
   * continue and discover which other keys it needs.
   */
  protected isDryRun = false;

  constructor(
    protected readonly state: SlotState,
    public nowMs: number,
    protected readonly progress: ReadonlyLoadProgress,
  ) {}

  abstract get(key: Buffer): KeyRecord | undefined;
  abstract head(key: Buffer): KeyHead | undefined;
  abstract size(): number;
  /**
   * Returns the records that this transaction has written but not committed, which a scan must merge with the
   * committed keys. Returns undefined if there are none.
   */
  protected abstract overlay(): WrittenKeys | undefined;
  /** True if the transaction has cleared the slot, after which it sees only its own changes. */
  protected abstract readonly isCleared: boolean;
  /** Called when an expired key is found. */
  protected abstract onExpiredKey(key: Buffer, expireAtMs: number): void;
  abstract onExpiredFields(expiredAtMs: number): void;

  shortText(_key: Buffer): string | undefined {
    return undefined;
  }

  prefetch(keys: readonly Buffer[], headOnly = false): void {
    if (this.isDryRun || this.state.isFullyCached) return;
    const needs: PageNeed[] = [];
    for (const key of keys)
      if (this.needsLoad(key, headOnly))
        needs.push(headOnly ? { kind: 'record', key, headOnly } : { kind: 'record', key });
    if (needs.length > 0) throw new PageFault(needs);
  }

  watch(keys: readonly Buffer[]): string {
    this.prefetch(keys, true);
    return this.state.watches.watch(keys.map(toKeyName), minOf(keys.map((key) => nextExpiryMs(this, key))));
  }

  takeReadVersion(keys: readonly Buffer[]): string {
    const untilMs = keys.reduce(
      (first, key) => Math.min(first, nextExpiryMs(this, key)),
      Number.POSITIVE_INFINITY,
    );
    return `${this.state.watches.takeReadVersion()}:${untilMs}`;
  }

  isUnchanged(keys: readonly Buffer[], readVersion: string): boolean {
    const { watches, locks } = this.state;
    const names = keys.map(toKeyName);
    return (
      this.nowMs < tokenExpiryMs(readVersion) &&
      watches.readVersions.isUnchanged(names, readVersion) &&
      (locks.isEmpty || !names.some((name) => locks.blocksRead(name)))
    );
  }

  isSlotUnchanged(readVersion: string, txnId: string): boolean {
    return (
      this.state.watches.readVersions.isUnchanged(undefined, readVersion) &&
      !this.state.locks.hasOtherExclusiveLocks(txnId)
    );
  }

  get isByRange(): boolean {
    return this.state.order.isByRange;
  }

  scan(scanRange: ScanRange): ScanPage {
    if (this.isDryRun) return { keys: [], next: undefined };
    const page = this.isCleared ? EMPTY_PAGE : this.storedNames(scanRange);
    const overlay = this.overlay();
    return this.buildScanPage(
      overlay === undefined ? page.rows : this.merge(page, scanRange, overlay),
      page.next,
      scanRange,
    );
  }

  /** Returns a page of the stored keys, including expired ones. */
  storedNames(scanRange: ScanRange): ScanIndexPage {
    const page = this.state.scanIndex.read(scanRange);
    if ('missing' in page) throw new PageFault([{ kind: 'range', scanRange: page.missing }]);
    return page;
  }

  longLivedKey(): Buffer | undefined {
    const { longestLived, ownership } = this.state;
    const key = longestLived.name === undefined ? undefined : fromKeyName(longestLived.name);
    // A split may have moved the key to another slot.
    return key !== undefined &&
      (ownership.currentInterval === undefined || containsKey(ownership.currentInterval, key))
      ? key
      : undefined;
  }

  get avoidsLocalState(): boolean {
    return false;
  }

  cursorForName(name: string): number {
    return this.state.order.cursors.cursorFor(name);
  }

  nameForCursor(cursor: number): string | undefined {
    return this.state.order.cursors.nameFor(cursor);
  }

  text(key: Buffer): Text {
    return readText(this, key);
  }

  prefetchTexts(keys: readonly Buffer[]): void {
    if (this.progress.restarts?.isStreaming) return;
    const missing = pagesOfLongStrings(this, keys).filter((pageId) => this.pageAt(pageId) === undefined);
    if (missing.length > 0) this.loadOrFault(missing);
  }

  prefetchMembers(keys: readonly Buffer[]): void {
    // The first step of a full iteration loads the entire collection, one tree level at a time.
    const needs = keys.flatMap((key) =>
      collectNeeds(() => this.membersAt(key)?.all()[Symbol.iterator]().next()),
    );
    if (needs.length > 0) throw new PageFault(needs);
  }

  private membersAt(key: Buffer): Fields | undefined {
    const kind = this.get(key)?.kind;
    if (kind === 'zset') return this.sorted(key).members;
    return kind === 'hash' || kind === 'set' ? this.fields(key) : undefined;
  }

  fields(key: Buffer): Fields {
    return readFields(this, key);
  }

  sorted(key: Buffer): Sorted {
    return readSorted(this, key);
  }

  items(key: Buffer): Items {
    return readItems(this, key);
  }

  stream(key: Buffer, kind?: RowsKind): Stream {
    return readStream(this, key, kind);
  }

  sparseBytes(key: Buffer, kind: ModuleKind): SparseBytes {
    return readSparseBytes(this, key, kind);
  }

  claimKeys(keys: readonly Buffer[] | 'all'): void {
    requireLocalKeys(this.state, keys);
  }

  claimPattern(pattern: Buffer): void {
    const prefix = pattern.subarray(0, pattern.indexOf('*'));
    // A range-partitioned table ignores hash tags.
    this.claimKeys(this.isByRange || this.state.locks.isPrefixHeld(toKeyName(prefix)) ? 'all' : [prefix]);
  }

  dryRun<Result>(run: () => Result): Result {
    this.isDryRun = true;
    try {
      return run();
    } finally {
      this.isDryRun = false;
    }
  }

  rows(names: readonly Buffer[]): readonly (Buffer | undefined)[] {
    return readRows(this, names);
  }

  internal(name: string): Buffer | undefined {
    return this.state.internal.get(name);
  }

  internalNames(prefix: string): readonly string[] {
    return [...this.state.internal.namesWithPrefix(prefix)].sort();
  }

  internalBytes(prefix: string): number {
    return this.state.internal.bytesWithPrefix(prefix);
  }

  get tracksUses(): boolean {
    return this.state.accesses !== undefined;
  }

  touch(key: Buffer, isLogged: boolean): void {
    const name = this.keyName(key);
    if (typeof this.state.findHead(name) === 'object') this.state.accesses?.onUsed(name, key, isLogged);
  }

  accessOf(key: Buffer): KeyAccess | undefined {
    return this.state.accesses?.get(this.keyName(key));
  }

  restoreAccess(key: Buffer, access: Partial<KeyAccess>): void {
    if (!this.isDryRun) this.state.accesses?.restored.set(this.keyName(key), access);
  }

  get taskResult(): unknown {
    return this.progress.taskResult;
  }

  get limits(): BodyLimits {
    return this.state.options.limits;
  }

  readPage(pageId: PageId): TreePage {
    const { restarts } = this.progress;
    if (restarts !== undefined) restarts.pageAccesses++;
    const page = this.pageAt(pageId) ?? this.zeroPageAt(pageId);
    if (page !== undefined) return page;
    this.loadOrFault([pageId]);
    return this.pageAt(pageId)!;
  }

  protected loadOrFault(missing: readonly PageId[]): void {
    this.pagesMissed += missing.length;
    const { inlineLoader } = this.state;
    const loaded = inlineLoader?.loadPagesInline(missing, this.pagesMissed, this.progress.restarts) ?? 0;
    if (loaded < missing.length)
      throw new PageFault(
        missing.slice(loaded).map(({ generation, page }) => ({ kind: 'page', generation, page })),
      );
  }

  /**
   * Returns a page of zeros for a page of a sparse byte array that was never written. This is known without a
   * load only if all pages of the generation are cached.
   */
  private zeroPageAt({ generation, page }: PageId): TreePage | undefined {
    return isSparse(page) && this.isFullyCached(generation) ? ZERO_PAGE : undefined;
  }

  isFullyCached(generation: Generation): boolean {
    return this.state.pages.isFullyCached(generation);
  }

  prefetchPages(generation: Generation, pages: readonly PageNumber[]): void {
    if (this.progress.restarts?.isStreaming) return;
    const missing = pages.filter((page) => this.pageAt({ generation, page }) === undefined);
    if (missing.length > 0) this.loadOrFault(missing.map((page) => ({ generation, page })));
  }

  willRead(entries: number): void {
    this.entriesRead += entries;
    const { announcedEntries = Number.POSITIVE_INFINITY } = this.progress;
    if (this.entriesRead >= LONG_READ_ENTRIES && this.entriesRead > announcedEntries)
      throw new PageFault([{ kind: 'announceStall', entries: this.entriesRead }]);
  }

  /**
   * Returns the key's *name*: its bytes as a latin1 string, for use as a map key. The last result is cached,
   * because handlers often access one key several times with the same Buffer.
   */
  protected keyName(key: Buffer): string {
    if (key !== this.lastKey) {
      this.lastKey = key;
      this.lastKeyName = toKeyName(key);
    }
    return this.lastKeyName;
  }

  /** Returns the page, or undefined if it is not in memory. */
  protected pageAt(pageId: PageId): TreePage | undefined {
    return this.state.pages.find(pageId);
  }

  protected needsLoad(key: Buffer, isHeadEnough: boolean): boolean {
    const name = this.keyName(key);
    return (isHeadEnough ? this.state.findHead(name) : this.state.find(name)) === undefined;
  }

  /** Returns the committed record, even if it has expired. */
  storedRecord(key: Buffer, name: string, isHeadEnough = false): CompactRecord | undefined {
    if (this.isDryRun) return undefined;
    const cached =
      (isHeadEnough ? this.state.findHead(name) : this.state.find(name)) ?? this.loadRecordOrFault(key, name);
    if (cached === 'absent') return undefined;
    this.progress.restarts?.onRecord(name, cached.record);
    return cached.record;
  }

  private loadRecordOrFault(key: Buffer, name: string): CachedRecord | 'absent' {
    const { restarts } = this.progress;
    if (restarts !== undefined) this.state.inlineLoader?.loadRecordInline(name, restarts);
    const cached = this.state.find(name);
    if (cached === undefined) throw new PageFault([{ kind: 'record', key }]);
    return cached;
  }

  protected isExpired(expireAtMs: number | undefined): expireAtMs is number {
    return expireAtMs !== undefined && expireAtMs <= this.nowMs;
  }

  /** Merges a page from the scan index with the transaction's uncommitted changes, in scan order. */
  private merge(
    { rows, next }: ScanIndexPage,
    scanRange: ScanRange,
    overlay: WrittenKeys,
  ): readonly ScanEntry[] {
    const { isBackwards } = scanRange;
    const from = isBackwards ? (next ?? scanRange.from) : scanRange.from;
    const to = isBackwards ? scanRange.to : (next ?? scanRange.to);
    const entries = new Map(rows.map((row) => [toKeyName(row.key), row]));
    let liveCount = 0;
    let previous: ScanPosition | undefined;
    for (const cached of overlay.within({ ...scanRange, from, to })) {
      const { name, record } = cached;
      const position = this.state.order.positionOf(cached);
      if (record === undefined) {
        entries.delete(name);
        continue;
      }
      const entry = scanEntryOf(cached, position);
      entries.set(name, entry);
      // `buildScanPage` stops here at the latest, so the later changes do not matter.
      if (liveCount >= scanRange.count && position !== previous) break;
      if (!this.isExpired(entry.expireAtMs)) liveCount++;
      previous = position;
    }
    const sorted = [...entries.values()].sort(this.isByRange ? compareByName : compareByHash);
    return isBackwards ? sorted.reverse() : sorted;
  }

  private buildScanPage(
    entries: readonly ScanEntry[],
    pageNext: ScanPosition | undefined,
    { count, isBackwards, isLocal }: ScanRange,
  ): ScanPage {
    const keys: ScanEntry[] = [];
    let previous: ScanPosition | undefined;
    for (const entry of entries) {
      const { key, expireAtMs, position } = entry;
      if (keys.length >= count && position !== previous)
        return { keys, next: isBackwards ? previous : position };
      previous = position;
      if (!this.isExpired(expireAtMs)) keys.push(entry);
      else if (!(isLocal && this.avoidsLocalState)) this.onExpiredKey(key, expireAtMs);
    }
    return { keys, next: pageNext };
  }
}

function compareByHash(a: ScanEntry, b: ScanEntry): number {
  const difference = (a.position as number) - (b.position as number);
  return difference || Buffer.compare(a.key, b.key);
}

function compareByName(a: ScanEntry, b: ScanEntry): number {
  return isBefore(a.position, b.position) ? -1 : 1;
}

export class ReadView extends BaseView {
  protected override readonly isCleared = false;
  /** Keyspace hits and misses. Consecutive accesses to the same key count once. */
  hits = 0;
  misses = 0;
  private lastCountedKey: Buffer | undefined;

  /**
   * `lastStampMs` is the timestamp of the last applied entry. Keys that were due by then have expired on
   * every replica, whether or not they have been removed.
   */
  constructor(
    state: SlotState,
    nowMs: number,
    progress: ReadonlyLoadProgress,
    private readonly lastStampMs: number,
  ) {
    super(state, nowMs, progress);
  }

  get featureLevel(): number {
    return FEATURE_LEVEL;
  }

  get(key: Buffer): KeyRecord | undefined {
    const record = this.liveRecord(key);
    return record === undefined ? undefined : toKeyRecord(record);
  }

  head(key: Buffer): KeyHead | undefined {
    return headOf(this.liveRecord(key, true));
  }

  override shortText(key: Buffer): string | undefined {
    const record = this.liveRecord(key);
    return record === undefined ? undefined : shortStringOf(record);
  }

  private liveRecord(key: Buffer, isHeadEnough = false): CompactRecord | undefined {
    const record = this.storedRecord(key, this.keyName(key), isHeadEnough);
    const expireAtMs = expiryOf(record);
    const isExpired = this.isExpired(expireAtMs);
    if (isExpired) this.onExpiredKey(key, expireAtMs);
    const visible = isExpired ? undefined : record;
    if (key !== this.lastCountedKey) visible === undefined ? this.misses++ : this.hits++;
    this.lastCountedKey = key;
    return visible;
  }

  size(): number {
    if (!this.state.expiry.hasBacklog && mayHoldExpiredKeys(this.state, this.nowMs)) this.waitForClockEntry();
    return this.state.keys;
  }

  get resolvedEarly(): string | undefined {
    return this.state.locks.resolvedEarly;
  }

  openGrant(txnId: string): GrantedSlot | undefined {
    const { locks, keys, watches } = this.state;
    if (locks.grantee !== txnId) return undefined;
    const { nowMs } = this;
    this.nowMs = 0;
    return {
      stampMs: this.lastStampMs,
      keyCount: keys,
      hasLocks: !locks.hasNoLockHolders,
      grantIds: locks.grantIds!,
      isLocked: (name) => locks.blocksWrite(name),
      isUntouched: (names, token) => watches.isUntouched(names, token),
      snapshotNames: (range) => this.state.nameSnapshots.take(txnId, range, nowMs, keys),
      encodedRecord: (key, isHeadEnough) => {
        const record = this.storedRecord(key, toKeyName(key), isHeadEnough);
        if (record === undefined) return undefined;
        return isHeadEnough ? withoutStringValue(encodeRecord(record)) : encodeRecord(record);
      },
    };
  }

  readNameSnapshot(txnId: string, from: ScanPosition): NamesPage | undefined {
    return this.state.nameSnapshots.read(txnId, from, {
      storedNames: (range) => this.storedNames(range),
      onExpiredKey: (key, expireAtMs) => this.onExpiredKey(key, expireAtMs),
    });
  }

  protected override overlay(): undefined {
    return undefined;
  }

  protected override onExpiredKey(_key: Buffer, expireAtMs: number): void {
    if (expireAtMs > this.lastStampMs) this.waitForClockEntry();
  }

  override onExpiredFields(expiredAtMs: number): void {
    if (expiredAtMs > this.lastStampMs) this.waitForClockEntry();
  }

  private waitForClockEntry(): never {
    throw new PageFault([{ kind: 'clock', untilMs: this.nowMs }]);
  }
}

/**
 * Throws `CrossSlotAccess` if a key may belong to another slot or is locked by a cross-slot transaction. A
 * script that declared its keys has already waited for their locks. Any other script must itself run as a
 * cross-slot transaction.
 */
function requireLocalKeys({ locks, ownership }: SlotState, keys: readonly Buffer[] | 'all'): void {
  const interval = ownership.currentInterval;
  if (interval === undefined) return;
  const isLocalAndUnlocked = (key: Buffer): boolean =>
    containsKey(interval, key) && (locks.isEmpty || !locks.isHeld(toKeyName(key)));
  if (keys === 'all' || !keys.every(isLocalAndUnlocked)) throw new CrossSlotAccess();
}

/** Runs `access` and returns the needs of its page fault, or an empty list if it succeeds. */
function collectNeeds(access: () => void): readonly PageNeed[] {
  try {
    access();
    return [];
  } catch (error) {
    if (error instanceof PageFault) return error.needs;
    throw error;
  }
}

/**
 * Returns true if the state may still contain, and therefore count, keys that have expired by `nowMs`.
 *
 * A hash in which only some fields have expired is also due in the expiry index, but it is not an expired
 * key. Counting keys must not wait for a million fields to be removed.
 */
function mayHoldExpiredKeys(state: SlotState, nowMs: number): boolean {
  const { expiry, classifyExpiry } = state;
  if (expiry.nextMs > nowMs) return false;
  expiry.dropStale(classifyExpiry);
  return expiry.someDue(nowMs, ({ name }: ExpiryEntry) => {
    const cached = state.findHead(name);
    return cached === undefined || (cached !== 'absent' && hasExpired(expiryOf(cached.record), nowMs));
  });
}
