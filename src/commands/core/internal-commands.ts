/**
 * Executes internal commands against a slot. They implement transactions, splits and merges, and updates to the
 * placement manager's metadata. `slot/model/internal-commands.ts` defines them.
 *
 * Internal commands are logged and replied to like other commands, but clients cannot send them.
 */
import { OK, type Reply } from '../../resp/reply.js';
import type { EvictCommand, InternalCommand } from '../../slot/model/internal-commands.js';
import {
  EXPECTED_SOURCE,
  encodeInterval,
  encodeMergeTarget,
  encodeNewSlot,
  encodeNumber,
  GENERATION_OFFSET,
  INITIAL_INTERVAL,
  INTERVAL,
  MERGE_SOURCE,
  MERGE_TARGET,
  NEW_SLOT,
} from '../../slot/model/range-records.js';
import type { Txn, View } from '../../slot/model/txn.js';
import { COMMITTED_PREFIX } from '../../slot/txn/part.js';
import { applyMetadataTxn } from './metadata-txn.js';
import { applyTwoPhaseCommand, readTwoPhaseCommand } from './two-phase-commands.js';
import { applyPart, applyResolution, partStateOf, type RunEffect, readTxnCommand } from './txn-commands.js';

export function readInternalCommand(view: View, command: InternalCommand): Reply {
  switch (command.kind) {
    case 'fetch':
    case 'fetchInternal':
    case 'fetchNames':
    case 'checkWatch':
    case 'snapshotNames':
    case 'readNames':
    case 'listParts':
      return readTxnCommand(view, command);
    default:
      return readTwoPhaseCommand(view, command);
  }
}

/**
 * Applies a logged internal command. An `interval` is the key range that the slot owns. In a merge, the
 * target slot logs `expectMerge`, the source slot logs `leave` to hand over its keys, and the target logs
 * `merge` to take them. `generationOffset` keeps the ids under which the target stores new large values from
 * colliding with those of the source. `transact` updates the placement manager's metadata, and `digest`
 * starts a replica consistency check.
 */
export function applyInternalCommand(txn: Txn, command: InternalCommand, runEffect: RunEffect): Reply {
  switch (command.kind) {
    case 'part':
      return applyPart(txn, command, runEffect);
    case 'resolve':
      return applyResolution(txn, command, runEffect);
    case 'inquire':
      return partStateOf(txn, command.txnId);
    case 'forgetParts':
      for (const txnId of command.txnIds) txn.putInternal(COMMITTED_PREFIX + txnId, undefined);
      return OK;
    case 'copyPages':
      // RENAME leaves the pages of a large value where the old key name put them, so a split could separate
      // the key from its pages. Copying the key onto itself stores the pages with the key.
      for (const key of command.keys) txn.copy(key, key);
      return OK;
    case 'evict':
      return evict(txn, command);
    case 'initialRange':
      return putInternalRecords(txn, { [INITIAL_INTERVAL]: encodeInterval(command.interval) });
    // These commands only record the split or merge. The slot carries it out after applying them
    // (`slot/split-merge.ts`).
    case 'split':
      return putInternalRecords(txn, {
        [INTERVAL]: encodeInterval(command.interval),
        [NEW_SLOT]: encodeNewSlot(command.newSlot),
      });
    case 'expectMerge':
      return putInternalRecords(txn, {
        [EXPECTED_SOURCE]: command.groupId === undefined ? undefined : encodeNumber(command.groupId),
      });
    case 'leave':
      return putInternalRecords(txn, { [MERGE_TARGET]: encodeMergeTarget(command.target) });
    case 'merge':
      return putInternalRecords(txn, {
        [INTERVAL]: encodeInterval(command.interval),
        [MERGE_SOURCE]: encodeNumber(command.groupId),
        [GENERATION_OFFSET]: encodeNumber(command.generationOffset),
      });
    case 'transact':
      return applyMetadataTxn(txn, command.txn);
    // The node computes the digest after the entry is applied.
    case 'digest':
      return OK;
    default:
      return applyTwoPhaseCommand(txn, command);
  }
}

function evict(txn: Txn, { keys, onlyVolatile }: EvictCommand): Reply {
  for (const key of keys) {
    if (onlyVolatile && txn.head(key)?.expireAtMs === undefined) continue;
    if (txn.delete(key)) txn.publish({ key, eventClass: 'e', event: 'evicted' });
  }
  return OK;
}

function putInternalRecords(txn: Txn, records: Readonly<Record<string, Buffer | undefined>>): Reply {
  for (const [name, value] of Object.entries(records)) txn.putInternal(name, value);
  return OK;
}
