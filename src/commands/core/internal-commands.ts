/**
 * What steps do to a slot: those of units over several slots, of splits and merges, and of the placement manager's metadata (slot/model/internal-commands.ts says what they are, docs/units.md tells the
 * protocol of units).
 *
 * They are logged and replied to like commands, but no client can send them. None of them fails once a unit is decided: what may be refused is refused
 * when the keys are locked.
 */
import { array, bulk, error, integer, NULL, OK, type Reply } from '../../resp/reply.js';
import {
  type CommitStep,
  type CompareStep,
  keysOfStep,
  type ListStep,
  type LockStep,
  lockOf,
  type Step,
} from '../../slot/model/internal-commands.js';
import { keyOf, rowName } from '../../slot/model/key-encoding.js';
import {
  EXPECTED_SOURCE,
  encodeInterval,
  encodeMergeTarget,
  encodeNewSlot,
  encodeNumber,
  INITIAL_INTERVAL,
  INTERVAL,
  LIVES,
  MERGE_SOURCE,
  MERGE_TARGET,
  NEW_SLOT,
} from '../../slot/model/range-records.js';
import type { ScanPage, Txn, View } from '../../slot/model/txn.js';
import { decodeLock, encodeLock, joined, lockName } from '../../slot/txn/key-locks.js';
import { encodeKept, keptName } from '../../slot/txn/txn-records.js';
import { INTERNAL_ERROR } from './errors.js';
import { transact } from './metadata-txn.js';

/** Nothing of the unit was done, nor will be. */
const GIVEN_UP = error('TRYAGAIN the unit was given up');

/** What the unit has read may not be so any more. */
const CHANGED = error('TRYAGAIN the keys were changed');

export function readStep(view: View, step: Step): Reply {
  switch (step.kind) {
    case 'readRows':
      // Only who has locked a key may ask for its pages: those of others may be gone at any moment.
      return isGivenUp(view, step.unit) ? GIVEN_UP : array(view.rows(step.rows).map(orNull));
    case 'confirm':
      return isGivenUp(view, step.unit) ? GIVEN_UP : OK;
    case 'readKeys':
      return array([bulk(Buffer.from(view.mark(step.keys))), ...recordsAt(view, step.keys)]);
    case 'compareKeys':
      return compareKeys(view, step);
    case 'listKeys':
      return listKeys(view, step);
    case 'compareSlot':
      return view.isQuiet(step.mark, step.unit ?? '') ? OK : CHANGED;
    case 'isOpen': {
      const isOpen = view.internal(keptName(step.unit)) ?? view.internal(lockName(step.unit));
      return integer(isOpen === undefined ? 0 : 1);
    }
    default:
      return error(INTERNAL_ERROR);
  }
}

export function applyStep(txn: Txn, step: Step): Reply {
  switch (step.kind) {
    case 'lock':
      return lock(txn, step);
    case 'commit':
      return commit(txn, step);
    case 'finish':
      return finish(txn, step.unit, step.effects);
    case 'forget':
      return remember(txn, { [keptName(step.unit)]: undefined });
    case 'copyPages':
      // A copy has pages of its own.
      for (const key of step.keys) txn.copy(key, key);
      return OK;
    case 'initialRange':
      return remember(txn, { [INITIAL_INTERVAL]: encodeInterval(step.interval) });
    // What follows from these is the slot's own business, once it has applied them (slot/split-merge.ts).
    case 'split':
      return remember(txn, {
        [INTERVAL]: encodeInterval(step.interval),
        [NEW_SLOT]: encodeNewSlot(step.newSlot),
      });
    case 'expectMerge':
      return remember(txn, {
        [EXPECTED_SOURCE]: step.groupId === undefined ? undefined : encodeNumber(step.groupId),
      });
    case 'leave':
      return remember(txn, { [MERGE_TARGET]: encodeMergeTarget(step.target) });
    case 'merge':
      return remember(txn, {
        [INTERVAL]: encodeInterval(step.interval),
        [MERGE_SOURCE]: encodeNumber(step.groupId),
        [LIVES]: encodeNumber(step.livesBefore),
      });
    case 'transact':
      return transact(txn, step.txn);
    // The node computes the digest after the entry is applied.
    case 'digest':
      return OK;
    default:
      return readStep(txn, step);
  }
}

function remember(txn: Txn, records: Readonly<Record<string, Buffer | undefined>>): Reply {
  for (const [name, value] of Object.entries(records)) txn.putInternal(name, value);
  return OK;
}

function isGivenUp(view: View, unit: string | undefined): boolean {
  return unit !== undefined && view.internal(lockName(unit)) === undefined;
}

function recordsAt(view: View, keys: readonly Buffer[]): readonly Reply[] {
  return view.rows(keys.map((key) => rowName(key, view.isByRange))).map(orNull);
}

/** What is there under the keys comes with the lock: the unit is going to ask for it. */
function lock(txn: Txn, step: LockStep): Reply {
  const name = lockName(step.unit);
  const held = txn.internal(name);
  const found = recordsAt(txn, keysOfStep(step));
  txn.putInternal(name, encodeLock(joined(held && decodeLock(held), lockOf(step))));
  return array(found);
}

function compareKeys(view: View, { seen, rows }: CompareStep): Reply {
  // Before the rows: those of a key that was changed may be gone.
  if (!seen.every(({ mark, keys }) => view.isUnchanged(keys, mark))) return CHANGED;
  return array(view.rows(rows).map(orNull));
}

/** Without a count only the size is asked for. */
function listKeys(view: View, { unit = '', from, count }: ListStep): Reply {
  const mark = view.mark([]);
  if (!view.isQuiet(mark, unit)) return CHANGED;
  const page: ScanPage = count === 0 ? { keys: [], next: undefined } : view.scan({ from, count });
  const next = page.next === undefined ? NULL : bulk(Buffer.from(String(page.next), 'latin1'));
  const found = page.keys.flatMap(({ key, kind }) => [bulk(key), bulk(Buffer.from(kind))]);
  return array([bulk(Buffer.from(mark)), integer(view.size()), next, ...found]);
}

function commit(txn: Txn, { unit, effects, others }: CommitStep): Reply {
  if (txn.internal(lockName(unit)) === undefined) return GIVEN_UP;
  txn.takeOver(effects);
  release(txn, unit);
  if (others.length > 0) txn.putInternal(keptName(unit), encodeKept(others));
  return OK;
}

/** However often it is asked: the lock is there once. */
function finish(txn: Txn, unit: string, effects: Buffer): Reply {
  if (txn.internal(lockName(unit)) === undefined) return OK;
  txn.takeOver(effects);
  release(txn, unit);
  return OK;
}

function release(txn: Txn, unit: string): void {
  const name = lockName(unit);
  const keys = [...decodeLock(txn.internal(name)!).keys()].map(keyOf);
  // What came of age while it was locked is due now: its records must be known.
  txn.prefetch(keys);
  txn.putInternal(name, undefined);
}

function orNull(bytes: Buffer | undefined): Reply {
  return bytes === undefined ? NULL : bulk(bytes);
}
