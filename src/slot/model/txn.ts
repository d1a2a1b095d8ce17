/**
 * What a handler may touch: a View of one slot, or a Txn, which is a View plus writes.
 *
 * Both are synchronous. What memory lacks is a page fault: the access throws PageFault, the run's effects are
 * dropped, the missing records are loaded, and the handler runs again from the start on fresh effects. So a
 * handler must take everything it knows from its arguments, its View and its context, and must not catch
 * PageFault. Records are immutable: to replace a string, put a new record; to change one, or a collection, use its handle
 * (value-handles.ts). What they are made of is not a handler's business.
 */

import type { Random } from '../../runtime/random.js';
import type { ModuleKind } from '../../util/module-kinds.js';
import type { Body, CollectionKind, Generation, LongString, RowsKind } from './value-body.js';
import type {
  EditableFields,
  EditableItems,
  EditableSorted,
  EditableSparseBytes,
  EditableStream,
  EditableText,
  Fields,
  Items,
  Sorted,
  SparseBytes,
  Stream,
  Text,
} from './value-handles.js';

export type { CollectionKind, RowsKind } from './value-body.js';
export type * from './value-handles.js';

export type KeyRecord = StringRecord | CollectionRecord | RowsRecord | BytesRecord;

export interface StringRecord {
  readonly kind: 'string';
  /** A long string lies in pages, and is read through its handle. `put` takes a Buffer of any length. */
  readonly value: Buffer | LongString;
  /** Slot time in whole milliseconds since the epoch at which the key expires; undefined: never. */
  readonly expireAtMs: number | undefined;
}

export interface CollectionRecord {
  readonly kind: CollectionKind;
  readonly body: Body;
  readonly expireAtMs: number | undefined;
}

export interface RowsRecord {
  readonly kind: RowsKind;
  /** Metadata that the value's commands keep beside its rows; one character a byte. */
  readonly head: string;
  readonly body: Body;
  readonly expireAtMs: number | undefined;
}

/** A value of a module that is a head and a long run of bytes, most of which may be zeros (slot/state/values/sparse-bytes.ts). */
export interface BytesRecord {
  readonly kind: ModuleKind;
  readonly head: string;
  /** A short run is a string of one character a byte. */
  readonly bytes: string | LongString;
  readonly expireAtMs: number | undefined;
}

/** A key's place in the order of its slot's keys: `hash14 * 2^32 + hash32`, below 2^46, or in a table by range the key's name. */
export type ScanPosition = number | string;

/** A range of a slot's keys, to be visited in order. */
export interface ScanRange {
  readonly from: ScanPosition;
  /** The end of the range; undefined: the end of the slot. */
  readonly to?: ScanPosition | undefined;
  /** About how many keys one call returns. */
  readonly count: number;
  /** Walks from `to` down to `from`; only in a table by range. */
  readonly isBackwards?: boolean;
  /** A filter. Names that it rejects still count toward `count`, but may be left out of the result. */
  readonly filter?: KeyFilter | undefined;
}

/** Whether the name in `bytes`, from `from` to `to`, is wanted. */
export type KeyFilter = (bytes: Buffer, from: number, to: number) => boolean;

export interface ScanPage {
  readonly keys: readonly { readonly key: Buffer; readonly kind: KeyRecord['kind'] }[];
  /** The next `from`, or for a backward walk the next `to`; undefined at the end. Keys that share a position come in the same page. */
  readonly next: ScanPosition | undefined;
}

export interface View {
  /** The key's record; undefined if there is none or it has expired. */
  get(key: Buffer): KeyRecord | undefined;
  /** A short string as memory keeps it, one character a byte. undefined in all other cases: use `get` then. */
  shortText(key: Buffer): string | undefined;
  /** Names keys that the run will need, so that one fault loads them together. */
  prefetch(keys: readonly Buffer[]): void;
  /** The number of keys in the slot. It includes expired keys while thousands of them wait to be removed (slot/state/expiry/active-expiry.ts). */
  size(): number;
  /** Starts tracking changes to these keys for WATCH. Returns the token that the transaction presents later (slot/requests/watch-check.ts). */
  watch(keys: readonly Buffer[]): string;
  /** Marks the present state of the keys for `isUnchanged`; for units that read without locks. */
  takeReadVersion(keys: readonly Buffer[]): string;
  /** Whether the keys have not changed or expired since the mark, and no unit has locked them to change them. */
  isUnchanged(keys: readonly Buffer[], takeReadVersion: string): boolean;
  /** `isUnchanged` for all keys of the slot. Locks of `unit`, the caller, don't count. */
  isSlotUnchanged(takeReadVersion: string, txnId: string): boolean;
  /** Whether the table is by range, so that its keys lie in the order of their names. */
  readonly isByRange: boolean;
  /** The next keys of a walk. A short or empty page is not the end: only `next` shows that. */
  scan(scanRange: ScanRange): ScanPage;
  /** A key that is likely to outlive the others; it may not exist. Replicas may differ in this, so no logged command may use it. */
  longLivedKey?(): Buffer | undefined;
  /** The number that stands for a name in a SCAN cursor (slot/state/scan/cursors.ts). */
  cursorForName(name: string): number;
  /** undefined: this replica doesn't know the cursor, or not any more. */
  nameForCursor(cursor: number): string | undefined;
  /** The string at the key; an empty one where there is nothing. */
  text(key: Buffer): Text;
  /** Loads what reading the strings at these keys whole will need, together; keys of other types are passed over. */
  prefetchTexts(keys: readonly Buffer[]): void;
  /** Loads all of the hashes, sets and sorted sets by member at these keys, together; keys of other types are passed over. */
  prefetchMembers(keys: readonly Buffer[]): void;
  /** The hash or set at the key; an empty one where there is nothing. */
  fields(key: Buffer): Fields;
  sorted(key: Buffer): Sorted;
  items(key: Buffer): Items;
  /** A stream, or a value of another kind that has rows. */
  stream(key: Buffer, kind?: RowsKind): Stream;
  sparseBytes(key: Buffer, kind: ModuleKind): SparseBytes;
  /** For scripts, which name keys while they run: throws ForeignKeys where one may lie in another slot. `all`: all keys of the table. */
  claimKeys(keys: readonly Buffer[] | 'all'): void;
  /**
   * Runs a script's command as if its keys were empty, after a page fault on them. The reply is worthless, but lets the script go on and
   * reveal which other keys it needs.
   */
  dryRun<Result>(run: () => Result): Result;
  /** For units over several slots: what the engine would hold under these names (slot/state/write-set.ts). */
  rows(names: readonly Buffer[]): readonly (Buffer | undefined)[];
  /** Reads an internal record, which no client sees (model/internal-records.ts). Never a page fault. */
  internal(name: string): Buffer | undefined;
  /** The names of internal records that begin with the prefix, in byte order. */
  internalNames(prefix: string): readonly string[];
  /** The total size of the values of internal records whose names begin with the prefix. */
  internalBytes(prefix: string): number;
}

/** What a write's handler works on. `WriteTxn` (state/write-txn.ts) implements it; `ReadOnlyTxn` for a trial that may not change anything. */
export interface Txn extends View {
  /** Makes or replaces the key whole, expiry included. */
  put(key: Buffer, record: KeyRecord): void;
  /** Returns whether a live key was there. */
  delete(key: Buffer): boolean;
  /** Removes every key of the slot. */
  clear(): void;
  /** Makes the key with its first `write`. */
  editText(key: Buffer): EditableText;
  editFields(key: Buffer, kind: 'hash' | 'set'): EditableFields;
  editSorted(key: Buffer): EditableSorted;
  editItems(key: Buffer): EditableItems;
  editStream(key: Buffer, kind?: RowsKind): EditableStream;
  editSparseBytes(key: Buffer, kind: ModuleKind): EditableSparseBytes;
  /** Sends a message or key event to its subscribers once the entry is applied, unless the command fails. */
  publish(notice: Notice): void;
  /** Starts recording changes to keys, and returns a function that lists them. undefined if no client listens to key events. */
  trackChanges(): (() => readonly KeyChange[]) | undefined;
  /** Copies the value and expiry of `from` to `to`. False if `from` doesn't exist. */
  copy(from: Buffer, to: Buffer): boolean;
  /**
   * Copies `from` to the key `to` of another table. False if `from` doesn't exist, or `to` exists and must not be replaced. Only a unit has
   * this method, since a slot knows no other table (node/txn/table-txn.ts).
   */
  copyInto?(tableId: number, from: Buffer, to: Buffer, options: CopyIntoOptions): boolean;
  /** Applies what a unit did to keys of this slot (slot/state/write-set.ts). */
  applyWriteSet(writeSet: Buffer): void;
  /** Sets an internal record; undefined removes it. */
  putInternal(name: string, value: Buffer | undefined): void;
  /** Returns a function that undoes all changes made after this call. Call such functions newest first, and each at most once. */
  savepoint(): () => void;
}

export interface CopyIntoOptions {
  readonly mayReplace: boolean;
  /** The key event that is published for the destination key. */
  readonly event: string;
}

export interface ChannelMessage {
  readonly channel: Buffer;
  readonly payload: Buffer;
  readonly isSharded: boolean;
}

/** What happened to a key, as Redis' keyspace notifications name it: a class of one letter, and an event. */
export interface KeyEvent {
  readonly key: Buffer;
  readonly eventClass: string;
  readonly event: string;
  /** The session that caused the event, if known. */
  readonly writer?: string;
}

/** Means that any key of a slot may have changed. For clients that follow changes; Redis has no such event. */
export const ANY_KEY: KeyEvent = { key: Buffer.alloc(0), eventClass: '-', event: 'any' };

export type Notice = ChannelMessage | KeyEvent;

export interface KeyChange {
  readonly key: Buffer;
  /** The key before the change. It may have expired already, without having been removed. */
  readonly before: KeySummary | undefined;
  readonly after: KeySummary | undefined;
}

export interface KeySummary {
  readonly kind: KeyRecord['kind'];
  readonly expireAtMs: number | undefined;
  /** The key is a hash, and `expireAtMs` is the time at which its last field expires. */
  readonly expiresWithFields?: boolean;
}

/** A user with limited rights. Every replica must decide alike what a script may call, so the rights are logged with the command. */
export interface ScriptUser {
  readonly name: string;
  /** As ACL writes them, without passwords. */
  readonly permissions: string;
}

/** The only clock a handler has. */
export interface ReadContext {
  /** Slot time, whole milliseconds since the epoch; the same for the whole entry or read. */
  readonly nowMs: number;
  /**
   * Begins anew at each run of the same command. In a write it is a pure function of the entry's seed and the command's
   * position in it.
   */
  readonly random: Random;
  /** True for a read that is not part of a transaction. */
  readonly isStandalone?: boolean;
  /** The user whose rights limit a script's calls; undefined: no limit. */
  readonly user?: ScriptUser | undefined;
}

export interface WriteContext extends ReadContext {
  /** The Raft index of the entry. */
  readonly index: number;
  /** The cluster's feature level when the entry was made. A handler whose behaviour changed between levels chooses by this. */
  readonly featureLevel: number;
}

/** Thrown by `claim`: the run's effects are dropped, and it starts again as a unit over several slots. */
export class CrossSlotAccess {}

/** Thrown by a View whose memory lacks something. Caught by the slot, never by a handler. */
export class PageFault {
  constructor(
    readonly needs: readonly PageNeed[],
    /** True if the data is missing in another View than the one on which the command runs. */
    readonly isInOtherView = false,
  ) {}
}

/** A trial (slot/state/read-only-txn.ts) would have changed something. */
export class WriteAttempted extends PageFault {
  constructor() {
    super([{ kind: 'log' }]);
  }
}

export type PageNeed =
  | { readonly kind: 'record'; readonly key: Buffer }
  | { readonly kind: 'page'; readonly generation: Generation; readonly page: number }
  | { readonly kind: 'range'; readonly scanRange: ScanRange }
  /** The next part of the expiry index. */
  | { readonly kind: 'expiries' }
  /** A read met an expired key, but no applied entry has a stamp that late: the read waits for a clock entry. */
  | { readonly kind: 'clock'; readonly untilMs: number }
  /** The run reads so many entries of collections without a break that the node must first announce its silence to its peers. */
  | { readonly kind: 'silence'; readonly entries: number }
  /** The command would write, so it must go through the log. */
  | { readonly kind: 'log' };
