/**
 * Resolves committed cross-slot transactions (the second phase of the commit protocol). A transaction commits
 * with one entry in the log of its coordinator slot. That entry leaves a transaction record, which holds the
 * write set (the encoded changes) for each of the other participating slots.
 *
 * The resolver runs on the coordinator slot's leader. It sends each participant a `finish` command, with
 * retries, which applies the write set and releases the locks. Once all participants have done so, a `forget`
 * command deletes the transaction record.
 */
import type { Env } from '../../runtime/env.js';
import type { InternalCommand, ParticipantWriteSet } from '../../slot/model/internal-commands.js';
import { internalBatch } from '../../slot/model/request-body.js';
import type { SessionQueue } from '../routing/session-queue.js';
import { sendToSlot } from '../routing/session-queue.js';

/** Delay before a failed write is retried. */
const RETRY_INTERVAL_MS = 200;

export class CommitResolver {
  private readonly inProgress = new Set<string>();
  private closed = false;

  constructor(
    private readonly env: Env,
    private readonly session: () => SessionQueue,
    /**
     * Returns whether this node leads the coordinator slot. If it does not, the next leader finds the
     * unresolved transactions in that slot's log.
     */
    private readonly isLeader: (coordinator: number) => boolean,
    /** Nothing remains to be delivered to a group that was merged or dropped. */
    private readonly isGroupGone: (groupId: number, txnId: string) => boolean,
  ) {}

  close(): void {
    this.closed = true;
  }

  /** Starts resolving a transaction, unless it is already being resolved. */
  resolve(txnId: string, coordinator: number, participants: readonly ParticipantWriteSet[]): void {
    if (this.inProgress.has(txnId)) return;
    this.inProgress.add(txnId);
    void this.deliverWriteSets(txnId, coordinator, participants).then(() => this.inProgress.delete(txnId));
  }

  private async deliverWriteSets(
    txnId: string,
    coordinator: number,
    participants: readonly ParticipantWriteSet[],
  ): Promise<void> {
    const finished = await Promise.all(
      participants.map(({ groupId, writeSet }) =>
        this.writeWithRetry(coordinator, groupId, { kind: 'finish', txnId, writeSet }),
      ),
    );
    if (finished.every((isFinished) => isFinished) && participants.length > 0)
      await this.writeWithRetry(coordinator, coordinator, { kind: 'forget', txnId });
  }

  /**
   * Retries an idempotent command until it succeeds. Resolves to false if this node is shutting down or no
   * longer leads the coordinator slot, in which case the next leader takes over.
   */
  private async writeWithRetry(
    coordinator: number,
    groupId: number,
    command: InternalCommand & { readonly txnId: string },
  ): Promise<boolean> {
    const body = internalBatch(command);
    while (!this.closed && this.isLeader(coordinator)) {
      const outcome = await sendToSlot(this.session(), groupId, 'write', body);
      if (outcome.kind === 'done' || this.isGroupGone(groupId, command.txnId)) return true;
      await new Promise<void>((resolve) => void this.env.after(RETRY_INTERVAL_MS, resolve));
    }
    return false;
  }
}
