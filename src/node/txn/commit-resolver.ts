/** Delivers a committed unit's effects to the slots other than its home, with retries. When all have them, the home forgets the unit. */
import type { Env } from '../../runtime/env.js';
import type { InternalCommand, ParticipantWriteSet } from '../../slot/model/internal-commands.js';
import { internalBatch } from '../../slot/model/request-body.js';
import type { SessionQueue } from '../routing/session-queue.js';
import { sendToSlot } from '../routing/session-queue.js';

/** Pause before a failed write is retried. */
const RETRY_INTERVAL_MS = 200;

export class CommitResolver {
  private readonly inProgress = new Set<string>();
  private closed = false;

  constructor(
    private readonly env: Env,
    private readonly session: () => SessionQueue,
    /** Whether this node leads the home. If not, the next leader finds the unfinished units in the home's log. */
    private readonly isLeader: (coordinator: number) => boolean,
    /** Whether the group was merged into another. A merge waits for all units, so nothing is left to deliver there. */
    private readonly isGroupGone: (groupId: number) => boolean,
  ) {}

  close(): void {
    this.closed = true;
  }

  /** Does nothing if the unit is already being finished. */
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

  /** Retries a step until it is done; steps are idempotent. False: this node stops or no longer leads the home, and the next leader goes on. */
  private async writeWithRetry(
    coordinator: number,
    groupId: number,
    command: InternalCommand,
  ): Promise<boolean> {
    const body = internalBatch(command);
    while (!this.closed && this.isLeader(coordinator)) {
      const outcome = await sendToSlot(this.session(), groupId, 'write', body);
      if (outcome.kind === 'done' || this.isGroupGone(groupId)) return true;
      await new Promise<void>((resolve) => void this.env.after(RETRY_INTERVAL_MS, resolve));
    }
    return false;
  }
}
