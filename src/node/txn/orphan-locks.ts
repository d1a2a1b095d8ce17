/**
 * Cleans up after units that no node drives any more, because their home's leader has changed or a message was lost.
 *
 * A home's leader finishes the units that its log shows as committed. The leader of any slot with an old lock asks the unit's home: if neither
 * the home's log nor its leader's memory knows the unit, it can never commit, and the lock is released. A home releases its own locks in the same
 * way, which rules out a later commit.
 */

import { type InternalCommand, releaseLocksCommand } from '../../slot/model/internal-commands.js';
import { internalBatch } from '../../slot/model/request-body.js';
import { decodeTxnRecord, listTxnRecords, txnRecordName } from '../../slot/txn/txn-records.js';
import type { NodeSlot } from '../node-slot.js';
import type { RecentlyActiveReplicas } from '../replicas/active-replicas.js';
import type { Replicas } from '../replicas/replicas.js';
import type { RouteOutcome } from '../routing/route.js';
import type { SessionQueue } from '../routing/session-queue.js';
import { sendToSlot } from '../routing/session-queue.js';
import type { CommitResolver } from './commit-resolver.js';

/** Interval between two checks. A lock that is present at both counts as old. */
export const SWEEP_INTERVAL_MS = 300;

export class OrphanLocks {
  /** Locks present at the last check, as `groupId/unit`. */
  private seen = new Set<string>();

  constructor(
    private readonly replicas: Pick<Replicas, 'get'>,
    private readonly activeReplicas: Pick<RecentlyActiveReplicas, 'take' | 'markActive'>,
    private readonly resolver: CommitResolver,
    private readonly session: () => SessionQueue,
    private readonly isInProgress: (txnId: string) => boolean,
    /** Whether the group was merged into another, which implies that it had no unit left to finish. */
    private readonly isGroupGone: (groupId: number) => boolean,
  ) {}

  sweep(): void {
    const seen = new Set<string>();
    for (const slot of this.activeReplicas.take()) {
      if (!slot.isLeader) continue;
      // Until a leader has applied an entry of its own term, its state may lack entries of former leaders.
      const isCaughtUp = slot.appliedPosition.term === slot.raft.term;
      if (!isCaughtUp || !slot.state.locks.hasNoLockHolders) this.activeReplicas.markActive(slot);
      if (!isCaughtUp) continue;
      this.resolveCommitted(slot);
      for (const txnId of slot.state.locks.lockHolders) {
        const name = `${slot.descriptor.groupId}/${txnId}`;
        seen.add(name);
        if (this.seen.has(name) && !this.isInProgress(txnId))
          void this.releaseIfOrphaned(slot.descriptor.groupId, txnId);
      }
    }
    this.seen = seen;
  }

  private resolveCommitted(slot: NodeSlot): void {
    const {
      state: { internal },
      descriptor,
    } = slot;
    for (const txnId of listTxnRecords(internal)) {
      this.activeReplicas.markActive(slot);
      this.resolver.resolve(txnId, descriptor.groupId, decodeTxnRecord(internal.get(txnRecordName(txnId))!));
    }
  }

  private async releaseIfOrphaned(groupId: number, txnId: string): Promise<void> {
    const coordinator = parseCoordinatorId(txnId);
    if (
      coordinator !== groupId &&
      !this.isGroupGone(coordinator) &&
      !this.isUnknownToMergingCoordinator(coordinator, txnId)
    ) {
      // Sent as a write: the home's leader also knows units that are in no log yet (dist-txn-manager.ts).
      const outcome = await this.write(coordinator, { kind: 'isOpen', txnId });
      const [reply] = outcome.kind === 'done' ? outcome.replies : [];
      if (reply?.kind !== 'integer' || Number(reply.value) !== 0) return;
    }
    await this.write(groupId, releaseLocksCommand(txnId));
  }

  /**
   * Whether the home is being merged away and has no trace of the unit. Such a home answers no request until the merge ends, and the merge waits
   * for all locks, so the local replica is read instead. The home logs nothing more: a unit that it doesn't know can never commit.
   */
  private isUnknownToMergingCoordinator(coordinator: number, txnId: string): boolean {
    const state = this.replicas.get(coordinator)?.state;
    if (state?.ownership.isMergingAway !== true) return false;
    return !state.locks.hasLockHolder(txnId) && state.internal.get(txnRecordName(txnId)) === undefined;
  }

  private write(groupId: number, command: InternalCommand): Promise<RouteOutcome> {
    return sendToSlot(this.session(), groupId, 'write', internalBatch(command));
  }
}

/** A unit's id begins with the group id of its home. */
function parseCoordinatorId(txnId: string): number {
  return Number(txnId.slice(0, txnId.indexOf('.')));
}
