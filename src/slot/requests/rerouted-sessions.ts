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

  add(session: string): void {
    if (this.peers.featureLevel() < EXPECTED_RANGE_LEVEL) return;
    this.untilMs.set(session, this.env.monotonicMs() + RETENTION_MS);
    this.scheduleCleanup();
  }

  /** Returns true if the request must also be rejected, regardless of where its keys are. */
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
