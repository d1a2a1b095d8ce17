/**
 * The Txn that handlers get, over one slot's state: the writes of one lone command, or of all the commands of an atomic group.
 *
 * A run's effects, on records and on pages, live in an overlay until `commit`; a run that threw is dropped with its overlay,
 * so a page fault or a failing handler leaves no trace. Pages that a run wrote for a key that it then deleted are never published.
 */
import { invariant } from '../../util/assert.js';
import type { ModuleKind } from '../../util/module-kinds.js';
import type { InternalChanges } from '../model/internal-records.js';
import { keyOf } from '../model/key-encoding.js';
import { positionOfKey } from '../model/position.js';
import {
  type KeyChange,
  type KeyFacts,
  type KeyRecord,
  type Notice,
  PageFault,
  type RowsKind,
  type Txn,
} from '../model/txn.js';
import { type Generation, generationOfNumbers } from '../model/value-body.js';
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
  type CachedRecord,
  dueOf,
  expiresWithFields,
  expiryOf,
  generationOf,
  type KeptRecord,
  kindOf,
  toKeyRecord,
} from './pool/cached-record.js';
import type { PageOfGeneration } from './pool/page-pool.js';
import type { RangeCache } from './scan/scan-index-loader.js';
import type { SlotState } from './slot-state.js';
import { editFields, editItems, editSorted, removeDeadFields } from './values/collection-handles.js';
import { copyKey } from './values/copy-key.js';
import type { PageHandle } from './values/paged-collections.js';
import { editSparseBytes } from './values/sparse-bytes.js';
import { editStream } from './values/stream-handles.js';
import { editText, inPages } from './values/string-handles.js';
import { BaseView } from './view.js';
import { Effects, PageEffects } from './write-buffer.js';
import { type Changes, takeOver } from './write-set.js';

/** Numbers the generations that an entry makes, over all its commands; see page-keys.ts. */
export interface Lives {
  readonly index: number;
  made: number;
}

export class WriteTxn extends BaseView implements Txn, PageHandle {
  private effects = new Effects();
  /** Changed pages; most commands change none. */
  private pageEffects: PageEffects | undefined;
  /** Changed internal records; most commands change none. */
  private internals: Effects<Buffer> | undefined;
  private livesMade = 0;
  /** Messages and events that the run sends; most send none. */
  readonly notices: Notice[] = [];
  private cleared = false;
  private sizeChange = 0;

  constructor(
    state: SlotState,
    nowMs: number,
    ranges: RangeCache,
    private readonly lives: Lives,
    /** Whether any client listens to key events. */
    private readonly isFollowed = false,
  ) {
    super(state, nowMs, ranges);
  }

  protected override get hidesStored(): boolean {
    return this.cleared;
  }

  get(key: Buffer): KeyRecord | undefined {
    const record = this.live(key, this.nameOf(key));
    return record === undefined ? undefined : toKeyRecord(record);
  }

  put(key: Buffer, record: KeyRecord): void {
    const name = this.nameOf(key);
    if (this.live(key, name) === undefined) this.sizeChange++;
    const isLong =
      record.kind === 'string' &&
      Buffer.isBuffer(record.value) &&
      record.value.length > this.limits.stringBytesMax;
    this.effects.set(name, isLong ? { ...record, value: inPages(this, key, record.value) } : record);
  }

  delete(key: Buffer): boolean {
    const name = this.nameOf(key);
    if (this.live(key, name) === undefined) return false;
    this.remove(name);
    return true;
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
    return this.internals?.has(name) ? this.internals.get(name) : super.internal(name);
  }

  override internalNames(prefix: string): readonly string[] {
    const names = new Set(super.internalNames(prefix));
    this.internals?.each((value, name) => {
      if (value === undefined) names.delete(name);
      else if (name.startsWith(prefix)) names.add(name);
    });
    return [...names].sort();
  }

  override internalBytes(prefix: string): number {
    let bytes = super.internalBytes(prefix);
    this.internals?.each((value, name) => {
      if (name.startsWith(prefix)) bytes += (value?.length ?? 0) - (super.internal(name)?.length ?? 0);
    });
    return bytes;
  }

  putInternal(name: string, value: Buffer | undefined): void {
    this.internals ??= new Effects();
    // Copied, as a request's bytes may be a part of much larger memory.
    this.internals.set(name, value && Buffer.from(value));
  }

  publish(notice: Notice): void {
    this.notices.push(notice);
  }

  followChanges(): (() => readonly KeyChange[]) | undefined {
    if (!this.isFollowed) return undefined;
    const { effects } = this;
    const mark = effects.mark();
    const changes = (): readonly KeyChange[] =>
      effects.since(mark).map(({ name, had, record }) => ({
        key: keyOf(name),
        before: factsOf(had ? record : this.committed(name)),
        after: factsOf(effects.get(name)),
      }));
    // `clear` replaces `effects`: after a command that cleared the slot there are no single keys to report.
    return () => (effects === this.effects ? changes() : []);
  }

  private committed(name: string): KeptRecord | undefined {
    const cached = this.cleared ? undefined : this.state.find(name);
    return cached === 'absent' ? undefined : cached?.record;
  }

  clear(): void {
    this.effects = new Effects();
    this.pageEffects = undefined;
    this.cleared = true;
    this.sizeChange = -this.state.keys;
  }

  size(): number {
    return this.state.keys + this.sizeChange;
  }

  newGeneration(key: Buffer): Generation {
    const ordinal = this.lives.made + this.livesMade++;
    return generationOfNumbers(this.lives.index, ordinal, positionOfKey(key, this.isByRange));
  }

  override holdsAll(generation: Generation): boolean {
    return this.isNew(generation) || super.holdsAll(generation);
  }

  writePage(at: PageOfGeneration, content: TreePage | undefined, newFrom: PageNumber): void {
    this.pageEffects ??= new PageEffects();
    this.pageEffects.write(at, content, newFrom);
  }

  savepoint(): () => void {
    const { cleared, sizeChange, effects, pageEffects, internals } = this;
    const said = this.notices.length;
    const mark = effects.mark();
    const backPages = pageEffects?.savepoint();
    const internalMark = internals?.mark();
    return () => {
      backPages?.();
      if (internalMark !== undefined) internals!.backTo(internalMark);
      effects.backTo(mark);
      this.notices.length = said;
      Object.assign(this, { cleared, sizeChange, effects, pageEffects, internals });
    };
  }

  /** Resets the transaction for the next command: changes that are not published are dropped. */
  begin(): void {
    this.entriesRead = 0;
    this.effects.clear();
    this.pageEffects = undefined;
    this.internals = undefined;
    this.livesMade = 0;
    if (this.notices.length > 0) this.notices.length = 0;
    this.cleared = false;
    this.sizeChange = 0;
  }

  /** The changes that `commit` would publish, for other slots. */
  changes(): Changes {
    const records = new Map<string, KeyRecord | undefined>();
    this.effects.each((record, name) => void records.set(name, record));
    const kept = this.keptLives();
    const lives = [...(this.pageEffects?.all ?? [])].filter(({ generation }) => kept.has(generation.name));
    return { records, lives };
  }

  takeOver(effects: Buffer): void {
    takeOver(this, effects, this.nowMs);
  }

  /** Publishes the run's effects. `isTouch`: they count as changes for clients that watch the keys. */
  commit(isTouch = true): void {
    if (this.cleared) this.state.clear();
    const kept = this.keptLives();
    this.effects.each((record, name) => {
      this.state.publish(name, record, kept);
      if (isTouch && this.state.watches.isInUse) this.state.watches.touched(name);
    });
    if (this.pageEffects !== undefined) this.publishPages(this.pageEffects, kept);
    if (this.internals !== undefined) this.publishInternals(this.internals.asMap());
    this.lives.made += this.livesMade;
  }

  private publishInternals(internals: InternalChanges): void {
    const { internal, locks, cachedRecords, expiry, own } = this.state;
    internal.publish(internals);
    own.follow(internals, internal);
    // Keys that expired while they were locked are due again. Their records are in memory.
    for (const name of locks.follow(internals)) {
      const expireAtMs = dueOf(cachedRecords.get(name)?.record);
      if (expireAtMs !== undefined) expiry.added({ expireAtMs, name });
    }
  }

  /** Names of the generations that the run's written records refer to. */
  private keptLives(): ReadonlySet<string> {
    let kept: Set<string> | undefined;
    this.effects.each((record) => {
      const generation = generationOf(record);
      if (generation !== undefined) kept = (kept ?? new Set()).add(generation.name);
    });
    return kept ?? NO_LIVES;
  }

  private publishPages(effects: PageEffects, kept: ReadonlySet<string>): void {
    for (const { generation, newFrom, pages } of effects.all) {
      if (!kept.has(generation.name)) continue;
      if (this.isNew(generation)) this.state.pages.begin(generation);
      this.state.pages.publish(generation, pages, newFrom);
    }
  }

  protected override pageAt(at: PageOfGeneration): TreePage | undefined {
    const pages = this.pageEffects?.of(at.generation.name);
    const content = pages?.get(at.page);
    if (content === undefined && pages?.has(at.page))
      invariant(false, 'a page is read that this run freed', { ...at.generation, page: at.page });
    return content ?? super.pageAt(at);
  }

  protected override overlay(): readonly CachedRecord[] | undefined {
    const cachedRecords: CachedRecord[] = [];
    this.effects.each((record, name) => {
      cachedRecords.push(this.state.order.record(name, record));
    });
    return cachedRecords.length === 0 ? undefined : cachedRecords;
  }

  protected override unknown(key: Buffer): boolean {
    return !this.cleared && !this.effects.has(this.nameOf(key)) && super.unknown(key);
  }

  protected override metDead(key: Buffer): void {
    // A scan may meet a key whose record is not in memory, and a removal can only be published over a known record.
    if (this.unknown(key)) throw new PageFault([{ kind: 'record', key }]);
    this.remove(this.nameOf(key));
  }

  /** Does nothing: later entries remove expired fields (slot/apply/entry-execution.ts), and each access skips them. */
  override metDeadFields(): void {}

  removeDeadFields(key: Buffer, most: number): number {
    return removeDeadFields(this, key, most);
  }

  /** Whether this run has made the generation. */
  private isNew({ index, ordinal }: Generation): boolean {
    return index === this.lives.index && ordinal >= this.lives.made;
  }

  private live(key: Buffer, name: string): KeptRecord | undefined {
    const record = this.current(key, name);
    if (!this.isPast(expiryOf(record))) return record;
    this.metDead(key);
    return undefined;
  }

  private current(key: Buffer, name: string): KeptRecord | undefined {
    const effect = this.effects.get(name);
    if (effect !== undefined || this.effects.has(name)) return effect;
    return this.cleared ? undefined : this.stored(key, name);
  }

  private remove(name: string): void {
    this.effects.set(name, undefined);
    this.sizeChange--;
  }
}

const NO_LIVES: ReadonlySet<string> = new Set();

function factsOf(record: KeptRecord | undefined): KeyFacts | undefined {
  if (record === undefined) return undefined;
  return { kind: kindOf(record), expireAtMs: expiryOf(record), expiresWithFields: expiresWithFields(record) };
}
