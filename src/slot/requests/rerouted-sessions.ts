/**
 * Preserves pipeline order across a split or merge, by remembering the sessions whose commands the slot has
 * just rejected as `moved`.
 *
 * More commands from such a session may be in flight, routed with the same stale topology. If the slot ran
 * the ones whose keys stayed, they would overtake the rejected commands, which then could not be retried.
 */
import { EXPECTED_RANGE_LEVEL } from '../../cluster/features.js';
import type { Env, Timer } from '../../runtime/env.js';
import type { KeyOwnership } from '../state/key-ownership.js';
import { isExpectedRange } from './range-check.js';
import type { SlotRequest } from './request.js';

/**
 * How long a session is remembered. The rest of a pipeline arrives well within this time. The limit exists so
 * that a node that cannot learn the new topology can still reach the keys that stayed. If a command is
 * overtaken anyway, its node rejects it (`node/routing/overtaken.ts`).
 */
const RETENTION_MS = 2000;

type RoutedRequest = Pick<SlotRequest<unknown>, 'session' | 'body' | 'expectedRange'>;

export class ReroutedSessions {
  private readonly untilMs = new Map<string, number>();
  private timer: Timer | undefined;

  constructor(
    private readonly env: Pick<Env, 'after' | 'monotonicMs'>,
    private readonly peers: { featureLevel(): number },
  ) {}

  /**
   * Records that one of the session's requests was rejected. Does nothing while the cluster has older nodes,
   * because they do not always send `expectedRange`, which marks a request as re-sent.
   */
  add(session: string): void {
    if (this.peers.featureLevel() < EXPECTED_RANGE_LEVEL) return;
    this.untilMs.set(session, this.env.monotonicMs() + RETENTION_MS);
    this.scheduleCleanup();
  }

  /**
   * Returns true if the request must be rejected to keep the session's order, even if its keys are in this slot.
   *
   * `expectedRange` is the key range that the sender believes this slot has, like a region epoch in TiKV. If it
   * is current, the sender has learned of the split or merge and has re-sent its requests in order. Internal
   * commands (`kind: 'step'`), such as those of a transaction coordinator, are never rejected here.
   */
  mustReject(ownership: KeyOwnership, { session, body, expectedRange }: RoutedRequest): boolean {
    if (this.untilMs.size === 0 || body.kind === 'step') return false;
    return (
      !isExpectedRange(ownership, expectedRange) && (this.untilMs.get(session) ?? 0) > this.env.monotonicMs()
    );
  }

  private scheduleCleanup(): void {
    this.timer ??= this.env.after(RETENTION_MS, () => {
      this.timer = undefined;
      const nowMs = this.env.monotonicMs();
      for (const [session, untilMs] of this.untilMs) if (untilMs <= nowMs) this.untilMs.delete(session);
      if (this.untilMs.size > 0) this.scheduleCleanup();
    });
  }
}
