/**
 * Preserves pipeline order across a split or merge, by remembering the sessions whose commands the slot has
 * just rejected as `moved`.
 *
 * More commands from such a session may be in flight. If the slot ran the ones whose keys it owns, they would
 * overtake the rejected commands, which then could not be retried.
 */
import type { Env, Timer } from '../../runtime/env.js';
import type { KeyOwnership } from '../state/key-ownership.js';
import { isExpectedRange } from './range-check.js';
import type { SlotRequest } from './request.js';

/**
 * How long a session is remembered. The rest of a pipeline arrives well within this time. The limit exists so
 * that a node that cannot learn the new topology can still reach the keys that stayed. If a command is
 * overtaken anyway, its node rejects it (`node/routing/pipeline.ts`).
 */
const RETENTION_MS = 2000;

type RoutedRequest = Pick<SlotRequest<unknown>, 'session' | 'body' | 'expectedRange' | 'followsInFlight'>;

export class ReroutedSessions {
  private readonly untilMs = new Map<string, number>();
  /** The sessions in `untilMs` whose senders may still have the rejected pipeline in flight. */
  private readonly halted = new Set<string>();
  private timer: Timer | undefined;

  constructor(private readonly env: Pick<Env, 'after' | 'monotonicMs'>) {}

  /** Records that one of the session's requests was rejected. */
  add(session: string): void {
    this.untilMs.set(session, this.env.monotonicMs() + RETENTION_MS);
    this.halted.add(session);
    this.scheduleCleanup();
  }

  /**
   * Returns true if the request must be rejected to keep the session's order, even if its keys are in this slot.
   *
   * A sender re-sends its requests only when none is in flight, so the rejected pipeline ends at the first request
   * without `followsInFlight`. A request counts as re-sent only if it also has the
   * current `expectedRange`, like a region epoch in TiKV. That alone does not suffice, because a sender can learn of
   * a change before a new leader has applied it.
   *
   * Internal commands (`kind: 'step'`), such as those of a transaction, are never rejected here.
   */
  mustReject(ownership: KeyOwnership, request: RoutedRequest): boolean {
    if (this.untilMs.size === 0) return false;
    const { session, body, expectedRange } = request;
    if (!request.followsInFlight) this.halted.delete(session);
    if (body.kind === 'step' || (this.untilMs.get(session) ?? 0) <= this.env.monotonicMs()) return false;
    return this.halted.has(session) || !isExpectedRange(ownership, expectedRange);
  }

  private scheduleCleanup(): void {
    this.timer ??= this.env.after(RETENTION_MS, () => {
      this.timer = undefined;
      const nowMs = this.env.monotonicMs();
      for (const [session, untilMs] of this.untilMs) {
        if (untilMs > nowMs) continue;
        this.untilMs.delete(session);
        this.halted.delete(session);
      }
      if (this.untilMs.size > 0) this.scheduleCleanup();
    });
  }
}
