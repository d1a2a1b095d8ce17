/** A unit over several slots, as a client's node asks for it, the keys that it needs, and which slot is its home. */

import type { TableInfo } from '../../cluster/topology.js';
import type { Args } from '../../commands/core/command-spec.js';
import { keyInOtherDatabase } from '../../commands/keys/databases.js';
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

/** One command of a unit, with its table. */
export interface TableCommand {
  readonly tableId: number;
  readonly argv: Args;
  /** The user whose rights a script has, where operators have limited them. */
  readonly user?: ScriptUser | undefined;
}

/** Sent to the leader of the unit's home in place of a group of commands. No slot runs it: node/txn/dist-txn-manager.ts drives it. */
export interface DistTxn {
  readonly kind: 'unit';
  readonly watched: readonly Watched[];
  readonly commands: readonly TableCommand[];
}

/** The keys to lock, by group: the same key name may exist in several tables. */
export type LocksByGroup = ReadonlyMap<number, KeyLockSet>;

export interface GroupKey {
  readonly groupId: number;
  readonly key: Buffer;
}

/** The mutable form, filled in place: a transaction may have a hundred thousand keys. */
type MutableLocks = Map<number, Map<string, LockMode>>;

function addKey(locks: MutableLocks, groupId: number, key: Buffer, mode: LockMode): void {
  const groupLock = locks.get(groupId) ?? new Map<string, LockMode>();
  locks.set(groupId, groupLock);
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

/** Locks for the keys that a unit names or watches. Keys that are only read get shared locks if `mayShare`: all nodes must support them. */
export function declaredLocks(
  { watched, commands }: DistTxn,
  stateMachine: Pick<StateMachine<unknown>, 'keys' | 'keysRead'>,
  tableOf: (tableId: number) => TableInfo,
  mayShare: boolean,
): LocksByGroup {
  const readMode = mayShare ? 'shared' : 'exclusive';
  const locks: MutableLocks = new Map();
  for (const { groupId, keys } of watched) for (const key of keys) addKey(locks, groupId, key, readMode);
  for (const { tableId, argv } of commands) {
    const table = tableOf(tableId);
    const readOnlyKeys = new Set(stateMachine.keysRead?.(argv).map(toKeyName));
    for (const key of stateMachine.keys(argv))
      addKey(locks, groupIdOfKey(table, key), key, readOnlyKeys.has(toKeyName(key)) ? readMode : 'exclusive');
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
 * Chooses a unit's home from the group id of each key: the group with the most keys, since those need not travel. The lowest id wins a tie, so
 * that units with keys in common mostly share a home. A read-only unit waits for no other, so in a tie it prefers a group that `isLedLocally`.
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
