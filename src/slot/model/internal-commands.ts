/**
 * What a slot is asked, and logs, besides clients' commands: the steps of a unit over several slots (docs/units.md), those of a split or a merge
 * (docs/architecture.md), transactions on the placement manager's metadata, and those of the consistency check.
 *
 * A *unit* is a command, script or transaction. Its *home* is the slot whose leader drives it and whose log commits it. Its *effects* are its
 * encoded changes to one slot's keys. A *mark* names a moment at a leader, so that a later step can ask whether keys have changed since.
 *
 * commands/core/internal-commands.ts runs the steps, and internal-command-codec.ts encodes them.
 */

import type { RowCursor } from '../../cluster/consistency.js';
import type { MetadataTxn } from '../../cluster/metadata-slot.js';
import { ByteReader } from '../../util/bytes.js';
import { toKeyName } from './key-encoding.js';
import type { KeyLockSet, LockMode } from './lock-table.js';
import type { Interval } from './position.js';
import type { MergeTarget, NewSlot } from './range-records.js';
import type { ScanPosition } from './txn.js';

export type InternalCommand = TxnCommand | AdminCommand | MetadataCommand | DigestCommand;

/** `unit`: the unit's name, which begins with the group id of its home. */
export type TxnCommand =
  | LockCommand
  /** Reads rows by name: of keys that the unit has locked or, without a unit, the record of any key. */
  | { readonly kind: 'readRows'; readonly txnId: string | undefined; readonly rows: readonly Buffer[] }
  /** Confirms that this replica still leads and, with a unit, that the unit still has its locks. */
  | { readonly kind: 'confirm'; readonly txnId: string | undefined }
  /** Reads the records of keys without locking them. The reply begins with a mark of that moment. */
  | { readonly kind: 'readKeys'; readonly keys: readonly Buffer[] }
  | CompareKeysCommand
  | ListKeysCommand
  /** Checks that no key of the slot has changed since the mark. */
  | { readonly kind: 'compareSlot'; readonly txnId: string | undefined; readonly readVersion: string }
  | CommitCommand
  /** In a slot other than the home: applies the unit's effects on this slot, if any, and releases its locks. */
  | { readonly kind: 'finish'; readonly txnId: string; readonly writeSet: Buffer }
  /** In the home: drops the kept effects, once all other slots have finished. */
  | { readonly kind: 'forget'; readonly txnId: string }
  /** In the home: asks whether the unit may yet commit, or has committed and is not forgotten. */
  | { readonly kind: 'isOpen'; readonly txnId: string };

/** Locks keys for a unit, and returns their records. */
export interface LockCommand {
  readonly kind: 'lock';
  readonly txnId: string;
  /** Only this unit may read or change these keys. */
  readonly exclusive: readonly Buffer[];
  /** Other requests may read these keys; none may change them. */
  readonly shared: readonly Buffer[];
  /** Whether the step waits for keys that other units have locked. If not, it is refused. */
  readonly waits: boolean;
}

/** Checks that the keys are unchanged since their marks, and then reads `rows` of them, mostly pages. */
export interface CompareKeysCommand {
  readonly kind: 'compareKeys';
  readonly readSets: readonly ReadSet[];
  readonly rows: readonly Buffer[];
}

export interface ReadSet {
  readonly readVersion: string;
  readonly keys: readonly Buffer[];
}

/** Lists the keys from a position on, with a mark of that moment, the slot's size and the next position. `count` 0: only mark and size. */
export interface ListKeysCommand {
  readonly kind: 'listKeys';
  readonly txnId: string | undefined;
  readonly from: ScanPosition;
  readonly count: number;
  /** How long other writes are paused, because the unit has found the slot changed too often. */
  readonly holdWritesMs: number;
}

/** In the home: commits the unit. Its effects on other slots are kept until those have finished. */
export interface CommitCommand {
  readonly kind: 'commit';
  readonly txnId: string;
  readonly writeSet: Buffer;
  readonly participants: readonly ParticipantWriteSet[];
}

/** What a unit did to the keys of another slot than its home (slot/state/write-set.ts). */
export interface ParticipantWriteSet {
  readonly groupId: number;
  readonly writeSet: Buffer;
}

/** The steps that a leader logs to set the range of its slot, or to split or merge it. */
export type AdminCommand =
  /** Records the range of a slot that was never split or merged, so that no replica depends on its node's topology for it. */
  | { readonly kind: 'initialRange'; readonly interval: Interval }
  /** Copies the pages of large values that were renamed, so that they lie at their key's position. */
  | { readonly kind: 'copyPages'; readonly keys: readonly Buffer[] }
  /** The slot keeps this interval; the positions after it go to the new slot. */
  | { readonly kind: 'split'; readonly interval: Interval; readonly newSlot: NewSlot }
  /** Announces that this group will be merged into the slot; undefined withdraws that. */
  | { readonly kind: 'expectMerge'; readonly groupId: number | undefined }
  /** The slot gives up all its keys to the target group. */
  | { readonly kind: 'leave'; readonly target: MergeTarget }
  /**
   * The slot grows to this interval, with the keys of a group that has left. `generationOffset` is added to log indexes to number the generations of
   * large keys from now on, so that no number of that group is used again.
   */
  | {
      readonly kind: 'merge';
      readonly interval: Interval;
      readonly groupId: number;
      readonly generationOffset: number;
    };

/** What the placement manager logs in its own slot (cluster/metadata-slot.ts). */
export interface MetadataCommand {
  readonly kind: 'transact';
  readonly txn: MetadataTxn;
}

/** Asks every replica for the digest of about `bytes` of its rows, as of this entry (node/consistency/digest.ts). It changes nothing. */
export interface DigestCommand {
  readonly kind: 'digest';
  readonly from: RowCursor;
  readonly bytes: number;
}

const EMPTY_WRITE_SET = Buffer.alloc(0);

/** The step that releases a unit's locks in a slot without changing any key. */
export function releaseLocksCommand(txnId: string): TxnCommand {
  return { kind: 'finish', txnId, writeSet: EMPTY_WRITE_SET };
}

/** The keys that a step names. For a lock, in the order of the records in its reply. */
export function keysOfInternalCommand(command: InternalCommand): readonly Buffer[] {
  switch (command.kind) {
    case 'lock':
      return command.shared.length === 0 ? command.exclusive : [...command.exclusive, ...command.shared];
    case 'readKeys':
    case 'copyPages':
      return command.keys;
    case 'compareKeys':
      return command.readSets.flatMap(({ keys }) => keys);
    default:
      return NO_KEYS;
  }
}

const NO_KEYS: readonly Buffer[] = [];

export function lockSetOf({ exclusive, shared }: LockCommand): KeyLockSet {
  const lock = new Map<string, LockMode>();
  for (const key of exclusive) lock.set(toKeyName(key), 'exclusive');
  for (const key of shared) lock.set(toKeyName(key), 'shared');
  return lock;
}

/** The cost of a step, counted in arguments. Effects count by the number of keys that they change. */
export function weightOfInternalCommand(command: InternalCommand): number {
  if (command.kind === 'finish') return writeSetKeyCount(command.writeSet);
  return command.kind === 'commit'
    ? writeSetKeyCount(command.writeSet) + command.participants.length
    : keysOfInternalCommand(command).length;
}

/** The number of keys that a unit's effects change; it is their first field. */
export function writeSetKeyCount(writeSet: Buffer): number {
  return writeSet.length === 0 ? 0 : new ByteReader(writeSet).varint();
}

/** Whether the step changes which keys the slot owns. Its entry removes no expired keys, so that the step's figures stay true. */
export function changesInterval({ kind }: InternalCommand): boolean {
  return kind === 'split' || kind === 'leave' || kind === 'merge';
}

/** Whether the step leaves a lock or a commit in this slot. A unit's home may get one without having any of the unit's keys. */
export function leavesTxnState({ kind }: InternalCommand): boolean {
  return kind === 'lock' || kind === 'commit';
}

/** Whether the step concerns all keys of the slot. */
export function coversWholeSlot({ kind }: InternalCommand): boolean {
  return kind === 'listKeys' || kind === 'compareSlot';
}

/** The unit that releases its locks with this step. */
export function releasedTxnId(command: InternalCommand): string | undefined {
  return command.kind === 'commit' || command.kind === 'finish' ? command.txnId : undefined;
}
