/**
 * The key locks of a slot (docs/internals/transactions.md). An unresolved part of a cross-slot transaction locks the
 * keys that it changes exclusively, and those that it has read in shared mode. The two-phase commit of earlier feature
 * levels has separate lock records.
 *
 * A lock is first *pending* (accepted by the leader), then logged, and then *applied*. Applied locks are derived from
 * internal records, and are identical on every replica. Only the leader tracks the first two stages. It treats a key as
 * locked from the moment it accepts the part, and as free once the resolution is in its log, because every request
 * that it accepts after that is ordered after the resolution.
 */

import { ByteReader, ByteWriter } from '../../util/bytes.js';
import type { InternalChanges, InternalRecords } from '../model/internal-records.js';
import { decodeList } from '../model/list-codec.js';
import {
  EVERY_KEY,
  type KeyLockSet,
  type LockMode,
  type LockSource,
  LockTable,
} from '../model/lock-table.js';
import type { GrantIds } from '../model/txn.js';
import { decodePartRecord, lazyLocksOf, UNRESOLVED_PREFIX } from './part.js';

const PREFIX = 'lock:';

export const lockRecordName = (txnId: string): string => PREFIX + txnId;

/**
 * Encodes a lock set as: varint count | key names, shared ones last | varint count of shared names (omitted
 * if 0).
 */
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

/**
 * Returns the union of two lock sets of one transaction. A key is exclusive if it is exclusive in either set.
 */
export function mergeLocks(held: KeyLockSet | undefined, added: KeyLockSet): KeyLockSet {
  if (held === undefined) return added;
  const all = new Map(held);
  mergeLocksInto(all, added);
  return all;
}

/** Like `mergeLocks`, but updates `held` in place. */
export function mergeLocksInto(held: Map<string, LockMode>, added: KeyLockSet): void {
  for (const [name, mode] of added) if (held.get(name) !== 'exclusive') held.set(name, mode);
}

/** Returns the transaction and its locks if an internal record with this name holds locks. */
function locksInRecord(
  name: string,
  value: Buffer | undefined,
): [string, LockSource | undefined] | undefined {
  if (name.startsWith(UNRESOLVED_PREFIX))
    return [
      name.slice(UNRESOLVED_PREFIX.length),
      value && lazyLocksOf(() => decodePartRecord(value).changes),
    ];
  return name.startsWith(PREFIX) ? [name.slice(PREFIX.length), value && decodeLock(value)] : undefined;
}

export class KeyLocks {
  /** The transaction that holds this leader's grant (`slot/requests/grants.ts`). */
  grantee: string | undefined;
  grantIds: GrantIds | undefined;
  /** The transaction whose resolution is applied, but not committed (`slot/requests/early-resolution.ts`). */
  resolvedEarly: string | undefined;
  /** The applied locks, by transaction id. */
  private readonly applied = new LockTable<string>();
  /**
   * The locks as they will be once this leader's entire log is applied, by transaction id. On a follower this
   * equals `applied`.
   */
  private readonly inLog = new LockTable<string>();
  /**
   * Locks that this leader has accepted but not logged yet. Keyed by lock command, because a transaction may
   * send more than one.
   */
  private readonly pending = new LockTable<object>();
  /**
   * Transactions whose release this leader has accepted but not replied to yet. Their keys are free for
   * writes as soon as the release is logged.
   */
  readonly releasing = new Set<string>();
  /**
   * True once this leader has logged a lock or a release. From then on, applying an entry no longer updates
   * `inLog`.
   */
  private isLogAhead = false;
  /**
   * The ordinal of each transaction's applied lock, oldest first. Each replica numbers the locks as it
   * applies them.
   */
  private readonly ordinals = new Map<string, number>();
  /** Ordinal of the newest applied lock. */
  newestOrdinal = 0;
  /** Incremented whenever a key may have become free. */
  releaseCount = 0;
  /**
   * True while none of the three tables has a locked key. This is a field rather than a getter because every
   * request reads it.
   */
  isEmpty = true;

  /** Like `isEmpty`, but also counts locks without keys. */
  get hasNoLockHolders(): boolean {
    return this.isEmpty && this.ordinals.size === 0;
  }

  /** The transactions that hold an applied lock in this slot. */
  get lockHolders(): Iterable<string> {
    return this.ordinals.keys();
  }

  hasLockHolder(txnId: string): boolean {
    return this.ordinals.has(txnId);
  }

  /** Returns true if an applied lock names the key. The result is the same on every replica. */
  isHeld(name: string): boolean {
    return this.applied.has(name);
  }

  /** Like `isHeld`, but also counts a lock on all keys. */
  blocksWrite(name: string): boolean {
    return !this.applied.isEmpty && this.applied.hasConflict(name, 'exclusive');
  }

  /** Like `isHeld`, for any key that starts with `prefix`. */
  isPrefixHeld(prefix: string): boolean {
    for (const holder of this.lockHolders)
      for (const name of this.applied.get(holder)?.keys() ?? [])
        if (name.startsWith(prefix) || name === EVERY_KEY) return true;
    return false;
  }

  /**
   * Returns true if an applied exclusive lock covers the key. The local value may then be stale, because the
   * transaction may already have committed. Ignores the locks of `txnId`.
   */
  blocksRead(name: string, txnId?: string): boolean {
    return this.applied.hasConflict(name, 'shared', (holder) => holder === txnId);
  }

  /**
   * Returns true if a transaction other than `txnId` holds an applied exclusive lock here, and so may have
   * committed changes that are not visible yet.
   */
  hasOtherExclusiveLocks(txnId: string): boolean {
    for (const holder of this.ordinals.keys())
      if (holder !== txnId && hasExclusive(this.applied.get(holder))) return true;
    return false;
  }

  /**
   * Returns true if a logged or pending lock conflicts with `mode`. Ignores the logged locks of `txnId` and,
   * if `ignoreReleasing` is set, those of the transactions in `releasing`.
   */
  hasLoggedOrPendingConflict(name: string, mode: LockMode, txnId?: string, ignoreReleasing = false): boolean {
    const isExempt = (holder: string): boolean =>
      holder === txnId || (ignoreReleasing && this.releasing.has(holder));
    return this.inLog.hasConflict(name, mode, isExempt) || this.pending.hasConflict(name, mode);
  }

  /** Returns true if a lock with this ordinal or an older one is still held. */
  hasLockUpTo(ordinal: number): boolean {
    for (const oldest of this.ordinals.values()) return oldest <= ordinal;
    return false;
  }

  hasLockAfter(ordinal: number): boolean {
    return this.ordinals.values().some((held) => held > ordinal);
  }

  /** Applies an entry's changes to the records that hold locks. Returns true if it has released any. */
  applyChanges(changes: InternalChanges): boolean {
    const { releaseCount } = this;
    for (const [name, value] of changes) {
      const change = locksInRecord(name, value);
      if (change !== undefined) this.apply(change[0], change[1]);
    }
    return this.releaseCount > releaseCount;
  }

  /** Reloads the locks after the state was replaced. */
  reload(internal: InternalRecords): void {
    for (const txnId of [...this.ordinals.keys()]) this.apply(txnId, undefined);
    this.applyChanges(internal.all);
    this.resetToApplied();
  }

  /** Discards all locks that are not applied. Called when this replica gains or loses leadership. */
  resetToApplied(): void {
    this.isLogAhead = false;
    this.pending.clear();
    this.releasing.clear();
    this.inLog.clear();
    for (const txnId of this.ordinals.keys()) this.inLog.set(txnId, this.applied.sourceOf(txnId));
    this.releaseCount++;
    this.updateIsEmpty();
  }

  addPending(command: object, lock: LockSource): void {
    this.pending.set(command, lock);
    this.updateIsEmpty();
  }

  /** Removes a pending lock, either because it has been logged or because it never will be. */
  removePending(command: object): void {
    if (this.pending.sourceOf(command) === undefined) return;
    this.pending.set(command, undefined);
    this.releaseCount++;
    this.updateIsEmpty();
  }

  onPendingLogged(txnId: string, command: object): void {
    const lock = this.pending.sourceOf(command);
    if (lock !== undefined) this.onLogged(txnId, lock);
    this.removePending(command);
  }

  /**
   * Records that this leader appended a transaction's lock to its log or, if `lock` is undefined, the release
   * of all its locks.
   */
  onLogged(txnId: string, lock: LockSource | undefined): void {
    this.isLogAhead = true;
    this.inLog.set(txnId, typeof lock === 'object' ? mergeLocks(this.inLog.get(txnId), lock) : lock);
    if (lock === undefined) this.releaseCount++;
    this.updateIsEmpty();
  }

  /** Every request that the leader accepts from now on follows the resolution in the log. */
  onResolvedEarly(txnId: string): void {
    this.resolvedEarly = txnId;
    this.onLogged(txnId, undefined);
  }

  private apply(txnId: string, lock: LockSource | undefined): void {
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
