/**
 * Internal commands: the requests that a slot executes, and in most cases logs, in addition to client
 * commands. They implement cross-slot transactions (docs/internals/transactions.md), splits and merges
 * (docs/internals/architecture.md), transactions on the placement manager's metadata, the consistency
 * check, eviction, secondary indexes, and table restores.
 *
 * A key's *record* holds its type, its expiry and, if it is small, its value. A large value is stored in
 * separate *pages*. A *row* is a record or a page as the storage engine stores it. A key's *position* is its
 * hash slot, or the key itself in a table that is partitioned by key range. Each slot (a shard) owns one
 * `Interval` of positions.
 *
 * `commands/core/internal-commands.ts` executes these commands, and `slot/model/internal-command-codec.ts`
 * encodes them.
 */

import type { RowCursor } from '../../cluster/consistency.js';
import type { MetadataTxn } from '../../cluster/metadata-slot.js';
import { ByteReader, FormatError } from '../../util/bytes.js';
import { toKeyName } from './key-encoding.js';
import type { KeyLockSet, LockMode } from './lock-table.js';
import type { Interval } from './position.js';
import type { MergeTarget, NewSlot } from './range-records.js';
import type { ScanPosition, ScanRange } from './txn.js';

export type InternalCommand =
  | GrantControlCommand
  | TxnReadCommand
  | TxnLogCommand
  | TwoPhaseCommand
  | AdminCommand
  | MetadataCommand
  | DigestCommand
  | EvictCommand
  | IndexCommand
  | LoadCommand;

/** The commands of a transaction that change only the leader's memory (`slot/requests/grants.ts`). */
export type GrantControlCommand =
  | GrantCommand
  /** If it is sent as a read, it first confirms the grant, and replies like a `fetch`. */
  | { readonly kind: 'release'; readonly txnId: string }
  /** Registers keys for the client-side caching of a node's clients. */
  | { readonly kind: 'track'; readonly nodeId: number; readonly keys: readonly Buffer[] };

/** Waits for the slot's grant, and then replies like a `fetch` of the keys. */
export interface GrantCommand extends Pick<FetchCommand, 'txnId' | 'heads' | 'keys'> {
  readonly kind: 'grant';
  /** The transaction's age, which its retries keep. */
  readonly startedAtMs: number;
  /** True if the transaction neither holds nor requests another grant, so that it may wait for anyone. */
  readonly isAlone: boolean;
  /** If set, expired keys are removed first. */
  readonly countsKeys: boolean;
}

/** All but `readNames` and `listParts` fail unless the transaction holds the grant. The fetches also return expired keys. */
export type TxnReadCommand =
  | FetchCommand
  | { readonly kind: 'fetchInternal'; readonly txnId: string; readonly name: string }
  | { readonly kind: 'fetchNames'; readonly txnId: string; readonly range: ScanRange }
  | {
      readonly kind: 'checkWatch';
      readonly txnId: string;
      readonly token: string;
      readonly keys: readonly Buffer[];
    }
  /** Takes a snapshot of the key names that match the pattern, for KEYS. */
  | { readonly kind: 'snapshotNames'; readonly txnId: string; readonly pattern: Buffer }
  /** Reads a page of that snapshot. The cursor and the reply are those of SCAN. */
  | { readonly kind: 'readNames'; readonly txnId: string; readonly cursor: Buffer }
  /** Lists the transactions that have an unresolved part. */
  | { readonly kind: 'listParts' };

/** Without keys or pages, it only confirms the grant. */
export interface FetchCommand {
  readonly kind: 'fetch';
  readonly txnId: string;
  /** The keys whose values are not needed. */
  readonly heads: readonly Buffer[];
  readonly keys: readonly Buffer[];
  /** The rows of pages. */
  readonly pages: readonly Buffer[];
}

export type TxnLogCommand =
  | PartCommand
  | ResolveCommand
  /** Replies with one of `PART_STATES`. It is logged after the grant has ended, so a transaction that has no part here never will. */
  | { readonly kind: 'inquire'; readonly txnId: string }
  /** Deletes the records of committed transactions that all slots have resolved. */
  | { readonly kind: 'forgetParts'; readonly txnIds: readonly string[] };

export const PART_STATES = { none: 0, unresolved: 1, committed: 2 } as const;

/**
 * A transaction's changes to this slot (`slot/txn/part.ts`). The only part of a transaction takes effect at once. Any
 * other locks its keys until it is resolved. The transaction is committed once all of `groupIds` have their parts.
 */
export interface PartCommand {
  readonly kind: 'part';
  readonly txnId: string;
  readonly groupIds: readonly number[];
  /** The table of each group. Absent if they are all in one. */
  readonly tableIds?: readonly number[];
  readonly changes: Buffer;
}

export interface ResolveCommand {
  readonly kind: 'resolve';
  readonly txnId: string;
  readonly commits: boolean;
}

/**
 * The two-phase commit of feature levels up to 8, for stored logs and mixed clusters (`node/mixed-cluster/`).
 * `txnId` starts with the group id of the *coordinator*, the slot whose log commits the transaction. A *read version*
 * identifies a point in time at a leader, so that a later command can check whether keys have changed since then.
 */
export type TwoPhaseCommand =
  | LockCommand
  /**
   * Reads rows of keys that the transaction has locked. Without a `txnId`, it can read the record of any key.
   */
  | { readonly kind: 'readRows'; readonly txnId: string | undefined; readonly rows: readonly Buffer[] }
  /**
   * Confirms that this replica is still the leader and, if `txnId` is set, that the transaction still holds
   * its locks.
   */
  | { readonly kind: 'confirm'; readonly txnId: string | undefined }
  /** Reads the records of keys without locking them. The reply starts with a read version. */
  | { readonly kind: 'readKeys'; readonly keys: readonly Buffer[] }
  | CompareKeysCommand
  | ListKeysCommand
  /** Checks that no key in the slot has changed since the read version. */
  | { readonly kind: 'compareSlot'; readonly txnId: string | undefined; readonly readVersion: string }
  | CommitCommand
  /**
   * Phase two at a participant: applies the transaction's write set for this slot, if any, and releases its
   * locks.
   */
  | { readonly kind: 'finish'; readonly txnId: string; readonly writeSet: Buffer }
  /**
   * At the coordinator: deletes the transaction record, once all participants have applied their write sets.
   */
  | { readonly kind: 'forget'; readonly txnId: string }
  /**
   * At the coordinator: checks whether the transaction can still commit, or has committed and still has a
   * transaction record.
   */
  | { readonly kind: 'isOpen'; readonly txnId: string };

/** The prepare phase: locks keys for a transaction and returns their records. */
export interface LockCommand {
  readonly kind: 'lock';
  readonly txnId: string;
  /** Keys that only this transaction may read or change. */
  readonly exclusive: readonly Buffer[];
  /** Keys that other requests may read but not change. */
  readonly shared: readonly Buffer[];
  /**
   * Whether the command waits for keys that other transactions have locked. If false, it is rejected on a
   * conflict.
   */
  readonly waits: boolean;
  /** Set if the transaction has too many keys to receive all their records at once. */
  readonly omitsRecords?: true;
}

/**
 * Checks that the keys have not changed since their read versions, and then reads `rows` of those keys
 * (usually pages).
 */
export interface CompareKeysCommand {
  readonly kind: 'compareKeys';
  readonly readSets: readonly ReadSet[];
  readonly rows: readonly Buffer[];
}

export interface ReadSet {
  readonly readVersion: string;
  readonly keys: readonly Buffer[];
}

/**
 * Lists keys in SCAN order, starting at `from`. Also returns a read version, the slot's key count and the
 * point at which to continue. If `count` is 0, it returns only the read version and the key count.
 */
export interface ListKeysCommand {
  readonly kind: 'listKeys';
  readonly txnId: string | undefined;
  readonly from: ScanPosition;
  readonly count: number;
  /**
   * How long to pause other writes. Set when the transaction has failed validation too often because the slot
   * kept changing. Zero ends a pause of the same transaction.
   */
  readonly holdWritesMs: number;
}

/**
 * At the coordinator: commits the transaction. The write sets of the other participants are stored until
 * those slots have applied them.
 */
export interface CommitCommand {
  readonly kind: 'commit';
  readonly txnId: string;
  readonly writeSet: Buffer;
  readonly participants: readonly ParticipantWriteSet[];
}

/** A transaction's changes to the keys of one slot other than its coordinator (`slot/state/write-set.ts`). */
export interface ParticipantWriteSet {
  readonly groupId: number;
  readonly writeSet: Buffer;
}

/** The commands that a leader logs to set the key range of its slot, or to split or merge the slot. */
export type AdminCommand =
  /**
   * Records the range of a slot that was never split or merged, so that replicas do not depend on their
   * node's topology for it.
   */
  | { readonly kind: 'initialRange'; readonly interval: Interval }
  /**
   * Copies the pages of renamed large values to the current position of their keys. RENAME leaves the pages
   * at the old position, and a split assigns pages by position, so it could otherwise separate a key from its
   * pages.
   */
  | { readonly kind: 'copyPages'; readonly keys: readonly Buffer[] }
  /** Splits the slot. It keeps `interval`, and the positions after that move to the new slot. */
  | { readonly kind: 'split'; readonly interval: Interval; readonly newSlot: NewSlot }
  /**
   * Announces that this group will be merged into the slot. An undefined `groupId` cancels the announcement.
   */
  | { readonly kind: 'expectMerge'; readonly groupId: number | undefined }
  /** Hands all keys of the slot over to the target group of a merge. */
  | { readonly kind: 'leave'; readonly target: MergeTarget }
  /**
   * Extends the slot to `interval` with the keys of the source group, which has applied `leave`. The pages of
   * a large value are stored under a *generation*, an id derived from the index of the log entry that created
   * the value. From now on `generationOffset` is added to that index, so that new generations cannot collide
   * with those of the source.
   */
  | {
      readonly kind: 'merge';
      readonly interval: Interval;
      readonly groupId: number;
      readonly generationOffset: number;
    };

/**
 * A transaction on cluster metadata, which the built-in placement manager logs in its own slot
 * (`cluster/metadata-slot.ts`).
 */
export interface MetadataCommand {
  readonly kind: 'transact';
  readonly txn: MetadataTxn;
}

/**
 * Makes every replica compute a digest of about `bytes` of its rows as of this entry
 * (`node/consistency/digest.ts`). It changes no data.
 */
export interface DigestCommand {
  readonly kind: 'digest';
  readonly from: RowCursor;
  readonly bytes: number;
}

/** A digest command, with the feature level of its log entry. */
export interface DigestStep extends Pick<DigestCommand, 'from' | 'bytes'> {
  readonly featureLevel: number;
}

/** Deletes keys because their table has reached its size limit. Keys that a transaction has locked are skipped. */
export interface EvictCommand {
  readonly kind: 'evict';
  readonly keys: readonly Buffer[];
  /** Skips the keys that have no expiry, which a client may have removed since they were chosen. */
  readonly onlyVolatile: boolean;
  /** Set if a client deletes the documents of this search index instead. Other keys are skipped. */
  readonly indexId?: number;
}

/** Reads (`search`) or changes (`index`) the secondary indexes. `search/messages.ts` defines the message. */
export interface IndexCommand {
  readonly kind: 'search' | 'index';
  readonly message: Buffer;
}

/**
 * The steps with which a restore fills a slot (`bulk-load/steps.ts`):
 *
 * - `inspect` summarizes the slot.
 * - `fence` closes the slot to clients if it is empty, and `reset` closes and empties it.
 * - `open` starts the load. Its value, if any, is an index record.
 * - `putCode` stores functions and scripts. Its values are the names and values of internal records.
 * - `put` writes one piece of each key, and `compare` checks that the slot holds these pieces.
 * - `release` opens the slot to clients.
 */
const LOAD_STEPS = ['inspect', 'fence', 'reset', 'open', 'putCode', 'put', 'compare', 'release'] as const;

export interface LoadCommand {
  readonly kind: 'load';
  readonly step: (typeof LOAD_STEPS)[number];
  /** A fencing token: a slot rejects ids below the highest that it has seen. */
  readonly restoreId: number;
  readonly keys: readonly Buffer[];
  readonly values: readonly Buffer[];
}

export function parseLoadStep(name: string): LoadCommand['step'] {
  const step = LOAD_STEPS.find((known) => known === name);
  if (step === undefined) throw new FormatError(`unknown load step ${JSON.stringify(name)}`);
  return step;
}

const EMPTY_WRITE_SET = Buffer.alloc(0);

/** Returns the command that releases a transaction's locks in a slot without changing any key. */
export function releaseLocksCommand(txnId: string): TwoPhaseCommand {
  return { kind: 'finish', txnId, writeSet: EMPTY_WRITE_SET };
}

/**
 * Returns the keys that an internal command refers to. For a lock command, they are in the same order as the
 * records in its reply.
 */
export function keysOfInternalCommand(command: InternalCommand): readonly Buffer[] {
  switch (command.kind) {
    case 'lock':
      return command.shared.length === 0 ? command.exclusive : [...command.exclusive, ...command.shared];
    case 'readKeys':
    case 'copyPages':
    case 'evict':
    case 'load':
      return command.keys;
    case 'compareKeys':
      return command.readSets.flatMap(({ keys }) => keys);
    default:
      return NO_KEYS;
  }
}

const NO_KEYS: readonly Buffer[] = [];
/** About the smallest size of one key's change in a part. */
const BYTES_PER_CHANGE = 32;

export function lockSetOf({ exclusive, shared }: LockCommand): KeyLockSet {
  const lock = new Map<string, LockMode>();
  for (const key of exclusive) lock.set(toKeyName(key), 'exclusive');
  for (const key of shared) lock.set(toKeyName(key), 'shared');
  return lock;
}

/**
 * Returns the cost of an internal command, measured in arguments. A write set counts as the number of keys
 * that it changes.
 */
export function weightOfInternalCommand(command: InternalCommand): number {
  if (command.kind === 'part') return weightOfChanges(command.changes);
  if (command.kind === 'finish') return writeSetKeyCount(command.writeSet);
  return command.kind === 'commit'
    ? writeSetKeyCount(command.writeSet) + command.participants.length
    : keysOfInternalCommand(command).length;
}

/** Returns the cost of applying the encoded changes of a part, measured in arguments. */
export function weightOfChanges(changes: Buffer): number {
  return Math.ceil(changes.length / BYTES_PER_CHANGE);
}

/** Returns the number of keys that a write set changes, which is its first field. */
export function writeSetKeyCount(writeSet: Buffer): number {
  return writeSet.length === 0 ? 0 : new ByteReader(writeSet).varint();
}

/**
 * Returns true if the command changes which keys the slot owns. Its entry removes no expired keys, so that
 * the key counts in the command stay correct.
 */
export function changesInterval({ kind }: InternalCommand): boolean {
  return kind === 'split' || kind === 'leave' || kind === 'merge';
}

/**
 * Returns true if the command leaves a lock or a commit in this slot. A coordinator may receive such a
 * command even if it owns none of the transaction's keys.
 */
export function leavesTxnState({ kind }: InternalCommand): boolean {
  return kind === 'lock' || kind === 'commit';
}

/** Returns true if the command applies to all keys of the slot. */
export function coversWholeSlot(command: InternalCommand): boolean {
  const { kind } = command;
  if (kind === 'load') return command.keys.length === 0;
  if (kind === 'readNames') return true;
  return (
    kind === 'grant' || kind === 'listKeys' || kind === 'compareSlot' || kind === 'search' || kind === 'index'
  );
}

/** Returns true if other slots act on the command's result, so that even an async group must not lose it. */
export function decidesCrossSlotTxn(command: InternalCommand): boolean {
  const { kind } = command;
  if (kind === 'part') return command.groupIds.length > 1;
  return kind === 'lock' || kind === 'inquire' || releasedTxnId(command) !== undefined;
}

/** Returns the id of the transaction whose locks this command releases, if any. */
export function releasedTxnId(command: InternalCommand): string | undefined {
  const { kind } = command;
  return kind === 'resolve' || kind === 'commit' || kind === 'finish' ? command.txnId : undefined;
}

/** Returns true for the part of a transaction that has no other, which takes effect at once. */
export function isOnlyPart(command: InternalCommand): boolean {
  return command.kind === 'part' && command.groupIds.length === 1;
}

/** Returns true for the commands that complete a transaction, for which others may be waiting. */
export function completesTxn(command: InternalCommand): boolean {
  const { kind } = command;
  return kind === 'part' || kind === 'inquire' || releasedTxnId(command) !== undefined;
}
