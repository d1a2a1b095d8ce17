/**
 * Executes the internal commands with which a transaction reads a slot and commits its part there
 * (docs/internals/transactions.md). `slot/model/internal-commands.ts` describes the commands.
 *
 * A part cannot fail. It directly follows the state that its transaction has read, and its keys stay locked until it is
 * resolved.
 */
import { array, bulk, error, integer, NULL, OK, type Reply } from '../../resp/reply.js';
import {
  type FetchCommand,
  PART_STATES,
  type PartCommand,
  type ResolveCommand,
  type TxnReadCommand,
} from '../../slot/model/internal-commands.js';
import { toKeyName } from '../../slot/model/key-encoding.js';
import type { Argv } from '../../slot/model/state-machine.js';
import { type GrantedSlot, PageFault, type ScanRange, type Txn, type View } from '../../slot/model/txn.js';
import {
  COMMITTED_PREFIX,
  decodeChanges,
  decodePartRecord,
  encodePartRecord,
  INTERNALS_LOCK,
  keysOfWriteSet,
  UNRESOLVED_PREFIX,
} from '../../slot/txn/part.js';
import { keysRange, readNameSnapshot } from '../keys/scan.js';

export const SNAPSHOT_LOST = {
  kind: 'error',
  text: 'TRYAGAIN the slot has no snapshot of its key names',
} as const;
const NOT_GRANTED = error('TRYAGAIN the transaction has lost its grant');
/** Stands for the record of a key that an unresolved part has locked. */
const LOCKED = integer(0);

/** Runs an effect. The command has succeeded on the same data before. */
export type RunEffect = (txn: Txn, argv: Argv, nowMs: number) => void;

export function readTxnCommand(view: View, command: TxnReadCommand): Reply {
  if (command.kind === 'listParts') {
    const txnIds = view.internalNames(UNRESOLVED_PREFIX).map((name) => name.slice(UNRESOLVED_PREFIX.length));
    return array(txnIds.concat(view.resolvedEarly ?? []).map((txnId) => bulk(txnId)));
  }
  if (command.kind === 'readNames')
    return readNameSnapshot(view, command.txnId, command.cursor) ?? SNAPSHOT_LOST;
  // Without the grant, the requested pages could have been deleted.
  const slot = view.openGrant?.(command.txnId);
  if (command.kind === 'snapshotNames') {
    // An unresolved part may have been resolved in another slot.
    if (slot === undefined || slot.hasLocks) return SNAPSHOT_LOST;
    slot.snapshotNames(keysRange(view, Buffer.from(command.pattern)));
    return OK;
  }
  if (slot === undefined) return NOT_GRANTED;
  if (command.kind === 'fetch') return fetchRows(view, slot, command);
  if (command.kind === 'fetchNames') return fetchNames(view, command.range);
  if (command.kind === 'fetchInternal') {
    const value = view.internal(command.name);
    return slot.isLocked(INTERNALS_LOCK) ? LOCKED : value === undefined ? NULL : bulk(value);
  }
  const { token, keys } = command;
  const names = keys.map(toKeyName);
  return names.some(slot.isLocked) ? NULL : integer(Number(slot.isUntouched(names, token)));
}

/** Replies with the slot's last timestamp, its key count, whether it has locks, its `GrantIds`, and an item for each request. */
function fetchRows(view: View, slot: GrantedSlot, { heads, keys, pages }: FetchCommand): Reply {
  view.prefetch(heads, true);
  view.prefetch(keys);
  const items: Reply[] = [integer(slot.stampMs), integer(slot.keyCount), integer(Number(slot.hasLocks))];
  const { current, previous } = slot.grantIds;
  items.push(bulk(current), previous === undefined ? NULL : bulk(previous));
  const add = (key: Buffer, isHeadEnough: boolean): void => {
    const row = slot.encodedRecord(key, isHeadEnough);
    items.push(slot.isLocked(toKeyName(key)) ? LOCKED : row === undefined ? NULL : bulk(row));
  };
  for (const key of heads) add(key, true);
  for (const key of keys) add(key, false);
  for (const row of view.rows(pages)) items.push(bulk(row!));
  return array(items);
}

/** Replies with the position at which to continue, and then with the name, type and expiry of each key. */
function fetchNames(view: View, range: ScanRange): Reply {
  const { keys, next } = view.scan(range);
  const items = [next === undefined ? NULL : bulk(Buffer.from(String(next), 'latin1'))];
  for (const { key, kind, expireAtMs } of keys)
    items.push(bulk(key), bulk(kind), expireAtMs === undefined ? NULL : integer(expireAtMs));
  return array(items);
}

export function applyPart(txn: Txn, part: PartCommand, run: RunEffect): Reply {
  const { txnId, groupIds, changes } = part;
  if (groupIds.length === 1) applyChanges(txn, changes, run);
  else txn.putInternal(UNRESOLVED_PREFIX + txnId, encodePartRecord(part, changes), true);
  return OK;
}

/** Replies with 1, or with 0 if the slot has no unresolved part of the transaction. */
export function applyResolution(txn: Txn, { txnId, commits }: ResolveCommand, run: RunEffect): Reply {
  const record = txn.internal(UNRESOLVED_PREFIX + txnId);
  if (record === undefined) return integer(0);
  const { changes, ...members } = decodePartRecord(record);
  if (commits) {
    applyChanges(txn, changes, run);
    txn.putInternal(COMMITTED_PREFIX + txnId, encodePartRecord(members), true);
  }
  txn.putInternal(UNRESOLVED_PREFIX + txnId, undefined);
  return integer(1);
}

export function partStateOf(view: View, txnId: string): Reply {
  if (view.internal(COMMITTED_PREFIX + txnId) !== undefined) return integer(PART_STATES.committed);
  return integer(
    view.internal(UNRESOLVED_PREFIX + txnId) === undefined ? PART_STATES.none : PART_STATES.unresolved,
  );
}

function applyChanges(txn: Txn, bytes: Buffer, run: RunEffect): void {
  const { timeMs, clears, writeSet, effects, internals, notices } = decodeChanges(bytes);
  if (clears) txn.clear();
  try {
    txn.replayAt!(timeMs, () => {
      txn.applyWriteSet(writeSet);
      for (const { commands } of effects) for (const argv of commands) run(txn, argv, timeMs);
    });
  } catch (error) {
    if (!(error instanceof PageFault)) throw error;
    // A fault repeats the whole part, so all missing records are requested at once.
    txn.prefetch(keysOfWriteSet(writeSet), true);
    txn.prefetch(effects.map(({ key }) => key));
    throw error;
  }
  for (const [name, value] of internals) txn.putInternal(name, value);
  for (const notice of notices) txn.publish(notice);
}
