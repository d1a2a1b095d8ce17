/**
 * Executes the internal commands of two-phase commit, which feature levels up to 8 use for cross-slot transactions.
 * Stored logs contain them, and the nodes of a mixed cluster send them (`node/mixed-cluster/`).
 *
 * A transaction first locks its keys in each slot (`lock`). Its *coordinator* slot then logs `commit`, which also stores
 * a *transaction record* with the write set of every other participant. Each participant applies its write set with
 * `finish`, and `forget` then deletes the transaction record. A transaction can also read without locks. It then gets a
 * *read version*, a token with which it later checks that the keys have not changed.
 */
import { array, bulk, error, integer, NULL, OK, type Reply } from '../../resp/reply.js';
import {
  type CommitCommand,
  type CompareKeysCommand,
  type InternalCommand,
  keysOfInternalCommand,
  type ListKeysCommand,
  type LockCommand,
  lockSetOf,
} from '../../slot/model/internal-commands.js';
import { rowName } from '../../slot/model/key-encoding.js';
import type { ScanPage, Txn, View } from '../../slot/model/txn.js';
import { decodeLock, encodeLock, lockRecordName, mergeLocks } from '../../slot/txn/key-locks.js';
import { encodeTxnRecord, txnRecordName } from '../../slot/txn/txn-records.js';
import { INTERNAL_ERROR } from './errors.js';

/** The transaction has had no effect and never will. */
const ABORTED = error('TRYAGAIN transaction aborted');

/** The data that the transaction read may have changed since. */
const CONFLICT = error('TRYAGAIN keys changed during the transaction');

/**
 * Executes an internal command that changes nothing. `readRows` and `confirm` first check that the
 * transaction still holds its locks. `readKeys` and `listKeys` return data with a read version, which
 * `compareKeys` and `compareSlot` validate. `isOpen` returns 1 if the transaction can still commit, or has
 * committed and still has its transaction record.
 */
export function readTwoPhaseCommand(view: View, command: InternalCommand): Reply {
  switch (command.kind) {
    case 'readRows':
      // Only the transaction that holds a key's lock may read its pages. Without the lock, the pages could be
      // deleted at any time.
      return isAborted(view, command.txnId) ? ABORTED : array(view.rows(command.rows).map(orNull));
    case 'confirm':
      return isAborted(view, command.txnId) ? ABORTED : OK;
    case 'readKeys':
      return array([
        bulk(Buffer.from(view.takeReadVersion(command.keys))),
        ...readRecords(view, command.keys),
      ]);
    case 'compareKeys':
      return compareKeys(view, command);
    case 'listKeys':
      return listKeys(view, command);
    case 'compareSlot':
      return view.isSlotUnchanged(command.readVersion, command.txnId ?? '') ? OK : CONFLICT;
    case 'isOpen': {
      const isOpen =
        view.internal(txnRecordName(command.txnId)) ?? view.internal(lockRecordName(command.txnId));
      return integer(isOpen === undefined ? 0 : 1);
    }
    default:
      return error(INTERNAL_ERROR);
  }
}

export function applyTwoPhaseCommand(txn: Txn, command: InternalCommand): Reply {
  switch (command.kind) {
    case 'lock':
      return lock(txn, command);
    case 'commit':
      return commit(txn, command);
    case 'finish':
      return resolve(txn, command.txnId, command.writeSet);
    case 'forget':
      txn.putInternal(txnRecordName(command.txnId), undefined);
      return OK;
    default:
      return readTwoPhaseCommand(txn, command);
  }
}

function isAborted(view: View, txnId: string | undefined): boolean {
  return txnId !== undefined && view.internal(lockRecordName(txnId)) === undefined;
}

function readRecords(view: View, keys: readonly Buffer[]): readonly Reply[] {
  return view.rows(keys.map((key) => rowName(key, view.isByRange))).map(orNull);
}

/**
 * Locks the keys (the prepare phase). Normally returns their records, because the transaction is about to read
 * them.
 */
function lock(txn: Txn, command: LockCommand): Reply {
  const name = lockRecordName(command.txnId);
  const existingLock = txn.internal(name);
  const keys = keysOfInternalCommand(command);
  if (command.omitsRecords) {
    // Like reading the records, this deletes the expired keys.
    txn.prefetch(keys, true);
    for (const key of keys) txn.head(key);
  }
  const records = command.omitsRecords ? [] : readRecords(txn, keys);
  txn.putInternal(name, encodeLock(mergeLocks(existingLock && decodeLock(existingLock), lockSetOf(command))));
  return array(records);
}

function compareKeys(view: View, { readSets, rows }: CompareKeysCommand): Reply {
  // Validate before reading the rows, because the rows of a changed key may have been deleted.
  if (!readSets.every(({ readVersion, keys }) => view.isUnchanged(keys, readVersion))) return CONFLICT;
  return array(view.rows(rows).map(orNull));
}

/**
 * Lists keys for a transaction that reads the whole slot. The reply holds a read version, the slot's key
 * count, the point at which to continue, and then each key with its type. With a count of 0, no keys are
 * listed.
 */
function listKeys(view: View, { txnId = '', from, count }: ListKeysCommand): Reply {
  const readVersion = view.takeReadVersion([]);
  if (!view.isSlotUnchanged(readVersion, txnId)) return CONFLICT;
  const page: ScanPage = count === 0 ? { keys: [], next: undefined } : view.scan({ from, count });
  const next = page.next === undefined ? NULL : bulk(Buffer.from(String(page.next), 'latin1'));
  const entries = page.keys.flatMap(({ key, kind }) => [bulk(key), bulk(Buffer.from(kind))]);
  return array([bulk(Buffer.from(readVersion)), integer(view.size()), next, ...entries]);
}

/**
 * Commits the transaction at the coordinator: applies its write set, releases its locks and, if there are
 * other participants, stores the transaction record.
 */
function commit(txn: Txn, { txnId, writeSet, participants }: CommitCommand): Reply {
  if (txn.internal(lockRecordName(txnId)) === undefined) return ABORTED;
  txn.applyWriteSet(writeSet);
  txn.putInternal(lockRecordName(txnId), undefined);
  if (participants.length > 0) txn.putInternal(txnRecordName(txnId), encodeTxnRecord(participants));
  return OK;
}

/**
 * Applies the write set at a participant and releases the locks. This is idempotent, because a repeated call
 * finds no lock.
 */
function resolve(txn: Txn, txnId: string, writeSet: Buffer): Reply {
  if (txn.internal(lockRecordName(txnId)) === undefined) return OK;
  txn.applyWriteSet(writeSet);
  txn.putInternal(lockRecordName(txnId), undefined);
  return OK;
}

function orNull(bytes: Buffer | undefined): Reply {
  return bytes === undefined ? NULL : bulk(bytes);
}
