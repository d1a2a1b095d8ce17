/** A unit over several slots, as a client's node asks for it, the keys that it needs, and which slot is its home. */

import type { TableInfo } from '../../cluster/topology.js';
import type { Args } from '../../commands/core/command-spec.js';
import { keyElsewhere } from '../../commands/keys/databases.js';
import { nameOf } from '../../slot/model/key-encoding.js';
import type { Lock, LockMode } from '../../slot/model/lock-table.js';
import type { WatchedKeys } from '../../slot/model/request-body.js';
import type { StateMachine } from '../../slot/model/state-machine.js';
import { groupOfKey } from '../../slot/model/table-layout.js';
import type { ScriptUser } from '../../slot/model/txn.js';
import { addLock } from '../../slot/txn/key-locks.js';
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
export interface Unit {
  readonly kind: 'unit';
  readonly watched: readonly Watched[];
  readonly commands: readonly TableCommand[];
}

/** The keys to lock, by group: the same key name may exist in several tables. */
export type LocksByGroup = ReadonlyMap<number, Lock>;

export interface KeyOfGroup {
  readonly groupId: number;
  readonly key: Buffer;
}

/** The mutable form, filled in place: a transaction may have a hundred thousand keys. */
type OpenLocks = Map<number, Map<string, LockMode>>;

function addKey(locks: OpenLocks, groupId: number, key: Buffer, mode: LockMode): void {
  const own = locks.get(groupId) ?? new Map<string, LockMode>();
  locks.set(groupId, own);
  const name = nameOf(key);
  if (own.get(name) !== 'exclusive') own.set(name, mode);
}

export function lockOf(keys: readonly KeyOfGroup[], mode: LockMode): LocksByGroup {
  const locks: OpenLocks = new Map();
  for (const { groupId, key } of keys) addKey(locks, groupId, key, mode);
  return locks;
}

export function joinedLocks(all: Iterable<LocksByGroup>): LocksByGroup {
  const locks: OpenLocks = new Map();
  for (const one of all) {
    for (const [groupId, lock] of one) {
      const own = locks.get(groupId);
      if (own === undefined) locks.set(groupId, new Map(lock));
      else addLock(own, lock);
    }
  }
  return locks;
}

/** Locks for the keys that a unit names or watches. Keys that are only read get shared locks if `mayShare`: all nodes must support them. */
export function declaredLocks(
  { watched, commands }: Unit,
  machine: Pick<StateMachine<unknown>, 'keys' | 'keysRead'>,
  tableOf: (tableId: number) => TableInfo,
  mayShare: boolean,
): LocksByGroup {
  const shared = mayShare ? 'shared' : 'exclusive';
  const locks: OpenLocks = new Map();
  for (const { groupId, keys } of watched) for (const key of keys) addKey(locks, groupId, key, shared);
  for (const { tableId, argv } of commands) {
    const table = tableOf(tableId);
    const read = new Set(machine.keysRead?.(argv).map(nameOf));
    for (const key of machine.keys(argv))
      addKey(locks, groupOfKey(table, key), key, read.has(nameOf(key)) ? shared : 'exclusive');
    // The destination key of a MOVE or COPY into another table.
    const made = keyElsewhere(argv);
    if (made !== undefined) addKey(locks, groupOfKey(tableOf(made.tableId), made.key), made.key, 'exclusive');
  }
  return locks;
}

/**
 * Chooses a unit's home from the group id of each key: the group with the most keys, since those need not travel. The lowest id wins a tie, so
 * that units with keys in common mostly share a home. A read-only unit waits for no other, so in a tie it prefers a group that `isNear`.
 */
export function homeOf(
  groupIds: readonly number[],
  isNear: (groupId: number) => boolean = () => false,
): number | undefined {
  const counts = new Map<number, number>();
  for (const groupId of groupIds) counts.set(groupId, (counts.get(groupId) ?? 0) + 1);
  const most = maxOf(counts.values(), 0);
  const homes = [...counts].flatMap(([groupId, count]) => (count === most ? [groupId] : []));
  const near = homes.filter(isNear);
  return homes.length === 0 ? undefined : minOf(near.length > 0 ? near : homes);
}
