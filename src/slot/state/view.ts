/**
 * The common part of View and Txn (write-txn.ts) over one slot's state, and the View.
 *
 * Expired keys are invisible to both. A Txn removes those that it meets. A View first asks for a clock entry, unless an entry stamped at or
 * after the expiry is applied already. So a key that was once seen as expired stays so on every replica.
 */
import { minOf } from '../../util/lists.js';
import type { ModuleKind } from '../../util/module-kinds.js';
import { keyOf, nameOf } from '../model/key-encoding.js';
import { hasKey, isBefore } from '../model/position.js';
import {
  ForeignKeys,
  type KeyRecord,
  PageFault,
  type PageNeed,
  type RowsKind,
  type ScanPage,
  type ScanPosition,
  type View,
  type Walk,
} from '../model/txn.js';
import type { BodyLimits, Generation } from '../model/value-body.js';
import type { Fields, Items, Sorted, SparseBytes, Stream, Text } from '../model/value-handles.js';
import type { PageNumber, TreePage } from '../tree/tree.js';
import type { Due } from './expiry/expiry-window.js';
import { isDue, nextDeathMs } from './keyspace.js';
import {
  type CachedRecord,
  expiryOf,
  type KeptRecord,
  kindOf,
  textOf,
  toKeyRecord,
} from './pool/cached-record.js';
import type { PageOfGeneration } from './pool/page-pool.js';
import type { FoundPage } from './scan/scan-index.js';
import type { Found } from './scan/scan-index-block.js';
import type { RunRanges } from './scan/scan-index-loader.js';
import type { SlotState } from './slot-state.js';
import { readFields, readItems, readSorted } from './values/collection-handles.js';
import type { PageReader } from './values/paged-collections.js';
import { readSparseBytes } from './values/sparse-bytes.js';
import { isSparse, ZEROS } from './values/sparse-pages.js';
import { readStream } from './values/stream-handles.js';
import { pagesOfTexts, readText } from './values/string-handles.js';
import { untilMsOf } from './watches.js';
import { rowsAt } from './write-set.js';

/** A read of fewer entries ends before peers notice the node's silence. */
const LONG_READ_ENTRIES = 50_000;
const NOTHING: FoundPage = { rows: [], next: undefined };

export abstract class BaseView implements View, PageReader {
  private namedKey: Buffer | undefined;
  private name = '';
  /** Entries of collections that this run walks through. */
  protected entriesRead = 0;
  /** True within `blindly`: stored keys count as absent. */
  private isBlind = false;

  constructor(
    protected readonly state: SlotState,
    readonly nowMs: number,
    private readonly ranges: RunRanges,
  ) {}

  abstract get(key: Buffer): KeyRecord | undefined;
  abstract size(): number;
  /** The run's unpublished changes, which a scan merges in; undefined if there are none. */
  protected abstract overlay(): Iterable<CachedRecord> | undefined;
  /** True when the run has cleared the slot: it sees only its own changes. */
  protected abstract readonly hidesStored: boolean;
  /** Called when an expired key was met. */
  protected abstract metDead(key: Buffer, expireAtMs: number): void;
  abstract metDeadFields(diedMs: number): void;

  shortText(_key: Buffer): string | undefined {
    return undefined;
  }

  prefetch(keys: readonly Buffer[]): void {
    if (this.isBlind || this.state.holdsAll) return;
    const needs: PageNeed[] = [];
    for (const key of keys) if (this.unknown(key)) needs.push({ kind: 'record', key });
    if (needs.length > 0) throw new PageFault(needs);
  }

  watch(keys: readonly Buffer[]): string {
    this.prefetch(keys);
    return this.state.watches.watch(keys.map(nameOf), minOf(keys.map((key) => nextDeathMs(this, key))));
  }

  mark(keys: readonly Buffer[]): string {
    const untilMs = keys.reduce(
      (first, key) => Math.min(first, nextDeathMs(this, key)),
      Number.POSITIVE_INFINITY,
    );
    return `${this.state.watches.mark()}:${untilMs}`;
  }

  isUnchanged(keys: readonly Buffer[], mark: string): boolean {
    const { watches, locks } = this.state;
    const names = keys.map(nameOf);
    return (
      this.nowMs < untilMsOf(mark) &&
      watches.marks.isUnchanged(names, mark) &&
      (locks.isEmpty || !names.some((name) => locks.isHidden(name)))
    );
  }

  isQuiet(mark: string, unit: string): boolean {
    return this.state.watches.marks.isUnchanged(undefined, mark) && !this.state.locks.hidesAny(unit);
  }

  get isByRange(): boolean {
    return this.state.order.isByRange;
  }

  scan(walk: Walk): ScanPage {
    if (this.isBlind) return { keys: [], next: undefined };
    const page = this.hidesStored ? NOTHING : this.state.names.read(walk);
    if ('missing' in page) throw new PageFault([{ kind: 'range', walk: page.missing }]);
    const overlay = this.overlay();
    return this.pageOf(overlay === undefined ? page.rows : this.merge(page, walk, overlay), page.next, walk);
  }

  longLivedKey(): Buffer | undefined {
    const { longestLived, own } = this.state;
    const key = longestLived.name === undefined ? undefined : keyOf(longestLived.name);
    // A split may have moved the key to another slot.
    return key !== undefined && (own.all === undefined || hasKey(own.all, key)) ? key : undefined;
  }

  cursorOf(name: string): number {
    return this.state.order.cursors.of(name);
  }

  nameOfCursor(cursor: number): string | undefined {
    return this.state.order.cursors.find(cursor);
  }

  text(key: Buffer): Text {
    return readText(this, key);
  }

  prefetchTexts(keys: readonly Buffer[]): void {
    const missing = pagesOfTexts(this, keys).filter((at) => this.pageAt(at) === undefined);
    if (missing.length > 0) throw new PageFault(missing.map((at) => ({ kind: 'page', ...at })));
  }

  prefetchMembers(keys: readonly Buffer[]): void {
    // The first step of a walk over all of a collection loads it, a level of its tree at a time.
    const needs = keys.flatMap((key) => needsOf(() => this.membersAt(key)?.all()[Symbol.iterator]().next()));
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

  claim(keys: readonly Buffer[] | 'all'): void {
    claimKeys(this.state, keys);
  }

  blindly<Result>(run: () => Result): Result {
    this.isBlind = true;
    try {
      return run();
    } finally {
      this.isBlind = false;
    }
  }

  rows(names: readonly Buffer[]): readonly (Buffer | undefined)[] {
    return rowsAt(this, names);
  }

  internal(name: string): Buffer | undefined {
    return this.state.internal.get(name);
  }

  internalNames(prefix: string): readonly string[] {
    return [...this.state.internal.namesFrom(prefix)].sort();
  }

  internalBytes(prefix: string): number {
    return this.state.internal.bytesFrom(prefix);
  }

  get limits(): BodyLimits {
    return this.state.options.limits;
  }

  readPage(at: PageOfGeneration): TreePage {
    const page = this.pageAt(at) ?? this.zerosAt(at);
    if (page === undefined) throw new PageFault([{ kind: 'page', ...at }]);
    return page;
  }

  /** A page of zeros, for a page that was never written in a generation that is wholly in memory. */
  private zerosAt({ generation, page }: PageOfGeneration): TreePage | undefined {
    return isSparse(page) && this.holdsAll(generation) ? ZEROS : undefined;
  }

  holdsAll(generation: Generation): boolean {
    return this.state.pages.holdsAll(generation);
  }

  prefetchPages(generation: Generation, pages: readonly PageNumber[]): void {
    const missing = pages.filter((page) => this.pageAt({ generation, page }) === undefined);
    if (missing.length > 0) throw new PageFault(missing.map((page) => ({ kind: 'page', generation, page })));
  }

  willRead(entries: number): void {
    this.entriesRead += entries;
    const { announcedEntries = Number.POSITIVE_INFINITY } = this.ranges;
    if (this.entriesRead >= LONG_READ_ENTRIES && this.entriesRead > announcedEntries)
      throw new PageFault([{ kind: 'silence', entries: this.entriesRead }]);
  }

  /** Handlers ask for one key several times, by the same Buffer: its name is made, and hashed, once. */
  protected nameOf(key: Buffer): string {
    if (key !== this.namedKey) {
      this.namedKey = key;
      this.name = nameOf(key);
    }
    return this.name;
  }

  /** Undefined when memory lacks the page. */
  protected pageAt(at: PageOfGeneration): TreePage | undefined {
    return this.state.pages.find(at);
  }

  protected unknown(key: Buffer): boolean {
    return this.state.find(this.nameOf(key)) === undefined;
  }

  protected stored(key: Buffer, name: string): KeptRecord | undefined {
    if (this.isBlind) return undefined;
    const cached = this.state.find(name);
    if (cached === undefined) throw new PageFault([{ kind: 'record', key }]);
    return cached === 'absent' ? undefined : cached.record;
  }

  protected isPast(expireAtMs: number | undefined): expireAtMs is number {
    return expireAtMs !== undefined && expireAtMs <= this.nowMs;
  }

  /** Merges the stored page with this run's changes, in the order of the walk. */
  private merge({ rows, next }: FoundPage, walk: Walk, overlay: Iterable<CachedRecord>): readonly Found[] {
    const { isBackwards } = walk;
    const from = isBackwards ? (next ?? walk.from) : walk.from;
    const to = isBackwards ? walk.to : (next ?? walk.to);
    const found = new Map(rows.map((row) => [nameOf(row.key), row]));
    for (const cached of overlay) {
      const { name, record } = cached;
      const position = this.state.order.positionOf(cached);
      if (isBefore(position, from) || (to !== undefined && !isBefore(position, to))) continue;
      if (record === undefined) found.delete(name);
      else
        found.set(name, { position, key: keyOf(name), kind: kindOf(record), expireAtMs: expiryOf(record) });
    }
    const inOrder = [...found.values()].sort(this.isByRange ? byName : byHash);
    return isBackwards ? inOrder.reverse() : inOrder;
  }

  private pageOf(
    found: readonly Found[],
    pageNext: ScanPosition | undefined,
    { count, isBackwards }: Walk,
  ): ScanPage {
    const keys: Found[] = [];
    let previous: ScanPosition | undefined;
    for (const one of found) {
      const { key, expireAtMs, position } = one;
      if (keys.length >= count && position !== previous)
        return { keys, next: isBackwards ? previous : position };
      previous = position;
      if (this.isPast(expireAtMs)) this.metDead(key, expireAtMs);
      else keys.push(one);
    }
    return { keys, next: pageNext };
  }
}

function byHash(one: Found, other: Found): number {
  const apart = (one.position as number) - (other.position as number);
  return apart || Buffer.compare(one.key, other.key);
}

function byName(one: Found, other: Found): number {
  return isBefore(one.position, other.position) ? -1 : 1;
}

export class ReadView extends BaseView {
  protected override readonly hidesStored = false;
  /** Keys that the handler found and missed; several accesses to one key in a row count once. */
  found = 0;
  missed = 0;
  private lookedFor: Buffer | undefined;

  /** `stampedMs` is the time of the last entry applied. Keys that were due by then have expired on every replica, removed or not. */
  constructor(
    state: SlotState,
    nowMs: number,
    ranges: RunRanges,
    private readonly stampedMs: number,
  ) {
    super(state, nowMs, ranges);
  }

  get(key: Buffer): KeyRecord | undefined {
    const record = this.live(key);
    return record === undefined ? undefined : toKeyRecord(record);
  }

  override shortText(key: Buffer): string | undefined {
    const record = this.live(key);
    return record === undefined ? undefined : textOf(record);
  }

  private live(key: Buffer): KeptRecord | undefined {
    const record = this.stored(key, this.nameOf(key));
    const expireAtMs = expiryOf(record);
    const isDead = this.isPast(expireAtMs);
    if (isDead) this.metDead(key, expireAtMs);
    const live = isDead ? undefined : record;
    if (key !== this.lookedFor) live === undefined ? this.missed++ : this.found++;
    this.lookedFor = key;
    return live;
  }

  size(): number {
    if (!this.state.expiry.hasBacklog && mayHoldDeadKeys(this.state, this.nowMs)) this.wantClock();
    return this.state.keys;
  }

  protected override overlay(): undefined {
    return undefined;
  }

  protected override metDead(_key: Buffer, expireAtMs: number): void {
    if (expireAtMs > this.stampedMs) this.wantClock();
  }

  override metDeadFields(diedMs: number): void {
    if (diedMs > this.stampedMs) this.wantClock();
  }

  private wantClock(): never {
    throw new PageFault([{ kind: 'clock', untilMs: this.nowMs }]);
  }
}

/**
 * Throws ForeignKeys when a key may lie in another slot, or is locked by a unit over several slots. A script that names its keys beforehand has
 * waited for the locks; any other has to run as a unit, too.
 */
function claimKeys({ locks, own }: SlotState, keys: readonly Buffer[] | 'all'): void {
  const interval = own.all;
  if (interval === undefined) return;
  const isFree = (key: Buffer): boolean =>
    hasKey(interval, key) && (locks.isEmpty || !locks.isHeld(nameOf(key)));
  if (keys === 'all' || !keys.every(isFree)) throw new ForeignKeys();
}

/** Runs the access, and returns the needs of its page fault; none if it succeeds. */
function needsOf(access: () => void): readonly PageNeed[] {
  try {
    access();
    return [];
  } catch (thrown) {
    if (thrown instanceof PageFault) return thrown.needs;
    throw thrown;
  }
}

/**
 * Checks whether a state may still hold, and so count, keys that have expired by a given time.
 *
 * A hash of which only some fields have expired is due as well, but is no expired key: a
 * count of keys must not wait until a million fields are removed.
 */
function mayHoldDeadKeys(state: SlotState, nowMs: number): boolean {
  const { expiry, judgeDue } = state;
  if (expiry.nextMs > nowMs) return false;
  expiry.tidy(judgeDue);
  return expiry.someDue(nowMs, ({ name }: Due) => {
    const cached = state.find(name);
    return cached === undefined || (cached !== 'absent' && isDue(expiryOf(cached.record), nowMs));
  });
}
