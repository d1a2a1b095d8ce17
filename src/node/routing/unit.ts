/** A unit over several slots, as a client's node asks for it, the keys that it needs, and which slot is its home. */

import type { TableInfo } from '../../cluster/topology.js';
import type { Args } from '../../commands/command.js';
import { keyElsewhere } from '../../commands/databases.js';
import { maxOf, minOf } from '../../lists.js';
import type { WatchedKeys } from '../../slot/model/group.js';
import { nameOf } from '../../slot/model/keys.js';
import { groupOfKey } from '../../slot/model/layout.js';
import type { Lock, LockMode } from '../../slot/model/lock-table.js';
import { addLock } from '../../slot/model/locks.js';
import type { StateMachine } from '../../slot/model/machine.js';
import type { ScriptUser } from '../../slot/model/txn.js';

export interface Watched extends WatchedKeys {
  readonly groupId: number;
}

/** What one table is asked for. */
export interface TableCommand {
  readonly tableId: number;
  readonly argv: Args;
  /** The user whose rights a script has, where operators have limited them. */
  readonly user?: ScriptUser | undefined;
}

/** Asked of the leader of its home, in place of a group: no slot runs it (units/units.ts). */
export interface Unit {
  readonly kind: 'unit';
  readonly watched: readonly Watched[];
  readonly commands: readonly TableCommand[];
}

/** Keys by the group that has them: the same name may be there in several tables. */
export type LocksByGroup = ReadonlyMap<number, Lock>;

export interface KeyOfGroup {
  readonly groupId: number;
  readonly key: Buffer;
}

/** As they are gathered: one map a group, filled in place, for a transaction may have a hundred thousand keys. */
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

/** The keys that its commands name, and those that it watches: shared where nothing changes them, if all nodes know of that. */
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
    // What MOVE and COPY make in another table.
    const made = keyElsewhere(argv);
    if (made !== undefined) addKey(locks, groupOfKey(tableOf(made.tableId), made.key), made.key, 'exclusive');
  }
  return locks;
}

/**
 * Where most of the keys are, by the group of each: those need not travel. The first among equals, so that units with keys in common
 * mostly have their home in common, too. A unit that only reads waits for no other, and prefers a home that is near.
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
