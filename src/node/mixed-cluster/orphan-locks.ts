/**
 * Recovers cross-slot transactions that no node is running anymore, because the leader of the coordinator
 * slot has changed or a message was lost. Their locks would otherwise block the keys forever. The coordinator
 * slot is the shard whose leader runs a transaction and whose Raft log records its commit.
 *
 * The leader of a coordinator slot resolves the transactions that its log shows as committed, by delivering
 * their changes to the other slots. The leader of any slot that has an old lock queries the transaction's
 * coordinator. If the transaction is neither in the coordinator's log nor in its leader's memory, it can
 * never commit, and the lock is released. A coordinator releases its own locks in the same way, which rules
 * out a later commit.
 */

import { type InternalCommand, releaseLocksCommand } from '../../slot/model/internal-commands.js';
import { internalBatch } from '../../slot/model/request-body.js';
import { lockRecordName } from '../../slot/txn/key-locks.js';
import { decodeTxnRecord, listTxnRecords, txnRecordName } from '../../slot/txn/txn-records.js';
import type { NodeSlot } from '../node-slot.js';
import type { RecentlyActiveReplicas } from '../replicas/active-replicas.js';
import type { Replicas } from '../replicas/replicas.js';
import type { RouteOutcome } from '../routing/route.js';
import type { SessionQueue } from '../routing/session-queue.js';
import { sendToSlot } from '../routing/session-queue.js';
import type { CommitResolver } from './commit-resolver.js';
import { parseCoordinatorId } from './txn-id.js';

/** Interval between sweeps. A lock is considered old if two consecutive sweeps find it. */
export const SWEEP_INTERVAL_MS = 300;

export class OrphanLocks {
  /** The locks found by the previous sweep, as `groupId/txnId`. */
  private seen = new Set<string>();

  constructor(
    private readonly replicas: Pick<Replicas, 'get'>,
    private readonly activeReplicas: Pick<RecentlyActiveReplicas, 'take' | 'markActive'>,
    private readonly resolver: CommitResolver,
    private readonly session: () => SessionQueue,
    private readonly isInProgress: (txnId: string) => boolean,
    /** A group is merged or dropped only after it has resolved its transactions. */
    private readonly isGroupGone: (groupId: number, txnId: string) => boolean,
  ) {}

  sweep(): void {
    const seen = new Set<string>();
    for (const slot of this.activeReplicas.take()) {
      if (!slot.isLeader) continue;
      // Until a leader has committed and applied an entry from its own term, its state may lack entries of
      // previous leaders or, in an async group, contain some that can still be lost.
      const isCaughtUp = slot.applier.settledTerm === slot.raft.term;
      if (!isCaughtUp || !slot.state.locks.hasNoLockHolders) this.activeReplicas.markActive(slot);
      if (!isCaughtUp) continue;
      this.resolveCommitted(slot);
      for (const txnId of slot.state.locks.lockHolders) {
        if (slot.state.internal.get(lockRecordName(txnId)) === undefined) continue;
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
      !this.isGroupGone(coordinator, txnId) &&
      !this.isUnknownToMergingCoordinator(coordinator, txnId)
    ) {
      // Send the query as a write, so that the coordinator's leader also checks the transactions that are not
      // in any log yet (`node/mixed-cluster/two-phase-commit.ts`).
      const outcome = await this.write(coordinator, { kind: 'isOpen', txnId });
      const [reply] = outcome.kind === 'done' ? outcome.replies : [];
      if (reply?.kind !== 'integer' || Number(reply.value) !== 0) return;
    }
    await this.write(groupId, releaseLocksCommand(txnId));
  }

  /**
   * Returns whether the coordinator is being merged into another slot and has no trace of the transaction.
   * Such a slot replies to no request until the merge completes, and the merge waits for all locks, so this
   * reads the local replica instead. The coordinator appends nothing more to its log, so a transaction that
   * it does not know can never commit.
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
