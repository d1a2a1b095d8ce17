/**
 * The local write transaction that command handlers use. It covers one pipelined command, or all commands of
 * an atomic batch, on one slot (a shard).
 *
 * A handler can stop halfway: it may fail, or throw `PageFault` because it needs data that is not in memory,
 * in which case it is run again after the load. Changes are therefore buffered until `commit` applies them to
 * the slot's in-memory state, and a discarded attempt leaves no trace. Reads see the buffered changes first.
 *
 * The transaction buffers three kinds of data:
 * - *Records*: one per key, with its type, expiry and value. They are indexed by *name*, the key as a latin1
 *   string.
 * - *Pages*: the parts of a large value. They are stored under the value's *generation*, an id to which its
 *   record refers and which is never reused. Pages that no written record refers to, for example because the
 *   transaction later deleted the key, are never committed.
 * - *Internal records*: replicated bookkeeping, such as locks, that clients cannot see.
 */

import {
  FEATURE_LEVEL,
  LOCAL_CURSORS_LEVEL,
  MEASURED_TRIMS_LEVEL,
  MEMBER_REBUILD_LEVEL,
  PATTERN_CLAIMS_LEVEL,
  RANGE_CHECK_LEVEL,
  TABLE_LIMITS_LEVEL,
  UNCHANGED_HASH_WRITES_LEVEL,
} from '../../cluster/features.js';
import { invariant } from '../../util/assert.js';
import { unpooledCopy } from '../../util/bytes.js';
import type { ModuleKind } from '../../util/data-types.js';
import type { InternalChanges } from '../model/internal-records.js';
import { fromKeyName } from '../model/key-encoding.js';
import { positionOfKey } from '../model/position.js';
import {
  type CursorNames,
  type KeyChange,
  type KeyHead,
  type KeyRecord,
  type KeySummary,
  type Notice,
  PageFault,
  type RowsKind,
  type Savepoint,
  type Txn,
} from '../model/txn.js';
import { createGeneration, type Generation } from '../model/value-body.js';
import type {
  EditableFields,
  EditableItems,
  EditableSorted,
  EditableSparseBytes,
  EditableStream,
  EditableText,
} from '../model/value-handles.js';
import type { PageNumber, TreePage } from '../tree/tree.js';
import {
  type CompactRecord,
  expiresWithFields,
  expiryOf,
  generationOf,
  headOf,
  recordKind,
  toKeyRecord,
} from './pool/cached-record.js';
import type { PageId } from './pool/page-pool.js';
import type { LoadProgress } from './scan/scan-index-loader.js';
import { WrittenKeys } from './scan/written-keys.js';
import type { SlotState } from './slot-state.js';
import { TxnPageWrites } from './txn-page-writes.js';
import { TxnWrites } from './txn-writes.js';
import { editFields, editItems, editSorted, removeExpiredFields } from './values/collection-handles.js';
import { copyKey } from './values/copy-key.js';
import type { PageWriter } from './values/paged-collections.js';
import { editSparseBytes } from './values/sparse-bytes.js';
import { editStream } from './values/stream-handles.js';
import { editText, writeLongString } from './values/string-handles.js';
import { BaseView } from './view.js';
import { applyWriteSet, type WriteSet, type WrittenRecord } from './write-set.js';

/**
 * Numbers the generations that one log entry creates, across all of its commands. A generation is identified
 * by the entry's index and an ordinal, so every replica assigns the same ids. See `slot/model/page-keys.ts`.
 */
export interface GenerationCounter {
  readonly index: number;
  /**
   * Number of generations that the entry's committed transactions have created, which is the next ordinal.
   */
  allocated: number;
}

/** A transaction looks for replaced values after this many page writes, so small ones never do. */
const SWEEP_PAGE_WRITES = { min: 64, perRecord: 0.25 };

export class WriteTxn extends BaseView implements Txn, PageWriter {
  /** Buffered records by name. An undefined record means that the key was deleted. */
  protected writes = new TxnWrites();
  private writtenKeys: WrittenKeys | undefined;
  /** Buffered page writes. Allocated lazily, because most commands have none. */
  protected pageWrites: TxnPageWrites | undefined;
  /** Buffered writes to internal records. Allocated lazily, because most commands have none. */
  protected internalWrites: TxnWrites<Buffer> | undefined;
  /**
   * Number of generations that this attempt has created. Only `commit` adds it to the entry's counter, so a
   * retry gets the same ids.
   */
  private generationsAllocated = 0;
  /** The Pub/Sub messages and keyspace events that the transaction publishes. */
  readonly notices: Notice[] = [];
  /** True after `clear` (FLUSHALL or FLUSHDB). The committed keys are then invisible to this transaction. */
  private cleared = false;
  /** The names whose writes `clear` has discarded. They still count as changed for WATCH. */
  protected discarded: Set<string> | undefined;
  /** True after a cross-slot transaction's flush, which deletes the keys one by one instead of clearing the slot. */
  dropsIndexes = false;
  /** The net change in the slot's key count. */
  protected sizeChange = 0;
  private cursors: CursorNames | undefined;

  constructor(
    state: SlotState,
    nowMs: number,
    override readonly progress: LoadProgress,
    private readonly generationCounter: GenerationCounter,
    /** Whether any client subscribes to keyspace events. */
    private readonly keyspaceEventsEnabled = false,
    readonly featureLevel = FEATURE_LEVEL,
  ) {
    super(state, nowMs, progress);
  }

  override get isCleared(): boolean {
    return this.cleared;
  }

  get writesUnchangedHashes(): boolean {
    return this.featureLevel >= UNCHANGED_HASH_WRITES_LEVEL;
  }

  override get avoidsLocalState(): boolean {
    return this.featureLevel >= LOCAL_CURSORS_LEVEL;
  }

  get scriptCursors(): CursorNames | undefined {
    if (this.avoidsLocalState) this.cursors ??= this.state.order.cursors.forScript();
    return this.cursors;
  }

  get measuresTrims(): boolean {
    return this.featureLevel >= MEASURED_TRIMS_LEVEL;
  }

  get rebuildsMembers(): boolean {
    return this.featureLevel >= MEMBER_REBUILD_LEVEL;
  }

  get recordsSizes(): boolean {
    return this.featureLevel >= TABLE_LIMITS_LEVEL;
  }

  head(key: Buffer): KeyHead | undefined {
    return headOf(this.liveRecord(key, this.keyName(key), true));
  }

  get(key: Buffer): KeyRecord | undefined {
    const record = this.liveRecord(key, this.keyName(key));
    return record === undefined ? undefined : toKeyRecord(record);
  }

  put(key: Buffer, record: KeyRecord): void {
    const name = this.keyName(key);
    if (!this.exists(key, name)) this.sizeChange++;
    const isLong =
      record.kind === 'string' &&
      Buffer.isBuffer(record.value) &&
      record.value.length > this.limits.stringBytesMax;
    this.write(name, isLong ? { ...record, value: writeLongString(this, key, record.value) } : record);
  }

  delete(key: Buffer): boolean {
    const name = this.keyName(key);
    if (!this.exists(key, name)) return false;
    this.remove(name);
    return true;
  }

  /** Counts as a change for WATCH even if the key is absent, as when a transaction has created it and deleted it again. */
  writeDeletion(key: Buffer): void {
    if (!this.delete(key)) this.write(this.keyName(key), undefined);
  }

  copy(from: Buffer, to: Buffer): boolean {
    return copyKey(this, from, to);
  }

  editText(key: Buffer): EditableText {
    return editText(this, key);
  }

  editFields(key: Buffer, kind: 'hash' | 'set'): EditableFields {
    return editFields(this, key, kind);
  }

  editSorted(key: Buffer): EditableSorted {
    return editSorted(this, key);
  }

  editItems(key: Buffer): EditableItems {
    return editItems(this, key);
  }

  editStream(key: Buffer, kind?: RowsKind): EditableStream {
    return editStream(this, key, kind);
  }

  editSparseBytes(key: Buffer, kind: ModuleKind): EditableSparseBytes {
    return editSparseBytes(this, key, kind);
  }

  override internal(name: string): Buffer | undefined {
    return this.internalWrites?.has(name) ? this.internalWrites.get(name) : super.internal(name);
  }

  override internalNames(prefix: string): readonly string[] {
    const names = new Set(super.internalNames(prefix));
    this.internalWrites?.forEach((value, name) => {
      if (value === undefined) names.delete(name);
      else if (name.startsWith(prefix)) names.add(name);
    });
    return [...names].sort();
  }

  override internalBytes(prefix: string): number {
    let bytes = super.internalBytes(prefix);
    this.internalWrites?.forEach((value, name) => {
      if (name.startsWith(prefix)) bytes += (value?.length ?? 0) - (super.internal(name)?.length ?? 0);
    });
    return bytes;
  }

  putInternal(name: string, value: Buffer | undefined, isShortLived = false): void {
    this.internalWrites ??= new TxnWrites();
    // Copy the value, because it may be a slice of a much larger request buffer.
    this.internalWrites.set(name, isShortLived ? value : value && unpooledCopy(value));
  }

  publish(notice: Notice): void {
    this.notices.push(notice);
  }

  trackChanges(): (() => readonly KeyChange[]) | undefined {
    if (!this.keyspaceEventsEnabled) return undefined;
    const { writes } = this;
    const savepoint = writes.savepoint();
    const listChanges = (): readonly KeyChange[] => {
      const before = new Map<string, CompactRecord | undefined>();
      for (const { name, wasSet, record } of writes.replacedSince(savepoint))
        if (!before.has(name)) before.set(name, wasSet ? record : this.committedRecord(name));
      writes.release(savepoint);
      return Array.from(before, ([name, record]) => ({
        key: fromKeyName(name),
        before: summarizeKey(record),
        after: summarizeKey(writes.get(name)),
      }));
    };
    // `clear` replaces `writes`. After a command that cleared the slot, there are no individual keys to
    // report.
    return () => (writes === this.writes ? listChanges() : []);
  }

  /** Visits the written keys. In the meantime, expired data is visible, and reading it does not delete it. */
  forEachWrittenKey(visit: (name: string) => void): void {
    const { nowMs } = this;
    this.nowMs = 0;
    try {
      this.writes.forEach((_record, name) => void visit(name));
    } finally {
      this.nowMs = nowMs;
    }
  }

  protected committedRecord(name: string): CompactRecord | undefined {
    const cached = this.cleared ? undefined : this.state.findHead(name);
    return cached === 'absent' ? undefined : cached?.record;
  }

  clear(): void {
    this.discarded ??= new Set();
    this.writes.forEach((_record, name) => void this.discarded!.add(name));
    this.writes = new TxnWrites();
    this.pageWrites = undefined;
    this.cleared = true;
    this.sizeChange = -this.state.keys;
  }

  size(): number {
    return this.state.keys + this.sizeChange;
  }

  newGeneration(key: Buffer): Generation {
    const ordinal = this.generationCounter.allocated + this.generationsAllocated++;
    return createGeneration(this.generationCounter.index, ordinal, positionOfKey(key, this.isByRange));
  }

  override isFullyCached(generation: Generation): boolean {
    return this.isNew(generation) || super.isFullyCached(generation);
  }

  writePage(pageId: PageId, content: TreePage | undefined, newFrom: PageNumber): void {
    this.pageWrites ??= new TxnPageWrites();
    this.pageWrites.write(pageId, content, newFrom);
  }

  /**
   * A leader logs its range before any command, unless its slot is the table's only one. A range that is not
   * in the log therefore comes from a later topology, and must not affect the replay.
   */
  override claimKeys(keys: readonly Buffer[] | 'all'): void {
    if (this.state.ownership.isLogged || this.featureLevel < RANGE_CHECK_LEVEL) super.claimKeys(keys);
  }

  override claimPattern(pattern: Buffer): void {
    if (this.featureLevel >= PATTERN_CLAIMS_LEVEL) super.claimPattern(pattern);
    else this.claimKeys([pattern]);
  }

  savepoint(): Savepoint {
    const { cleared, dropsIndexes, sizeChange, writes, pageWrites, internalWrites } = this;
    const noticeCount = this.notices.length;
    const ofRecords = writes.savepoint();
    const ofPages = pageWrites?.savepoint();
    const ofInternals = internalWrites?.savepoint();
    return {
      release: () => {
        writes.release(ofRecords);
        pageWrites?.release(ofPages!);
        internalWrites?.release(ofInternals!);
        this.dropReplacedPages();
      },
      rollBack: () => {
        writes.rollBackTo(ofRecords);
        this.writtenKeys?.onRolledBack();
        pageWrites?.rollBackTo(ofPages!);
        internalWrites?.rollBackTo(ofInternals!);
        this.notices.length = noticeCount;
        Object.assign(this, { cleared, dropsIndexes, sizeChange, writes, pageWrites, internalWrites });
      },
    };
  }

  /**
   * Frees the large values that the transaction has written and then replaced. This is safe only between commands, when
   * every value has its record. Finding them visits all records, which is amortized over the page writes.
   */
  private dropReplacedPages(): void {
    const { pageWrites, writes } = this;
    const { min, perRecord } = SWEEP_PAGE_WRITES;
    if (pageWrites !== undefined && pageWrites.recentWrites > min + perRecord * writes.size)
      pageWrites.retainOnly(this.referencedGenerations());
  }

  /** Resets the transaction for the next command, discarding any uncommitted changes. */
  reset(): void {
    this.entriesRead = 0;
    this.pagesMissed = 0;
    this.writes.clear();
    this.writtenKeys = undefined;
    this.pageWrites = undefined;
    this.internalWrites = undefined;
    this.generationsAllocated = 0;
    if (this.notices.length > 0) this.notices.length = 0;
    this.cleared = false;
    this.discarded = undefined;
    this.dropsIndexes = false;
    this.sizeChange = 0;
    this.cursors = undefined;
  }

  /**
   * Returns the changes that `commit` would apply, as a *write set*. A transaction logs it in the slot that owns
   * the keys, which passes it to `applyWriteSet`.
   */
  toWriteSet(): WriteSet {
    const records: WrittenRecord[] = [];
    this.writes.forEach((record, name) => void records.push([name, record]));
    const liveGenerations = this.referencedGenerations();
    const generations = [...(this.pageWrites?.all ?? [])].filter(({ generation }) =>
      liveGenerations.has(generation.name),
    );
    return { records, generations, dropsIndexes: this.dropsIndexes };
  }

  applyWriteSet(writeSet: Buffer): void {
    this.dropsIndexes = applyWriteSet(this, writeSet, this.nowMs).dropsIndexes;
  }

  replayAt(timeMs: number, run: () => void): void {
    const { nowMs } = this;
    const noticeCount = this.notices.length;
    this.nowMs = timeMs;
    try {
      run();
    } finally {
      this.nowMs = nowMs;
      this.notices.length = noticeCount;
    }
  }

  /**
   * Applies the buffered changes to the slot's state. If `touchesWatches` is set, they count as modifications
   * for WATCH.
   *
   * It performs a pending `clear` first, and then applies ("publishes") the records, the pages that those
   * records refer to, and the internal records. A later checkpoint writes them to the storage engine.
   */
  commit(touchesWatches = true): void {
    if (this.cleared) {
      this.state.clear();
      for (const name of this.discarded!) this.state.watches.touch(name);
    }
    const liveGenerations = this.referencedGenerations();
    this.state.publishAll(this.writes, liveGenerations, touchesWatches);
    if (this.pageWrites !== undefined) this.publishPages(this.pageWrites, liveGenerations);
    if (this.internalWrites !== undefined) this.publishInternals(this.internalWrites.asMap());
    this.generationCounter.allocated += this.generationsAllocated;
  }

  private publishInternals(internalWrites: InternalChanges): void {
    const { internal, locks, ownership } = this.state;
    this.state.publishInternal(internalWrites);
    ownership.applyChanges(internalWrites, internal);
    if (locks.applyChanges(internalWrites)) this.state.onLocksReleased();
  }

  /** Returns the names of the generations that the written records refer to. */
  private referencedGenerations(): ReadonlySet<string> {
    let liveGenerations: Set<string> | undefined;
    this.writes.forEach((record) => {
      const generation = generationOf(record);
      if (generation !== undefined) liveGenerations = (liveGenerations ?? new Set()).add(generation.name);
    });
    return liveGenerations ?? NO_GENERATIONS;
  }

  private publishPages(pageWrites: TxnPageWrites, liveGenerations: ReadonlySet<string>): void {
    for (const { generation, newFrom, pages } of pageWrites.all) {
      if (!liveGenerations.has(generation.name)) continue;
      if (this.isNew(generation)) this.state.pages.addGeneration(generation);
      this.state.pages.publish(generation, pages, newFrom);
    }
  }

  protected override pageAt(pageId: PageId): TreePage | undefined {
    const pages = this.pageWrites?.pagesOf(pageId.generation.name);
    const content = pages?.get(pageId.page);
    if (content === undefined && pages?.has(pageId.page))
      invariant(false, 'read of a page that this transaction has freed', {
        ...pageId.generation,
        page: pageId.page,
      });
    return content ?? super.pageAt(pageId);
  }

  protected override overlay(): WrittenKeys | undefined {
    const { writes } = this;
    if (writes.size === 0) return undefined;
    if (this.writtenKeys?.writes !== writes) this.writtenKeys = new WrittenKeys(writes, this.state.order);
    return this.writtenKeys;
  }

  protected override needsLoad(key: Buffer, isHeadEnough: boolean): boolean {
    return !this.cleared && !this.writes.has(this.keyName(key)) && super.needsLoad(key, isHeadEnough);
  }

  protected override onExpiredKey(key: Buffer): void {
    // A scan may find a key whose record is not in memory, and a deletion can be committed only once the
    // record is loaded.
    if (this.needsLoad(key, true)) throw new PageFault([{ kind: 'record', key }]);
    this.remove(this.keyName(key));
  }

  /**
   * Does nothing. Later entries remove expired fields (`slot/apply/entry-execution.ts`), and every access
   * skips them until then.
   */
  override onExpiredFields(_expiredAtMs: number): void {}

  removeExpiredFields(key: Buffer, limit: number): number {
    return removeExpiredFields(this, key, limit);
  }

  /** Returns true if this transaction created the generation. */
  protected isNew({ index, ordinal }: Generation): boolean {
    return index === this.generationCounter.index && ordinal >= this.generationCounter.allocated;
  }

  private exists(key: Buffer, name: string): boolean {
    return this.liveRecord(key, name, true) !== undefined;
  }

  protected liveRecord(key: Buffer, name: string, isHeadEnough = false): CompactRecord | undefined {
    const record = this.currentRecord(key, name, isHeadEnough);
    if (!this.isExpired(expiryOf(record))) return record;
    this.onExpiredKey(key);
    return undefined;
  }

  private currentRecord(key: Buffer, name: string, isHeadEnough: boolean): CompactRecord | undefined {
    const written = this.writes.get(name);
    this.progress.restarts?.onRecord(name, written);
    if (written !== undefined || this.writes.has(name)) return written;
    return this.cleared ? undefined : this.storedRecord(key, name, isHeadEnough);
  }

  private remove(name: string): void {
    this.write(name, undefined);
    this.sizeChange--;
  }

  protected write(name: string, record: KeyRecord | undefined): void {
    this.writes.set(name, record);
  }
}

const NO_GENERATIONS: ReadonlySet<string> = new Set();

function summarizeKey(record: CompactRecord | undefined): KeySummary | undefined {
  if (record === undefined) return undefined;
  return {
    kind: recordKind(record),
    expireAtMs: expiryOf(record),
    expiresWithFields: expiresWithFields(record),
  };
}
