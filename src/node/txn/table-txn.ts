/**
 * The storage transaction on which a batch runs its commands for one table. It presents the keys of all slots as if they
 * were in one, so that the ordinary command handlers run on it, and buffers their changes. It is never applied.
 * `node/txn/build-parts.ts` turns it into one part for each slot.
 *
 * A key's changes can be logged as *effects* if only commands without other keys and without random numbers made them.
 * Repeating those commands on the same state at the same time gives the same rows.
 *
 * The pages of a large value must be in the slot of its key, so a value that moves to another slot is copied.
 */
import type { TableInfo } from '../../cluster/topology.js';
import { CommandError } from '../../commands/core/command-spec.js';
import { HASH_SLOTS } from '../../slot/model/hash-slot.js';
import { isBefore } from '../../slot/model/position.js';
import type { Argv } from '../../slot/model/state-machine.js';
import { groupIdAt, groupIdOfKey, intervalOf, slotAfter, slotOf } from '../../slot/model/table-layout.js';
import {
  ANY_KEY,
  type CopyIntoOptions,
  CrossSlotAccess,
  type KeyRecord,
  type Notice,
  PageFault,
  type PageNeed,
  type Savepoint,
  type ScanPage,
  type ScanPosition,
  type ScanRange,
  type Surroundings,
  WriteAttempted,
} from '../../slot/model/txn.js';
import type { Generation } from '../../slot/model/value-body.js';
import { ExpiringHash } from '../../slot/state/expiry/expiring-hash.js';
import {
  type CompactRecord,
  expiryOf,
  generationOf,
  minDefined,
  nextExpiryOf,
  shortStringOf,
} from '../../slot/state/pool/cached-record.js';
import type { PageId } from '../../slot/state/pool/page-pool.js';
import type { ScanIndexPage } from '../../slot/state/scan/scan-index.js';
import { LoadProgress } from '../../slot/state/scan/scan-index-loader.js';
import type { SlotState } from '../../slot/state/slot-state.js';
import { TxnWrites } from '../../slot/state/txn-writes.js';
import { copyRecord } from '../../slot/state/values/copy-key.js';
import { openToRead } from '../../slot/state/values/open-body.js';
import type { PageWriter } from '../../slot/state/values/paged-collections.js';
import { WriteTxn } from '../../slot/state/write-txn.js';
import type { PageNumber, TreePage } from '../../slot/tree/tree.js';
import { pushAll, sumOf } from '../../util/lists.js';
import {
  type Buffering,
  effectBytes,
  nameBytes,
  noticeBytes,
  pageBytes,
  recordBytes,
} from './batch-memory.js';
import type { AttemptJournal } from './journal.js';
import { KeyReads } from './key-reads.js';
import type { Participant, Participants } from './participant.js';

/** A generation is numbered by the entry that creates it, so a new one has this placeholder (`slot/state/write-set.ts`). */
const NO_ENTRY = 0;
/** A scan that returns no keys. It stands for a need of the whole table. */
const WHOLE_TABLE: ScanRange = { from: 0, count: 0 };
/** In a table that is sharded by hash, a scan position is the hash slot times this, plus a second hash. */
const POSITIONS_PER_HASH = 2 ** 32;
/** Beyond this, a key's rows are logged, so that overwriting a value many times takes bounded memory. */
const KEY_EFFECT_BYTES_MAX = 32 << 20;
const NO_TXNS: readonly TableTxn[] = [];
const CLEAR_BATCH_KEYS = 1000;
const NEEDS_UPGRADE = 'ERR the command cannot run in a cross-slot transaction until all nodes are upgraded';

export interface TableTxnDeps {
  readonly table: TableInfo;
  /** A state without keys, which supplies the table's settings, SCAN cursors and internal records. */
  readonly state: SlotState;
  readonly participants: Participants;
  readonly nowMs: number;
  /** If set, the first change throws `WriteAttempted`. */
  readonly isReadOnly: boolean;
  readonly keyspaceEventsEnabled: boolean;
  readonly featureLevel: number;
  readonly journal: AttemptJournal;
  /** Returns the storage transaction of the same attempt for another table. */
  txnForTable(tableId: number): TableTxn;
}

/** A page fault that identifies the table whose data is not loaded. */
export class TableFault extends PageFault {
  constructor(
    readonly tableId: number,
    needs: readonly PageNeed[],
  ) {
    super(needs, true);
  }
}

/** An internal record of this slot is not loaded, or is locked. */
export class InternalFault extends PageFault {
  constructor(
    readonly groupId: number,
    readonly name: string,
  ) {
    super([{ kind: 'range', scanRange: WHOLE_TABLE }], true);
  }
}

export class TableTxn extends WriteTxn implements Buffering {
  /** If set, scripts may access only this slot, as on the cluster port. */
  confinedTo: number | undefined;
  readonly reads = new KeyReads();
  readsWholeTable = false;
  /** Keyspace hits and misses. */
  hits = 0;
  misses = 0;
  /** The commands that have changed their only key, in order. */
  effects: { readonly name: string; readonly argv: Argv }[] = [];
  /** The keys that something other than an effect has changed. It need not shrink in a rollback. A `Set` would intern each name. */
  readonly needRows = new TxnWrites<true>();
  addedBytes = 0;
  surroundings: Surroundings | undefined;
  /** The other tables that the current script has flushed. Only its own table follows its savepoints. */
  private flushed: readonly TableTxn[] | undefined;
  /** The size of each key's effects, counted only once the batch is large. */
  private readonly lateEffectBytes = new Map<string, number>();
  private hasWritten = false;
  private effect: { readonly name: string; hasWritten: boolean } | undefined;
  private lastRead: { key: Buffer; participant: Participant } | undefined;
  /** The keys that the command is about to read. They are looked at only once one is missing. */
  private expected: { readonly keys: readonly Buffer[]; readonly areHeadsEnough: boolean } | undefined;

  constructor(private readonly deps: TableTxnDeps) {
    const generations = { index: NO_ENTRY, allocated: 0 };
    super(
      deps.state,
      deps.nowMs,
      new LoadProgress(),
      generations,
      deps.keyspaceEventsEnabled,
      deps.featureLevel,
    );
  }

  get table(): TableInfo {
    return this.deps.table;
  }

  get journal(): AttemptJournal {
    return this.deps.journal;
  }

  get changedInternals(): readonly (readonly [string, Buffer | undefined])[] {
    return this.internalWrites === undefined ? [] : [...this.internalWrites.asMap()];
  }

  /** Returns true if an earlier transaction of the batch may have changed the key. */
  hasChanged(name: string): boolean {
    return this.isCleared || this.writes.has(name);
  }

  /** Returns true if a command has tried to change something since the last call. */
  takeWrites(): boolean {
    const { hasWritten } = this;
    this.hasWritten = false;
    return hasWritten;
  }

  measureBytes(): number {
    let bytes = sumOf(this.effects, ({ argv }) => effectBytes(argv)) + sumOf(this.notices, noticeBytes);
    this.writes.forEach((record, name) => {
      bytes += recordBytes(name, record);
    });
    for (const { pages } of this.pageWrites?.all ?? [])
      for (const page of pages.values()) bytes += pageBytes(page);
    this.reads.removeRepeats();
    for (const names of [...this.reads.byGroup.values(), this.discarded ?? []])
      for (const name of names) bytes += nameBytes(name);
    for (let at = 0; at < this.needRows.size; at++) bytes += nameBytes(this.needRows.nameAt(at));
    return bytes;
  }

  // Reads.

  override storedRecord(key: Buffer, name: string, isHeadEnough = false): CompactRecord | undefined {
    if (this.isDryRun) return undefined;
    const isRepeated = key === this.lastRead?.key;
    const participant = isRepeated ? this.lastRead!.participant : this.startRead(key, name, isHeadEnough);
    const record = participant.record(key, name, isHeadEnough);
    if (participant.stampMs > this.nowMs) this.checkExpiry(record, participant.stampMs);
    if (!isRepeated) record === undefined ? this.misses++ : this.hits++;
    return record;
  }

  /** A client may already have seen the key, or one of its fields, as expired. The transaction then needs a later time. */
  private checkExpiry(record: CompactRecord | undefined, stampMs: number): void {
    if ((nextExpiryOf(record) ?? Number.POSITIVE_INFINITY) > stampMs || this.isExpired(expiryOf(record)))
      return;
    const isHash = typeof record === 'object' && record.kind === 'hash';
    const expiring = isHash ? openToRead(record.body, false, this).expiring : undefined;
    const untilMs = minDefined(
      expiryOf(record),
      expiring && new ExpiringHash(expiring, this.nowMs).nextExpiryMs,
    );
    if (untilMs !== undefined && untilMs <= stampMs) throw new PageFault([{ kind: 'clock', untilMs }]);
  }

  /** Reads an internal record that a transaction may be changing, by default in the first slot. */
  internalInSlot(name: string, groupId = this.table.groups[0]!.groupId): Buffer | undefined {
    if (this.internalWrites?.has(name)) return this.internalWrites.get(name);
    const found = this.deps.participants.find(groupId)?.internal?.(name);
    if (found === undefined) throw new InternalFault(groupId, name);
    if (!this.deps.isReadOnly) this.reads.addGroup(groupId);
    return found.value;
  }

  private startRead(key: Buffer, name: string, headOnly: boolean): Participant {
    const groupId = groupIdOfKey(this.table, key);
    const participant = this.deps.participants.find(groupId);
    // Without grants, a slot that is not available now will not be.
    if (
      participant === undefined
        ? !this.deps.isReadOnly
        : this.expected && !participant.hasRecord(name, headOnly)
    )
      this.requireExpected();
    if (participant === undefined) throw new PageFault([{ kind: 'record', key, headOnly }]);
    if (!this.deps.isReadOnly) this.noteRead(groupId, name);
    this.lastRead = { key, participant };
    return participant;
  }

  override prefetch(keys: readonly Buffer[], areHeadsEnough = false): void {
    if (!this.isDryRun) this.expected = { keys, areHeadsEnough };
  }

  private requireExpected(): void {
    const { expected } = this;
    this.expected = undefined;
    if (expected !== undefined) super.prefetch(expected.keys, expected.areHeadsEnough);
  }

  noteRead(groupId: number, name: string): void {
    this.addedBytes += nameBytes(name);
    this.reads.add(groupId, name);
  }

  override shortText(key: Buffer): string | undefined {
    const record = this.liveRecord(key, this.keyName(key));
    return record === undefined ? undefined : shortStringOf(record);
  }

  protected override needsLoad(key: Buffer, isHeadEnough: boolean): boolean {
    const name = this.keyName(key);
    if (this.isCleared || this.writes.has(name)) return false;
    return this.participantOf(key)?.hasRecord(name, isHeadEnough) !== true;
  }

  protected override committedRecord(name: string): CompactRecord | undefined {
    return this.isCleared ? undefined : this.storedRecord(Buffer.from(name, 'latin1'), name, true);
  }

  override readPage(page: PageId): TreePage {
    if (this.isNew(page.generation)) return super.readPage(page);
    return this.pageAt(page) ?? this.participantOfPages(page.generation, [page]).readPage(page);
  }

  protected override loadOrFault(missing: readonly PageId[]): void {
    const needs: PageNeed[] = [];
    for (const pages of Map.groupBy(missing, ({ generation }) => generation.name).values()) {
      const { generation } = pages[0]!;
      try {
        this.participantOfPages(generation, pages).prefetchPages(
          generation,
          pages.map(({ page }) => page),
        );
      } catch (error) {
        if (!(error instanceof PageFault)) throw error;
        pushAll(needs, error.needs);
      }
    }
    if (needs.length > 0) throw new PageFault(needs);
  }

  override isFullyCached(generation: Generation): boolean {
    if (this.isNew(generation)) return true;
    const groupId = groupIdAt(this.table, generation.originPosition);
    return this.deps.participants.find(groupId)?.isFullyCached(generation) === true;
  }

  /** Continues with the next slot until the page is full. */
  override storedNames(range: ScanRange): ScanIndexPage {
    this.storedKeyCount();
    const found: ScanIndexPage['rows'][number][] = [];
    for (let rest = range; ;) {
      const slot = slotOfRange(this.table, rest);
      const [start, end] = scanBoundsOf(this.table, slot);
      const from = isBefore(rest.from, start) ? start : rest.from;
      const endsHere = end === undefined || (rest.to !== undefined && !isBefore(end, rest.to));
      const participant = this.deps.participants.find(this.table.groups[slot]!.groupId)!;
      const { rows, next } = participant.names({ ...rest, from, to: endsHere ? rest.to : end });
      pushAll(found, rows);
      const isLastSlot = range.isBackwards ? from === rest.from : endsHere;
      if (next !== undefined || isLastSlot) return { rows: found, next };
      const count = range.count - found.length;
      if (count <= 0) return { rows: found, next: range.isBackwards ? from : end };
      rest = range.isBackwards ? { ...rest, count, to: from } : { ...rest, count, from: end! };
    }
  }

  override size(): number {
    return (this.isCleared ? 0 : this.storedKeyCount()) + this.sizeChange;
  }

  private storedKeyCount(): number {
    let count = 0;
    for (const { groupId } of this.table.groups) {
      const keys = this.deps.participants.find(groupId)?.keyCount;
      if (keys === undefined) throw new PageFault([{ kind: 'range', scanRange: WHOLE_TABLE }]);
      count += keys;
    }
    this.readsWholeTable = true;
    return count;
  }

  override touch(key: Buffer): void {
    const name = this.keyName(key);
    const participant = this.state.accesses && this.participantOf(key);
    if (participant?.hasRecord(name, true) && participant.record(key, name, true) !== undefined)
      this.state.accesses!.onUsed(name, key, false);
  }

  private participantOf(key: Buffer): Participant | undefined {
    if (key === this.lastRead?.key) return this.lastRead.participant;
    return this.deps.participants.find(groupIdOfKey(this.table, key));
  }

  private participantOfPages(generation: Generation, pages: readonly PageId[]): Participant {
    const participant = this.deps.participants.find(groupIdAt(this.table, generation.originPosition));
    if (participant === undefined) throw new PageFault(pages.map((page) => ({ kind: 'page', ...page })));
    return participant;
  }

  /** Only this node runs the commands, so they may use any cursor that it remembers. */
  override get avoidsLocalState(): boolean {
    return false;
  }

  override claimKeys(keys: readonly Buffer[] | 'all'): void {
    const { confinedTo, table } = this;
    if (confinedTo === undefined || table.slots === 1) return;
    if (keys === 'all' || keys.some((key) => groupIdOfKey(table, key) !== confinedTo))
      throw new CrossSlotAccess();
  }

  // Writes.

  runEffect<Result>(key: Buffer, argv: Argv, run: () => Result): Result {
    const effect = { name: this.keyName(key), hasWritten: false };
    this.effect = effect;
    try {
      const result = run();
      if (effect.hasWritten && !this.needRows.has(effect.name)) this.addEffect(effect.name, argv);
      return result;
    } finally {
      this.effect = undefined;
    }
  }

  private addEffect(name: string, argv: Argv): void {
    const bytes = effectBytes(argv);
    this.effects.push({ name, argv });
    this.addedBytes += bytes;
    if (this.addedBytes < KEY_EFFECT_BYTES_MAX) return;
    const total = (this.lateEffectBytes.get(name) ?? 0) + bytes;
    this.lateEffectBytes.set(name, total);
    if (total > KEY_EFFECT_BYTES_MAX) this.needRows.set(name, true);
  }

  /** Must be called whenever a command draws a random number. */
  onRandom(): void {
    if (this.effect !== undefined) this.needRows.set(this.effect.name, true);
  }

  protected override write(name: string, record: KeyRecord | undefined): void {
    if (this.deps.isReadOnly) throw new WriteAttempted();
    this.hasWritten = true;
    if (name === this.effect?.name) this.effect.hasWritten = true;
    else this.needRows.set(name, true);
    this.addedBytes += recordBytes(name, record);
    super.write(name, record);
  }

  override writePage(pageId: PageId, content: TreePage | undefined, newFrom: PageNumber): void {
    this.addedBytes += pageBytes(content);
    super.writePage(pageId, content, newFrom);
  }

  /** The expiry is in the slot's log already, or else the deletion puts it there. */
  protected override onExpiredKey(key: Buffer): void {
    if (!this.deps.isReadOnly) return super.onExpiredKey(key);
    const expireAtMs = expiryOf(this.storedRecord(key, this.keyName(key), true))!;
    if (expireAtMs > this.lastRead!.participant.stampMs) throw new WriteAttempted();
  }

  /** Unless the slot's log has passed the expiry, the transaction logs a part there, whose stamp does. */
  override onExpiredFields(expiredAtMs: number): void {
    if (expiredAtMs <= (this.lastRead?.participant.stampMs ?? 0)) return;
    if (this.deps.isReadOnly) throw new WriteAttempted();
    this.hasWritten ||= this.deps.participants.logsEffects;
  }

  override publish(notice: Notice): void {
    if (this.deps.isReadOnly) throw new WriteAttempted();
    this.addedBytes += noticeBytes(notice);
    super.publish(notice);
  }

  override put(key: Buffer, record: KeyRecord): void {
    const origin = generationOf(record)?.originPosition;
    const isInOtherSlot =
      origin !== undefined && groupIdAt(this.table, origin) !== groupIdOfKey(this.table, key);
    super.put(key, isInOtherSlot ? copyRecord(this, record, key) : record);
  }

  copyInto(tableId: number, from: Buffer, to: Buffer, options: CopyIntoOptions): boolean {
    const destination = this.deps.txnForTable(tableId);
    const record = this.get(from);
    if (record === undefined) return false;
    const destinationExists = destination.withTableFaults(() => destination.get(to)) !== undefined;
    if (destinationExists && !options.mayReplace) return false;
    destination.put(to, copyRecord(crossTablePageHandle(this, destination), record, to));
    destination.publish({ key: to, eventClass: 'n', event: 'new' });
    destination.publish({ key: to, eventClass: 'g', event: options.event });
    return true;
  }

  /** Calls `run`, which uses this transaction from a command of another table. */
  withTableFaults<Result>(run: () => Result): Result {
    try {
      return run();
    } catch (error) {
      if (!(error instanceof PageFault) || error instanceof TableFault) throw error;
      throw new TableFault(this.table.tableId, error.needs);
    }
  }

  /** Every slot has its own copy of scripts and functions. */
  override putInternal(name: string, value: Buffer | undefined): void {
    if (!this.deps.participants.logsEffects) throw new CommandError(NEEDS_UPGRADE);
    this.storedKeyCount();
    this.hasWritten = true;
    super.putInternal(name, value);
  }

  override clear(): void {
    this.storedKeyCount();
    this.hasWritten = true;
    if (this.deps.participants.logsEffects) this.clearBuffer();
    else this.deleteAll();
  }

  clearAfterCommand(others: readonly TableTxn[]): void {
    for (const other of others) other.withTableFaults(() => other.storedKeyCount());
    this.flushed = others;
  }

  /** Must be called after each command that is kept. */
  finishCommand(): void {
    for (const other of this.flushed ?? NO_TXNS) {
      other.clearBuffer();
      if (this.deps.keyspaceEventsEnabled) other.publish(ANY_KEY);
    }
    this.flushed = undefined;
  }

  private clearBuffer(): void {
    super.clear();
    // WATCH must notice a key that existed only in between.
    for (const name of this.discarded!) this.write(name, undefined);
    this.sizeChange = 0;
    this.effects = [];
  }

  private deleteAll(): void {
    const keys: Buffer[] = [];
    for (let from: ScanPosition | undefined = this.isByRange ? '' : 0; from !== undefined;) {
      const page: ScanPage = this.scan({ from, count: CLEAR_BATCH_KEYS });
      for (const { key } of page.keys) keys.push(key);
      from = page.next;
    }
    this.prefetch(keys, true);
    for (const key of keys) this.delete(key);
    this.dropsIndexes = true;
  }

  override savepoint(): Savepoint {
    const savepoint = super.savepoint();
    const { effects, flushed } = this;
    const { position } = this.journal;
    const count = effects.length;
    return {
      release: savepoint.release,
      rollBack: () => {
        savepoint.rollBack();
        effects.length = count;
        this.effects = effects;
        this.flushed = flushed;
        this.journal.rollBack(position);
      },
    };
  }

  override reset(): void {
    super.reset();
    this.flushed = undefined;
    this.effects = [];
  }

  startCommand(): void {
    this.entriesRead = 0;
    this.lastRead = undefined;
    this.expected = undefined;
  }
}

/** Returns the slot that a scan reads first. */
export function slotOfRange(table: TableInfo, { from, to, isBackwards }: ScanRange): number {
  const slotAt = (position: ScanPosition): number =>
    slotOf(
      table,
      typeof position === 'string'
        ? position
        : Math.min(HASH_SLOTS - 1, Math.floor(position / POSITIONS_PER_HASH)),
    );
  if (!isBackwards) return slotAt(from);
  let slot = slotAt(from);
  for (let next = slotAfter(table, slot); next !== undefined; next = slotAfter(table, slot)) {
    if (to !== undefined && !isBefore(intervalOf(table, next).from, to)) break;
    slot = next;
  }
  return slot;
}

/** Returns a slot's first scan position, and that of the next slot. */
function scanBoundsOf(table: TableInfo, slot: number): readonly [ScanPosition, ScanPosition | undefined] {
  const { from, to } = intervalOf(table, slot);
  const toScanPosition = (position: ScanPosition): ScanPosition =>
    typeof position === 'number' ? position * POSITIONS_PER_HASH : position;
  return [toScanPosition(from), slotAfter(table, slot) === undefined ? undefined : toScanPosition(to)];
}

/** Returns a page handle that reads from one table and writes to another. */
function crossTablePageHandle(from: PageWriter, to: PageWriter): PageWriter {
  return {
    limits: to.limits,
    recordsSizes: to.recordsSizes,
    readPage: (at) => from.readPage(at),
    isFullyCached: (generation) => from.isFullyCached(generation),
    prefetchPages: (generation, pages) => from.prefetchPages(generation, pages),
    willRead: (entries) => from.willRead(entries),
    writePage: (at, content, newFrom) => to.writePage(at, content, newFrom),
    newGeneration: (key) => to.newGeneration(key),
  };
}
