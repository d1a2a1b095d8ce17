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
import { type Lock, type LockMode, LockTable } from '../model/lock-table.js';

const PREFIX = 'lock:';

export const lockName = (unit: string): string => PREFIX + unit;

/** varint count | names, the shared ones last | varint count of shared names, omitted if 0. */
export function encodeLock(lock: Lock): Buffer {
  const names = [...namesOf(lock, 'exclusive'), ...namesOf(lock, 'shared')];
  const out = new ByteWriter().varint(names.length);
  for (const name of names) out.latin1(name);
  const shared = namesOf(lock, 'shared').length;
  return (shared === 0 ? out : out.varint(shared)).finish();
}

export function decodeLock(bytes: Buffer): Lock {
  const input = new ByteReader(bytes);
  const names = decodeList(input, (one) => one.latin1());
  const exclusive = names.length - (input.remaining === 0 ? 0 : input.varint());
  return new Map(names.map((name, at) => [name, at < exclusive ? 'exclusive' : 'shared']));
}

function hasExclusive(lock: Lock | undefined): boolean {
  for (const mode of lock?.values() ?? []) if (mode === 'exclusive') return true;
  return false;
}

function namesOf(lock: Lock, wanted: LockMode): readonly string[] {
  return [...lock].flatMap(([name, mode]) => (mode === wanted ? [name] : []));
}

/** The union of two locks of one unit. A key that is exclusive in either is exclusive. */
export function joined(held: Lock | undefined, more: Lock): Lock {
  if (held === undefined) return more;
  const all = new Map(held);
  addLock(all, more);
  return all;
}

/** `joined`, in place. */
export function addLock(held: Map<string, LockMode>, more: Lock): void {
  for (const [name, mode] of more) if (held.get(name) !== 'exclusive') held.set(name, mode);
}

export class KeyLocks {
  /** The applied locks, by unit. */
  private readonly applied = new LockTable<string>();
  /** The locks as they will be once this leader's whole log is applied, by unit. On a follower the same as `applied`. */
  private readonly inLog = new LockTable<string>();
  /** Locks that this leader has taken in and not logged yet. By step, since a unit may ask twice. */
  private readonly taken = new LockTable<object>();
  /** Units whose release this leader has taken in and not answered yet. Their keys are free for writes as soon as it is logged. */
  readonly ending = new Set<string>();
  /** True once this leader has logged a lock or a release: from then on applying no longer updates `inLog`. */
  private isNewer = false;
  /** The ordinal of each unit's applied lock, the oldest first. Each replica numbers locks as it applies them. */
  private readonly ordinals = new Map<string, number>();
  /** Ordinal of the newest applied lock. */
  newest = 0;
  /** Changes whenever a key may have become free. */
  freed = 0;
  /** True while no key is locked, in any of the three tables. A field, as every request asks for it. */
  isEmpty = true;

  /** Like `isEmpty`, but also counts locks without keys, which a unit takes in its home slot if it changes only other slots' keys. */
  get areNone(): boolean {
    return this.isEmpty && this.ordinals.size === 0;
  }

  /** Units that have an applied lock here. */
  get unitsHere(): Iterable<string> {
    return this.ordinals.keys();
  }

  hasUnit(unit: string): boolean {
    return this.ordinals.has(unit);
  }

  /** Whether an applied lock holds the key. The answer is the same on every replica. */
  isHeld(name: string): boolean {
    return this.applied.isInTheWay(name, 'exclusive');
  }

  /**
   * Whether an applied exclusive lock holds the key: its value here may be stale, as the unit may have committed in its home. Locks newer
   * than the ordinal `since`, and those of `unit`, are ignored.
   */
  isHidden(name: string, since = this.newest, unit?: string): boolean {
    const isExempt = (holder: string): boolean => holder === unit || this.ordinals.get(holder)! > since;
    return this.applied.isInTheWay(name, 'shared', isExempt);
  }

  /** Whether a unit other than `unit` has an applied exclusive lock here, and so may have committed changes that are not visible yet. */
  hidesAny(unit: string): boolean {
    for (const holder of this.ordinals.keys())
      if (holder !== unit && hasExclusive(this.applied.of(holder))) return true;
    return false;
  }

  /** Whether a logged or taken lock conflicts with `mode`. Ignores logged locks of `unit` and, with `isEndingFree`, of units in `ending`. */
  isTaken(name: string, mode: LockMode, unit?: string, isEndingFree = false): boolean {
    const isExempt = (holder: string): boolean =>
      holder === unit || (isEndingFree && this.ending.has(holder));
    return this.inLog.isInTheWay(name, mode, isExempt) || this.taken.isInTheWay(name, mode);
  }

  /** Whether a lock with this ordinal or an older one is still held. */
  isOlderHeld(ordinal: number): boolean {
    for (const oldest of this.ordinals.values()) return oldest <= ordinal;
    return false;
  }

  /** Applies an entry's changes to the lock records. Returns the keys that were released. */
  follow(changes: InternalChanges): readonly string[] {
    const freed: string[] = [];
    for (const [name, value] of changes) {
      if (!name.startsWith(PREFIX)) continue;
      const unit = name.slice(PREFIX.length);
      if (value === undefined) pushAll(freed, this.applied.of(unit)?.keys() ?? []);
      this.apply(unit, value && decodeLock(value));
    }
    return freed;
  }

  /** Loads the locks anew after the state was replaced. */
  restart(internal: InternalRecords): void {
    for (const unit of [...this.ordinals.keys()]) this.apply(unit, undefined);
    for (const name of internal.namesFrom(PREFIX))
      this.apply(name.slice(PREFIX.length), decodeLock(internal.get(name)!));
    this.goByState();
  }

  /** Called when leadership begins or ends: forgets all locks that are not applied. */
  goByState(): void {
    this.isNewer = false;
    this.taken.clear();
    this.ending.clear();
    this.inLog.clear();
    for (const unit of this.ordinals.keys()) this.inLog.set(unit, this.applied.of(unit));
    this.freed++;
    this.tablesChanged();
  }

  take(step: object, lock: Lock): void {
    this.taken.set(step, lock);
    this.tablesChanged();
  }

  /** Called when a lock that was taken in is logged, or never will be. */
  takenIsOver(step: object): void {
    if (this.taken.of(step) === undefined) return;
    this.taken.set(step, undefined);
    this.freed++;
    this.tablesChanged();
  }

  /** Called when this leader has appended a unit's lock to its log, or (undefined) the release of all its locks. */
  logged(unit: string, lock: Lock | undefined): void {
    this.isNewer = true;
    this.inLog.set(unit, lock && joined(this.inLog.of(unit), lock));
    if (lock === undefined) this.freed++;
    this.tablesChanged();
  }

  private apply(unit: string, lock: Lock | undefined): void {
    this.applied.set(unit, lock);
    if (!this.isNewer) this.inLog.set(unit, lock);
    this.ordinals.delete(unit);
    if (lock === undefined) this.freed++;
    else this.ordinals.set(unit, ++this.newest);
    this.tablesChanged();
  }

  private tablesChanged(): void {
    this.isEmpty = this.applied.isEmpty && this.inLog.isEmpty && this.taken.isEmpty;
  }
}
