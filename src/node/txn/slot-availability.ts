/**
 * Remembers the slots that have not given their grant in time. A batch holds the grants of other slots while it waits, so
 * it must not wait for such a slot again. A probe that holds nothing finds out when the slot is back.
 */
import { pause } from '../../runtime/env.js';
import { internalBatch } from '../../slot/model/request-body.js';
import { SessionQueue, sendToSlot } from '../routing/session-queue.js';
import type { TxnNode } from './txn-node.js';

/** Slow rounds raise the limit, for a while. */
const PATIENCE_MS = { min: 400, max: 3200, resetAfter: 10_000 };
/** A grant may have to wait for two commits. */
const PATIENCE_PER_ROUND = 3;
const PROBE_PAUSE_MS = 20;
/** A batch loses no time by asking a slot that answers like this. */
const PROMPT_REJECTIONS: ReadonlySet<string> = new Set(['moved', 'scriptBusy', 'functionBusy']);

export class SlotAvailability {
  private readonly down = new Map<number, { isWanted: boolean }>();
  private patience = { ms: PATIENCE_MS.min, untilMs: 0 };
  isClosed = false;

  constructor(private readonly node: TxnNode) {}

  /** How long a batch waits for a grant. */
  get patienceMs(): number {
    return this.node.env.cachedMonotonicMs() < this.patience.untilMs ? this.patience.ms : PATIENCE_MS.min;
  }

  /** Called when a grant has arrived, or a commit has succeeded, after this time. */
  onRound(elapsedMs: number): void {
    const ms = PATIENCE_PER_ROUND * elapsedMs;
    if (ms > this.patienceMs / 2) this.raisePatience(ms);
  }

  private raisePatience(ms: number): void {
    const untilMs = this.node.env.monotonicMs() + PATIENCE_MS.resetAfter;
    this.patience = { ms: Math.min(PATIENCE_MS.max, Math.max(ms, this.patienceMs)), untilMs };
  }

  isDown(groupId: number): boolean {
    const state = this.down.get(groupId);
    if (state !== undefined) state.isWanted = true;
    return state !== undefined;
  }

  onDown(groupId: number): void {
    if (this.down.has(groupId)) return;
    const state = this.down.getOrInsert(groupId, { isWanted: true });
    void this.probe(groupId, state).then(() => this.down.delete(groupId));
  }

  private async probe(groupId: number, state: { isWanted: boolean }): Promise<void> {
    const { env, router } = this.node;
    const ms = 2 * this.patienceMs;
    while (state.isWanted && !this.isClosed) {
      state.isWanted = false;
      const txnId = this.node.nextTxnId();
      const queue = new SessionQueue(router, txnId);
      const options = { startedAtMs: Math.floor(env.wallMs()), isAlone: true, countsKeys: false };
      const grant = internalBatch({ kind: 'grant', txnId, ...options, heads: [], keys: [] });
      const outcome = await sendToSlot(
        queue,
        groupId,
        'write',
        grant,
        this.node.topology().expectedRange(groupId),
      );
      void sendToSlot(queue, groupId, 'write', internalBatch({ kind: 'release', txnId }));
      if (outcome.kind === 'done') this.raisePatience(ms);
      if (outcome.kind === 'done' || (outcome.kind === 'rejected' && PROMPT_REJECTIONS.has(outcome.reason)))
        return;
      await pause(env, PROBE_PAUSE_MS);
    }
  }
}
