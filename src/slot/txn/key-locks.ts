/**
 * The keys that units over several slots have locked in this slot (docs/units.md). Until a lock is released, no other request changes its
 * keys, or reads those that are locked exclusively.
 *
 * Applied locks are internal records, the same on every replica. A leader counts a lock from the moment at which it takes the request in.
 * It counts a key as free once the release is in its log: every request that it takes from then on follows the release.
 */

import { ByteReader, ByteWriter } from '../../util/bytes.js';
import { pushAll } from '../../util/lists.js';
import type { InternalChanges, InternalRecords } from '../model/internal-records.js';
import { decodeList } from '../model/list-codec.js';
import { type KeyLockSet, type LockMode, LockTable } from '../model/lock-table.js';

const PREFIX = 'lock:';

export const lockRecordName = (txnId: string): string => PREFIX + txnId;

/** varint count | names, the shared ones last | varint count of shared names, omitted if 0. */
export function encodeLock(lock: KeyLockSet): Buffer {
  const names = [...namesWithMode(lock, 'exclusive'), ...namesWithMode(lock, 'shared')];
  const out = new ByteWriter().varint(names.length);
  for (const name of names) out.latin1(name);
  const shared = namesWithMode(lock, 'shared').length;
  return (shared === 0 ? out : out.varint(shared)).finish();
}

export function decodeLock(bytes: Buffer): KeyLockSet {
  const input = new ByteReader(bytes);
  const names = decodeList(input, (reader) => reader.latin1());
  const exclusive = names.length - (input.remaining === 0 ? 0 : input.varint());
  return new Map(names.map((name, at) => [name, at < exclusive ? 'exclusive' : 'shared']));
}

function hasExclusive(lock: KeyLockSet | undefined): boolean {
  for (const mode of lock?.values() ?? []) if (mode === 'exclusive') return true;
  return false;
}

function namesWithMode(lock: KeyLockSet, wantedMode: LockMode): readonly string[] {
  return [...lock].flatMap(([name, mode]) => (mode === wantedMode ? [name] : []));
}

/** The union of two locks of one unit. A key that is exclusive in either is exclusive. */
export function mergeLocks(held: KeyLockSet | undefined, added: KeyLockSet): KeyLockSet {
  if (held === undefined) return added;
  const all = new Map(held);
  mergeLocksInto(all, added);
  return all;
}

/** `joined`, in place. */
export function mergeLocksInto(held: Map<string, LockMode>, added: KeyLockSet): void {
  for (const [name, mode] of added) if (held.get(name) !== 'exclusive') held.set(name, mode);
}

export class KeyLocks {
  /** The applied locks, by unit. */
  private readonly applied = new LockTable<string>();
  /** The locks as they will be once this leader's whole log is applied, by unit. On a follower the same as `applied`. */
  private readonly inLog = new LockTable<string>();
  /** Locks that this leader has taken in and not logged yet. By step, since a unit may ask twice. */
  private readonly pending = new LockTable<object>();
  /** Units whose release this leader has taken in and not answered yet. Their keys are free for writes as soon as it is logged. */
  readonly releasing = new Set<string>();
  /** True once this leader has logged a lock or a release: from then on applying no longer updates `inLog`. */
  private isLogAhead = false;
  /** The ordinal of each unit's applied lock, the oldest first. Each replica numbers locks as it applies them. */
  private readonly ordinals = new Map<string, number>();
  /** Ordinal of the newest applied lock. */
  newestOrdinal = 0;
  /** Changes whenever a key may have become free. */
  releaseCount = 0;
  /** True while no key is locked, in any of the three tables. A field, as every request asks for it. */
  isEmpty = true;

  /** Like `isEmpty`, but also counts locks without keys, which a unit takes in its home slot if it changes only other slots' keys. */
  get hasNoLockHolders(): boolean {
    return this.isEmpty && this.ordinals.size === 0;
  }

  /** Units that have an applied lock here. */
  get lockHolders(): Iterable<string> {
    return this.ordinals.keys();
  }

  hasLockHolder(txnId: string): boolean {
    return this.ordinals.has(txnId);
  }

  /** Whether an applied lock holds the key. The answer is the same on every replica. */
  isHeld(name: string): boolean {
    return this.applied.hasConflict(name, 'exclusive');
  }

  /**
   * Whether an applied exclusive lock holds the key: its value here may be stale, as the unit may have committed in its home. Locks newer
   * than the ordinal `since`, and those of `unit`, are ignored.
   */
  blocksRead(name: string, since = this.newestOrdinal, txnId?: string): boolean {
    const isExempt = (holder: string): boolean => holder === txnId || this.ordinals.get(holder)! > since;
    return this.applied.hasConflict(name, 'shared', isExempt);
  }

  /** Whether a unit other than `unit` has an applied exclusive lock here, and so may have committed changes that are not visible yet. */
  hasOtherExclusiveLocks(txnId: string): boolean {
    for (const holder of this.ordinals.keys())
      if (holder !== txnId && hasExclusive(this.applied.get(holder))) return true;
    return false;
  }

  /** Whether a logged or taken lock conflicts with `mode`. Ignores logged locks of `unit` and, with `ignoreReleasing`, of units in `ending`. */
  hasLoggedOrPendingConflict(name: string, mode: LockMode, txnId?: string, ignoreReleasing = false): boolean {
    const isExempt = (holder: string): boolean =>
      holder === txnId || (ignoreReleasing && this.releasing.has(holder));
    return this.inLog.hasConflict(name, mode, isExempt) || this.pending.hasConflict(name, mode);
  }

  /** Whether a lock with this ordinal or an older one is still held. */
  hasLockUpTo(ordinal: number): boolean {
    for (const oldest of this.ordinals.values()) return oldest <= ordinal;
    return false;
  }

  /** Applies an entry's changes to the lock records. Returns the keys that were released. */
  applyChanges(changes: InternalChanges): readonly string[] {
    const releasedKeys: string[] = [];
    for (const [name, value] of changes) {
      if (!name.startsWith(PREFIX)) continue;
      const txnId = name.slice(PREFIX.length);
      if (value === undefined) pushAll(releasedKeys, this.applied.get(txnId)?.keys() ?? []);
      this.apply(txnId, value && decodeLock(value));
    }
    return releasedKeys;
  }

  /** Loads the locks anew after the state was replaced. */
  reload(internal: InternalRecords): void {
    for (const txnId of [...this.ordinals.keys()]) this.apply(txnId, undefined);
    for (const name of internal.namesWithPrefix(PREFIX))
      this.apply(name.slice(PREFIX.length), decodeLock(internal.get(name)!));
    this.resetToApplied();
  }

  /** Called when leadership begins or ends: forgets all locks that are not applied. */
  resetToApplied(): void {
    this.isLogAhead = false;
    this.pending.clear();
    this.releasing.clear();
    this.inLog.clear();
    for (const txnId of this.ordinals.keys()) this.inLog.set(txnId, this.applied.get(txnId));
    this.releaseCount++;
    this.updateIsEmpty();
  }

  addPending(command: object, lock: KeyLockSet): void {
    this.pending.set(command, lock);
    this.updateIsEmpty();
  }

  /** Called when a lock that was taken in is logged, or never will be. */
  removePending(command: object): void {
    if (this.pending.get(command) === undefined) return;
    this.pending.set(command, undefined);
    this.releaseCount++;
    this.updateIsEmpty();
  }

  /** Called when this leader has appended a unit's lock to its log, or (undefined) the release of all its locks. */
  onLogged(txnId: string, lock: KeyLockSet | undefined): void {
    this.isLogAhead = true;
    this.inLog.set(txnId, lock && mergeLocks(this.inLog.get(txnId), lock));
    if (lock === undefined) this.releaseCount++;
    this.updateIsEmpty();
  }

  private apply(txnId: string, lock: KeyLockSet | undefined): void {
    this.applied.set(txnId, lock);
    if (!this.isLogAhead) this.inLog.set(txnId, lock);
    this.ordinals.delete(txnId);
    if (lock === undefined) this.releaseCount++;
    else this.ordinals.set(txnId, ++this.newestOrdinal);
    this.updateIsEmpty();
  }

  private updateIsEmpty(): void {
    this.isEmpty = this.applied.isEmpty && this.inLog.isEmpty && this.pending.isEmpty;
  }
}
