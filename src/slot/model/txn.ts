/**
 * The storage API for command handlers, the functions that implement Redis commands. A `View` gives read
 * access to one slot (a shard with its own Raft group), and a `Txn` adds writes. `Txn` is a local storage
 * transaction. A *cross-slot transaction* is a different thing, whose keys span several slots
 * (docs/internals/transactions.md).
 *
 * Both interfaces are synchronous, although the data may be on disk. Accessing data that is not in memory
 * throws `PageFault`. The slot then discards the changes of that attempt, loads the missing data, and runs
 * the handler again from the start. A handler must therefore depend only on its arguments, its `View` and its
 * context, and must not catch `PageFault`.
 *
 * Each key has one *record*, which holds its type, its expiry and its value. A large value is stored in
 * separately loaded *pages*, to which the record refers. Records are immutable. To replace a string, put a
 * new record. To modify a string or a collection, use its *handle*, an accessor that hides how the value is
 * stored (`slot/model/value-handles.ts`). Handlers must not depend on the internal representation of a value.
 *
 * Times are in *slot time*: the clock that the slot's leader stamps on log entries, so that keys expire
 * identically on every replica.
 */

import type { Random } from '../../runtime/random.js';
import type { ModuleKind } from '../../util/data-types.js';
import type { Flagged } from './call-flags.js';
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
  /**
   * A long string is stored in pages and must be read through its handle. `put` accepts a Buffer of any
   * length.
   */
  readonly value: Buffer | LongString;
  /**
   * Slot time at which the key expires, in whole milliseconds since the Unix epoch. Undefined if the key has
   * no expiry.
   */
  readonly expireAtMs: number | undefined;
}

/**
 * A hash, set, sorted set or list. `body` holds the elements, or the roots of their B+trees if it is large.
 */
export interface CollectionRecord {
  readonly kind: CollectionKind;
  readonly body: Body;
  readonly expireAtMs: number | undefined;
}

/**
 * A stream, or a module type that is stored like one: a header and *rows*, which are sorted key-value pairs
 * within the value. The type's commands define the meaning of both.
 */
export interface RowsRecord {
  readonly kind: RowsKind;
  /** Header: metadata that the type's commands store next to the rows, as a latin1 string. */
  readonly head: string;
  readonly body: Body;
  readonly expireAtMs: number | undefined;
}

/**
 * A value of a Redis module type, such as a Bloom filter. It consists of a header and a long byte array, most
 * of which may be zero (`slot/state/values/sparse-bytes.ts`).
 */
export interface BytesRecord {
  readonly kind: ModuleKind;
  readonly head: string;
  /** A short array is stored as a latin1 string. */
  readonly bytes: string | LongString;
  readonly expireAtMs: number | undefined;
}

/**
 * A key's position in SCAN order. It is normally `hash14 * 2^32 + hash32` (below 2^46), where `hash14` is the
 * Redis Cluster hash slot and `hash32` is a second hash of the key. In a *range-partitioned* table, which is
 * sharded by key order instead of by hash, it is the key's *name*: its bytes as a latin1 string.
 */
export type ScanPosition = number | string;

/** A range of a slot's keys to scan in order. */
export interface ScanRange {
  readonly from: ScanPosition;
  /** The exclusive end of the range. Undefined means the end of the slot. */
  readonly to?: ScanPosition | undefined;
  /** Approximate number of keys to return per call. */
  readonly count: number;
  /** Scans from `to` down to `from`. Supported only in range-partitioned tables. */
  readonly isBackwards?: boolean;
  /** Keys that the filter rejects still count toward `count`, but may be omitted from the result. */
  readonly filter?: KeyFilter | undefined;
  /** True if `from` can differ between replicas, in which case a logged scan must not delete expired keys. */
  readonly isLocal?: boolean;
}

/** Returns true if the key stored in `bytes` between offsets `from` and `to` should be included. */
export type KeyFilter = (bytes: Buffer, from: number, to: number) => boolean;

/** One batch of scan results. It is unrelated to the pages of large values. */
export interface ScanPage {
  readonly keys: readonly {
    readonly key: Buffer;
    readonly kind: KeyRecord['kind'];
    readonly expireAtMs?: number | undefined;
  }[];
  /**
   * The next `from` (or the next `to` in a backward scan), or undefined at the end. Keys that share a
   * position are always in the same page.
   */
  readonly next: ScanPosition | undefined;
}

export interface KeyAccess {
  readonly idleMs: number;
  /** Redis' logarithmic counter. Undefined unless the table has an LFU policy. */
  readonly frequency: number | undefined;
}

export interface View {
  /** Only a transaction has these two, and the second only once all nodes are upgraded. */
  readonly journal?: Journal;
  readonly surroundings?: Surroundings | undefined;
  /** The feature level of the log entry that is being applied, or that of this build outside of an entry. */
  readonly featureLevel: number;
  /** Returns the key's record, or undefined if the key does not exist or has expired. */
  get(key: Buffer): KeyRecord | undefined;
  /** Like `get`, but does not need the value of a string in memory. */
  head(key: Buffer): KeyHead | undefined;
  /**
   * Fast path that returns a short string value in its cached latin1 form. Returns undefined in all other
   * cases; fall back to `get` then.
   */
  shortText(key: Buffer): string | undefined;
  /** Declares keys that the handler will need, so that a single page fault loads all of them. */
  prefetch(keys: readonly Buffer[], areHeadsEnough?: boolean): void;
  /**
   * Returns the number of keys in the slot. This includes expired keys while there is a large backlog of them
   * (`slot/state/expiry/active-expiry.ts`).
   */
  size(): number;
  /**
   * Starts tracking changes to these keys for WATCH. Returns the token that the transaction presents later
   * (`slot/requests/watch-check.ts`).
   */
  watch(keys: readonly Buffer[]): string;
  /**
   * Returns a *read version*: a token with which `isUnchanged` can later tell whether these keys have changed
   * since now. Cross-slot transactions that read without locks use it to validate their reads.
   */
  takeReadVersion(keys: readonly Buffer[]): string;
  /**
   * Returns true if the keys have not changed or expired since the read version, and no transaction has
   * locked them exclusively.
   */
  isUnchanged(keys: readonly Buffer[], readVersion: string): boolean;
  /**
   * Like `isUnchanged`, but for all keys of the slot. Ignores the locks of the calling transaction `txnId`.
   */
  isSlotUnchanged(readVersion: string, txnId: string): boolean;
  /** Whether the table is range-partitioned, which means that its keys are ordered by name. */
  readonly isByRange: boolean;
  /**
   * Returns the next page of keys in the range. A short or empty page does not mean that the scan is
   * complete; check `next`.
   */
  scan(scanRange: ScanRange): ScanPage;
  /**
   * Returns a key that is likely to outlive the others, although it may not exist. The result can differ
   * between replicas, so logged commands must not use it.
   */
  longLivedKey?(): Buffer | undefined;
  /**
   * Returns a numeric SCAN cursor that stands for a key name. A range-partitioned table resumes a scan at a
   * name, but clients expect a number (`slot/state/scan/cursors.ts`).
   */
  cursorForName(name: string): number;
  /**
   * Returns the key name that a cursor represents, or undefined if this replica never issued the cursor or
   * has evicted it.
   */
  nameForCursor(cursor: number): string | undefined;
  /** True if every replica runs the command. Even a read then has effects, because it deletes expired keys. */
  readonly avoidsLocalState?: boolean;
  /** The cursors that this attempt's scripts have received. It is defined only if `avoidsLocalState` is set. */
  readonly scriptCursors?: CursorNames | undefined;
  /** Returns a handle to the string at the key. A missing key reads as an empty string. */
  text(key: Buffer): Text;
  /** Loads the complete strings at these keys in one batch. Keys of other types are skipped. */
  prefetchTexts(keys: readonly Buffer[]): void;
  /**
   * Loads all fields or members of the hashes, sets and sorted sets at these keys in one batch. Keys of other
   * types are skipped.
   */
  prefetchMembers(keys: readonly Buffer[]): void;
  /** Returns a handle to the hash or set at the key. A missing key reads as an empty collection. */
  fields(key: Buffer): Fields;
  /** Returns a handle to the sorted set at the key. */
  sorted(key: Buffer): Sorted;
  /** Returns a handle to the list at the key. */
  items(key: Buffer): Items;
  /** Returns a handle to a stream, or to another value type that consists of rows. */
  stream(key: Buffer, kind?: RowsKind): Stream;
  /** Returns a handle to the byte array of a module value (see `BytesRecord`). */
  sparseBytes(key: Buffer, kind: ModuleKind): SparseBytes;
  /**
   * Declares keys that a script accesses at run time. Throws `CrossSlotAccess` if one of them may belong to
   * another slot. `'all'` means every key of the table.
   */
  claimKeys(keys: readonly Buffer[] | 'all'): void;
  /** Like `claimKeys`, for the keys that match a pattern of SORT. It must have a hash tag before its `*`. */
  claimPattern(pattern: Buffer): void;
  /**
   * Runs a script's command as if its keys did not exist, after a page fault on them. The reply is
   * meaningless, but it lets the script continue and reveal which other keys it needs.
   */
  dryRun<Result>(run: () => Result): Result;
  /**
   * Returns records and pages as the storage engine encodes them, so that a transaction can run on
   * them on another node (`slot/state/write-set.ts`). Here a row is a key-value pair of the engine, not a
   * row of a stream, and `names` are engine keys without the replica's prefix.
   */
  rows(names: readonly Buffer[]): readonly (Buffer | undefined)[];
  /** Returns undefined unless the transaction holds the slot's grant. From then on, this view shows expired keys too. */
  openGrant?(txnId: string): GrantedSlot | undefined;
  /** The transaction whose part is resolved in this state, but not in the committed log. */
  readonly resolvedEarly?: string | undefined;
  /** Returns a page of the transaction's snapshot of key names, or undefined if this replica does not have it. */
  readNameSnapshot?(txnId: string, from: ScanPosition): NamesPage | undefined;
  /**
   * Reads an *internal record*: a replicated bookkeeping value, such as a lock, that clients cannot see
   * (`slot/model/internal-records.ts`). Never throws `PageFault`.
   */
  internal(name: string): Buffer | undefined;
  /** Returns the names of the internal records that start with the prefix, in byte order. */
  internalNames(prefix: string): readonly string[];
  /** Returns the total value size of the internal records whose names start with the prefix. */
  internalBytes(prefix: string): number;
  /** Whether the table has an access history (`slot/state/usage/access-history.ts`). */
  readonly tracksUses?: boolean;
  /** Records a use of the key, if it existed before this transaction. */
  touch?(key: Buffer, isLogged: boolean): void;
  /** The result can differ between replicas, so no write may depend on it. */
  accessOf?(key: Buffer): KeyAccess | undefined;
  /** Replaces the history of a key when this transaction's write to it is committed. */
  restoreAccess?(key: Buffer, access: Partial<KeyAccess>): void;
  /** The result of the `task` that an earlier attempt of this read requested. */
  readonly taskResult?: unknown;
}

export interface GrantIds {
  /** Unique in the group. */
  readonly current: string;
  /** The previous grant, unless something other than its part has changed the slot since it was given. */
  readonly previous: string | undefined;
}

/** What a transaction on another node needs to know about a slot whose grant it holds (`slot/requests/grants.ts`). */
export interface GrantedSlot {
  /** The timestamp of the last entry. */
  readonly stampMs: number;
  readonly keyCount: number;
  readonly hasLocks: boolean;
  readonly grantIds: GrantIds;
  readonly isLocked: (name: string) => boolean;
  /** Returns true if no key has changed since WATCH returned the token. */
  isUntouched(names: readonly string[], token: string): boolean;
  /** If the head is enough, the value of a string is left out. */
  encodedRecord(key: Buffer, isHeadEnough: boolean): Buffer | undefined;
  /** Takes a snapshot of the key names in the range, which outlives the grant (`slot/state/scan/name-snapshots.ts`). */
  snapshotNames(range: ScanRange): void;
}

export interface NamesPage {
  readonly keys: readonly Buffer[];
  readonly next: ScanPosition | undefined;
}

/**
 * The interface that write handlers use. `WriteTxn` (`slot/state/write-txn.ts`) implements it. So does
 * `ReadOnlyTxn`, for the *read-only fast path*, on which the leader tries a command such as a script as a
 * read, and logs it only if it tries to write.
 */
export interface Txn extends View {
  /** Creates or replaces the key, including its expiry. */
  put(key: Buffer, record: KeyRecord): void;
  /** Deletes the key. Returns true if it existed and had not expired. */
  delete(key: Buffer): boolean;
  /** Removes every key of the slot. */
  clear(): void;
  /** Returns an editing handle to a string. The first `write` creates the key. */
  editText(key: Buffer): EditableText;
  editFields(key: Buffer, kind: 'hash' | 'set'): EditableFields;
  editSorted(key: Buffer): EditableSorted;
  editItems(key: Buffer): EditableItems;
  editStream(key: Buffer, kind?: RowsKind): EditableStream;
  editSparseBytes(key: Buffer, kind: ModuleKind): EditableSparseBytes;
  /**
   * Sends a Pub/Sub message or keyspace event to its subscribers once the entry is applied, unless the
   * command fails.
   */
  publish(notice: Notice): void;
  /**
   * Starts recording changes to keys, and returns a function that lists them once. Returns undefined if no client
   * subscribes to keyspace events.
   */
  trackChanges(): (() => readonly KeyChange[]) | undefined;
  /** Copies the value and expiry of `from` to `to`. Returns false if `from` does not exist. */
  copy(from: Buffer, to: Buffer): boolean;
  /**
   * Copies `from` to the key `to` in another table. Returns false if `from` does not exist, or if `to` exists
   * and must not be replaced. Only cross-slot transactions implement this method, because a slot has no
   * access to other tables (`node/txn/table-txn.ts`).
   */
  copyInto?(tableId: number, from: Buffer, to: Buffer, options: CopyIntoOptions): boolean;
  /**
   * Applies a *write set*: a cross-slot transaction's encoded changes to this slot
   * (`slot/state/write-set.ts`).
   */
  applyWriteSet(writeSet: Buffer): void;
  /** Calls `run` at the time at which a transaction first ran its changes, and drops the notices that it publishes. */
  replayAt?(timeMs: number, run: () => void): void;
  /**
   * Runs a command that accesses only this key. Only a transaction that logs its changes implements this, because it
   * may log the command instead of the key's rows (`node/txn/table-txn.ts`).
   */
  runEffect?<Result>(key: Buffer, argv: readonly Buffer[], run: () => Result): Result;
  /** Sets an internal record, or deletes it if `value` is undefined. A short-lived value is not copied. */
  putInternal(name: string, value: Buffer | undefined, isShortLived?: boolean): void;
  savepoint(): Savepoint;
}

/** A point between two commands. Call one of its methods, once. That also ends all later savepoints. */
export interface Savepoint {
  /** Keeps the later changes, and frees the values that they replaced. */
  release(): void;
  /** Undoes the later changes. */
  rollBack(): void;
}

export interface CopyIntoOptions {
  readonly mayReplace: boolean;
  /** The keyspace event to publish for the destination key. */
  readonly event: string;
}

export interface ChannelMessage {
  readonly channel: Buffer;
  readonly payload: Buffer;
  readonly isSharded: boolean;
}

/**
 * A keyspace event, in the terms of Redis keyspace notifications: a one-letter event class and an event name.
 */
export interface KeyEvent {
  readonly key: Buffer;
  readonly eventClass: string;
  readonly event: string;
  /** The session that caused the event, if known. */
  readonly writer?: string;
}

/**
 * Signals that any key of the slot may have changed. It is sent to clients that track changes; Redis has no
 * such event.
 */
export const ANY_KEY: KeyEvent = { key: Buffer.alloc(0), eventClass: '-', event: 'any' };

export type Notice = ChannelMessage | KeyEvent;

export type KeyHead = Pick<KeyRecord, 'kind' | 'expireAtMs'>;

export interface KeyChange {
  readonly key: Buffer;
  /** The key before the change. It may already have expired without having been removed. */
  readonly before: KeySummary | undefined;
  readonly after: KeySummary | undefined;
}

export interface KeySummary {
  readonly kind: KeyRecord['kind'];
  readonly expireAtMs: number | undefined;
  /** True if the key is a hash and `expireAtMs` is the expiry time of its last field. */
  readonly expiresWithFields?: boolean;
}

/**
 * A user with restricted ACL permissions. The permissions are logged with the command, so that every replica
 * makes the same decision about what a script may call.
 */
export interface ScriptUser {
  readonly name: string;
  /** The permissions in ACL syntax, without passwords. */
  readonly permissions: string;
}

/** A handler's only source of time and randomness. */
export interface ReadContext extends Flagged {
  /** Slot time in whole milliseconds since the Unix epoch. It is constant for the whole entry or read. */
  readonly nowMs: number;
  /**
   * Produces the same sequence on each attempt of a command. For a write, the sequence depends only on the
   * entry's seed and the command's position in the entry.
   */
  readonly random: Random;
  /** True for a read that is not part of a transaction. */
  readonly isStandalone?: boolean;
  /** The user whose permissions restrict a script's calls. Undefined means unrestricted. */
  readonly user?: ScriptUser | undefined;
}

export interface WriteContext extends ReadContext {
  /** The Raft index of the entry. */
  readonly index: number;
  /**
   * The cluster's feature level (the version of behavior that all nodes support) when the entry was proposed.
   * A handler whose behavior changed between levels must branch on this.
   */
  readonly featureLevel: number;
}

/**
 * Thrown by `claimKeys`, and by a logged script that needs a replica's local state. The attempt's changes are
 * discarded, and the command restarts as a cross-slot transaction, which logs its results.
 */
export class CrossSlotAccess {}

/** Thrown by a `View` when required data is not in memory. The slot catches it; handlers must not. */
export class PageFault {
  constructor(
    readonly needs: readonly PageNeed[],
    /** True if the data is missing from a different `View` than the one on which the command runs. */
    readonly isInOtherView = false,
  ) {}
}

/**
 * Thrown when a command on the read-only fast path (`slot/state/read-only-txn.ts`) tries to write. The
 * command must then go through the log.
 */
export class WriteAttempted extends PageFault {
  constructor() {
    super([{ kind: 'log' }]);
  }
}

/**
 * Something that must be loaded, or must happen, before a command that threw `PageFault` can be retried.
 *
 * - `record`: the record of a key.
 * - `page`: one page of a large value. `generation` identifies that value, and is never reused after the key
 *   is deleted or overwritten.
 * - `range`: the key names in a scan range.
 */
export type PageNeed =
  | { readonly kind: 'record'; readonly key: Buffer; readonly headOnly?: boolean }
  | { readonly kind: 'page'; readonly generation: Generation; readonly page: number }
  | { readonly kind: 'range'; readonly scanRange: ScanRange }
  /** The next part of the expiry index, which lists keys by expiry time and is loaded in batches. */
  | { readonly kind: 'expiries' }
  /**
   * A read found an expired key, but no applied entry has a timestamp that late, so another replica could
   * still consider the key live. The read must wait for a *clock entry*: a log entry without commands that
   * only advances slot time.
   */
  | { readonly kind: 'clock'; readonly untilMs: number }
  /**
   * The command reads so many collection entries that it will block the event loop. The node must first
   * announce this to its peers, so that they do not consider it down.
   */
  | { readonly kind: 'announceStall'; readonly entries: number }
  /** An `IndexTask` (`slot/model/secondary-index.ts`). The next attempt finds its result in `View.taskResult`. */
  | { readonly kind: 'task'; readonly task: (reader: never) => Promise<unknown> }
  /** The command would write, so it must go through the log. */
  | { readonly kind: 'log' };

/** Ties actions that are not changes to data to the fate of the current attempt. `bytes` is the memory that one retains. */
export interface Journal {
  /** Calls `report` once the attempt will not be repeated, unless it is rolled back past this point. */
  whenFinal(report: () => void, bytes: number): void;
  onRollback(undo: () => void, bytes: number): void;
}

/** The internal record that lists the databases which share the slot's function libraries. */
export const SHARING_RECORD = 'function-sharing';

/** What a command can reach beyond its table's keys, because it runs once, on one node (`node/txn/surroundings.ts`). */
export interface Surroundings {
  readonly tableId: number;
  readonly isNumbered: boolean;
  /** The number of the database, or the id of a named table. */
  readonly databaseId: number;
  /** All numbered databases in order, or only the command's table if that is a named one. */
  readonly databaseIds: readonly number[];
  /** Returns false if this node has yet to learn of the table. */
  knowsTable(tableId: number): boolean;
  /** Returns an internal record of the command's table from whichever slot is at hand. */
  ownRecord(name: string): Buffer | undefined;
  /** Returns an internal record from the first slot of one of `databaseIds`. */
  record(tableId: number, name: string): Buffer | undefined;
  /** Writes it to all slots of that table. */
  putRecord(tableId: number, name: string, value: Buffer | undefined): void;
  /** Empties the other databases at the end of the command. */
  clearOtherDatabases(): void;
  countReceivers(channel: Buffer, isSharded: boolean): number;
  /** Returns the place in which this node keeps the variables of a function library. */
  libraryState(name: string): LibraryStateCell;
}

export interface LibraryStateCell {
  get(): { readonly bytes: number } | undefined;
  /** A rollback undoes this. */
  set(state: { readonly bytes: number } | undefined): void;
}

export type CursorNames = Pick<View, 'cursorForName' | 'nameForCursor'>;

/** Whether a command calls `claimKeys` for the keys that it accesses without having declared them. */
export type UndeclaredKeys = 'claimed' | 'unclaimed';
