/**
 * The request for a cross-slot transaction, as the client's node sends it. A cross-slot transaction is a
 * command, script or MULTI block whose keys are in several slots (shards, each with its own Raft group), and
 * that must still run atomically. This file also computes the locks that the transaction needs, and chooses
 * its coordinator: the slot whose leader runs the transaction and whose log records the commit.
 */

import type { TableInfo } from '../../cluster/topology.js';
import type { Args } from '../../commands/core/command-spec.js';
import { keyInOtherDatabase } from '../../commands/keys/databases.js';
import type { Flagged } from '../../slot/model/call-flags.js';
import { toKeyName } from '../../slot/model/key-encoding.js';
import type { KeyLockSet, LockMode } from '../../slot/model/lock-table.js';
import type { WatchedKeys } from '../../slot/model/request-body.js';
import type { StateMachine } from '../../slot/model/state-machine.js';
import { groupIdOfKey } from '../../slot/model/table-layout.js';
import type { ScriptUser } from '../../slot/model/txn.js';
import { mergeLocksInto } from '../../slot/txn/key-locks.js';
import { maxOf, minOf } from '../../util/lists.js';

export interface Watched extends WatchedKeys {
  readonly groupId: number;
}

/** One command of a cross-slot transaction, with the table that it runs in. */
export interface TableCommand extends Flagged {
  readonly tableId: number;
  readonly argv: Args;
  /** The user whose permissions a script runs with, if that user is restricted. */
  readonly user?: ScriptUser | undefined;
}

/**
 * A cross-slot transaction. It is sent to the leader of the coordinator slot instead of a command batch, and
 * is executed by `node/txn/dist-txn-manager.ts` rather than by a slot.
 */
export interface DistTxn {
  readonly kind: 'distTxn';
  readonly watched: readonly Watched[];
  readonly commands: readonly TableCommand[];
}

/** The keys to lock, by group id. The same key name may exist in several tables. */
export type LocksByGroup = ReadonlyMap<number, KeyLockSet>;

export interface GroupKey {
  readonly groupId: number;
  readonly key: Buffer;
}

/**
 * The mutable form of `LocksByGroup`. It is filled in place, because a transaction may have a hundred
 * thousand keys.
 */
type MutableLocks = Map<number, Map<string, LockMode>>;

function addKey(locks: MutableLocks, groupId: number, key: Buffer, mode: LockMode): void {
  const groupLock = locks.getOrInsertComputed(groupId, () => new Map<string, LockMode>());
  const name = toKeyName(key);
  if (groupLock.get(name) !== 'exclusive') groupLock.set(name, mode);
}

export function locksForKeys(keys: readonly GroupKey[], mode: LockMode): LocksByGroup {
  const locks: MutableLocks = new Map();
  for (const { groupId, key } of keys) addKey(locks, groupId, key, mode);
  return locks;
}

export function mergeLocks(all: Iterable<LocksByGroup>): LocksByGroup {
  const locks: MutableLocks = new Map();
  for (const locksByGroup of all) {
    for (const [groupId, lock] of locksByGroup) {
      const groupLock = locks.get(groupId);
      if (groupLock === undefined) locks.set(groupId, new Map(lock));
      else mergeLocksInto(groupLock, lock);
    }
  }
  return locks;
}

/**
 * Returns the locks for the keys that a transaction declares or watches. Keys that are only read get shared locks.
 */
export function declaredLocks(
  { watched, commands }: DistTxn,
  stateMachine: Pick<StateMachine<unknown>, 'keys' | 'sharedKeys'>,
  tableOf: (tableId: number) => TableInfo,
): LocksByGroup {
  const locks: MutableLocks = new Map();
  for (const { groupId, keys } of watched) for (const key of keys) addKey(locks, groupId, key, 'shared');
  for (const { tableId, argv } of commands) {
    const table = tableOf(tableId);
    const readOnlyKeys = new Set(stateMachine.sharedKeys?.(argv).map(toKeyName));
    for (const key of stateMachine.keys(argv))
      addKey(locks, groupIdOfKey(table, key), key, readOnlyKeys.has(toKeyName(key)) ? 'shared' : 'exclusive');
    // The destination key of a MOVE or COPY into another table.
    const destination = keyInOtherDatabase(argv);
    if (destination !== undefined)
      addKey(
        locks,
        groupIdOfKey(tableOf(destination.tableId), destination.key),
        destination.key,
        'exclusive',
      );
  }
  return locks;
}

/**
 * Chooses the coordinator of a transaction, given the group id of each key. The group with the most keys
 * wins, because those keys need not cross the network. A tie goes to the lowest id, so that transactions with
 * common keys usually share a coordinator. A read-only transaction waits for no other transaction, so in a
 * tie it prefers a group for which `isLedLocally` returns true.
 */
export function chooseCoordinator(
  groupIds: readonly number[],
  isLedLocally: (groupId: number) => boolean = () => false,
): number | undefined {
  const counts = new Map<number, number>();
  for (const groupId of groupIds) counts.set(groupId, (counts.get(groupId) ?? 0) + 1);
  const maxCount = maxOf(counts.values(), 0);
  const candidates = [...counts].flatMap(([groupId, count]) => (count === maxCount ? [groupId] : []));
  const local = candidates.filter(isLedLocally);
  return candidates.length === 0 ? undefined : minOf(local.length > 0 ? local : candidates);
}
