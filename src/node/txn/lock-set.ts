/**
 * Acquires the locks of one cross-slot transaction without deadlock. This is the prepare phase of the commit
 * protocol (`node/txn/coordinator.ts`).
 *
 * The locks are first requested from all slots in parallel, without waiting. If a slot rejects the request
 * because another transaction holds a key, this transaction keeps only its locks in groups with lower ids,
 * waits at that slot, and then requests the remaining locks in parallel again. A waiting transaction
 * therefore holds no lock in a group with a higher id, so a conflict costs a few extra round trips but never
 * causes a deadlock.
 */

import type { Reply } from '../../resp/reply.js';
import {
  keysOfInternalCommand,
  type LockCommand,
  releaseLocksCommand,
} from '../../slot/model/internal-commands.js';
import { fromKeyName } from '../../slot/model/key-encoding.js';
import type { KeyLockSet, LockMode } from '../../slot/model/lock-table.js';
import { internalBatch, type RequestBody } from '../../slot/model/request-body.js';
import { firstWatchedExpiryMs } from '../../slot/requests/watch-check.js';
import { mergeLocks } from '../../slot/txn/key-locks.js';
import { invariant } from '../../util/assert.js';
import type { LocksByGroup, Watched } from '../routing/dist-txn.js';
import type { RouteOutcome } from '../routing/route.js';

export type Failure = Exclude<RouteOutcome, { kind: 'done' }>;

export interface LockSetDeps {
  readonly watched: readonly Watched[];
  /** Returns true if the transaction fetches the records itself, once it has the locks. */
  omitsRecords(): boolean;
  /** Sends a write to a group. Writes to the same group stay in order. */
  write(groupId: number, body: RequestBody): Promise<RouteOutcome>;
  /**
   * Receives the stored record of a key that is now locked, which the slot returns with the lock. `row` is
   * the key, and `value` is undefined if the key does not exist.
   */
  onRecord(groupId: number, row: Buffer, value: Buffer | undefined): void;
}

export class LockSet {
  private readonly held = new Map<number, KeyLockSet>();
  /** The groups in which this transaction may hold a lock. */
  private readonly lockedGroups = new Set<number>();

  constructor(
    private readonly txnId: string,
    private readonly deps: LockSetDeps,
  ) {}

  get groups(): readonly number[] {
    return [...this.lockedGroups];
  }

  lockMode(groupId: number, name: string): LockMode | undefined {
    return this.held.get(groupId)?.get(name);
  }

  /** Acquires all `wanted` locks, waiting where necessary. The transaction must not hold any lock yet. */
  async acquireAll(wanted: LocksByGroup): Promise<Failure | undefined> {
    invariant(this.lockedGroups.size === 0, 'a transaction started locking while it already held locks', {
      unit: this.txnId,
      groups: this.groups,
    });
    const groups = [...wanted].sort(([id], [otherId]) => id - otherId);
    for (let first = 0; first < groups.length;) {
      const remaining = groups.slice(first);
      const failures = await this.tryAcquireInParallel(remaining);
      const firstRejected = failures.findIndex((failure) => failure !== undefined);
      if (firstRejected < 0) return undefined;
      const fatalFailure = failures.find((failure) => failure !== undefined && !isBusy(failure));
      if (fatalFailure !== undefined) return fatalFailure;
      for (const [groupId] of remaining.slice(firstRejected)) this.release(groupId);
      const [groupId, lock] = remaining[firstRejected]!;
      const held = this.groups;
      invariant(
        held.every((id) => id < groupId),
        'a transaction would wait while holding a lock in a group with a higher id',
        { unit: this.txnId, groupId, held },
      );
      const failure = await this.lock(groupId, lock, true);
      if (failure !== undefined) return failure;
      first += firstRejected + 1;
    }
    return undefined;
  }

  /**
   * Acquires additional locks without waiting, because waiting could deadlock. On failure, releases all locks
   * and resolves to false, and the transaction must start over.
   */
  async tryAcquireMore(wanted: LocksByGroup): Promise<boolean> {
    const more = [...wanted].filter(([groupId, lock]) => lock.size > 0 || !this.lockedGroups.has(groupId));
    const failures = await this.tryAcquireInParallel(more);
    if (failures.every((failure) => failure === undefined)) return true;
    this.releaseAll();
    return false;
  }

  /**
   * Has the slots check their expiring watched keys again. The requests lock no further keys, so they never wait for
   * another transaction.
   */
  async recheckExpiringWatches(): Promise<Failure | undefined> {
    const expiring = this.deps.watched.filter((item) => Number.isFinite(firstWatchedExpiryMs([item])));
    const groupIds = [...new Set(expiring.map(({ groupId }) => groupId))];
    const failures = await Promise.all(groupIds.map((groupId) => this.lock(groupId, new Map(), true)));
    return failures.find((failure) => failure !== undefined);
  }

  /**
   * Releases all locks, including those whose request had an unknown outcome. If a release is lost, the
   * slot's leader clears the lock later (`node/txn/orphan-locks.ts`).
   */
  releaseAll(): void {
    for (const groupId of this.lockedGroups) this.release(groupId);
  }

  private tryAcquireInParallel(
    groups: readonly (readonly [number, KeyLockSet])[],
  ): Promise<(Failure | undefined)[]> {
    return Promise.all(groups.map(([groupId, lock]) => this.lock(groupId, lock, false)));
  }

  private async lock(groupId: number, lock: KeyLockSet, waits: boolean): Promise<Failure | undefined> {
    const watched = this.deps.watched.filter((item) => item.groupId === groupId);
    const keysIn = (mode: LockMode): readonly Buffer[] =>
      [...lock].flatMap(([name, keyMode]) => (keyMode === mode ? [fromKeyName(name)] : []));
    const omitsRecords = this.deps.omitsRecords();
    const command: LockCommand = {
      ...{ kind: 'lock', txnId: this.txnId, waits },
      ...{ exclusive: keysIn('exclusive'), shared: keysIn('shared') },
      ...(omitsRecords && { omitsRecords }),
    };
    const body: RequestBody = { ...internalBatch(command), ...(watched.length > 0 && { watched }) };
    const hadLocks = this.lockedGroups.has(groupId);
    this.lockedGroups.add(groupId);
    const outcome = await this.deps.write(groupId, body);
    if (outcome.kind === 'rejected' && !hadLocks) this.lockedGroups.delete(groupId);
    if (outcome.kind !== 'done') return outcome;
    // The slot is being restored (`bulk-load/fence.ts`), or has just found one of the keys corrupt.
    if (outcome.replies[0]!.kind === 'error') return { kind: 'rejected', reason: 'timeout' };
    const rows = arrayItems(outcome.replies[0]!);
    if (!omitsRecords)
      keysOfInternalCommand(command).forEach((key, i) => {
        const row = rows[i];
        this.deps.onRecord(groupId, key, row?.kind === 'bulk' ? row.bytes : undefined);
      });
    this.held.set(groupId, mergeLocks(this.held.get(groupId), lock));
    return undefined;
  }

  private release(groupId: number): void {
    this.held.delete(groupId);
    if (!this.lockedGroups.has(groupId)) return;
    this.lockedGroups.delete(groupId);
    void this.deps.write(groupId, internalBatch(releaseLocksCommand(this.txnId)));
  }
}

function isBusy(failure: Failure): boolean {
  return failure.kind === 'rejected' && failure.reason === 'busy';
}

function arrayItems(reply: Reply): readonly Reply[] {
  return reply.kind === 'array' ? reply.items : [];
}
