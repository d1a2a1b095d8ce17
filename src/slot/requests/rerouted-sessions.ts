/**
 * The sessions whose commands a slot has just refused as `moved`. More of such a session's pipeline may be on its way, routed by the same old
 * topology. If the slot ran those commands whose keys have stayed, they would overtake the refused ones, which then could not be sent again.
 */
import { EXPECTED_RANGE_LEVEL } from '../../cluster/features.js';
import type { Env, Timer } from '../../runtime/env.js';
import type { KeyOwnership } from '../state/key-ownership.js';
import { isExpectedRange } from './range-check.js';
import type { SlotRequest } from './request.js';

/**
 * How long a session is remembered. The rest of a pipeline comes well within this time. There is a limit because a node that can't learn the
 * new topology should still reach the keys that stayed. If a command is overtaken all the same, its node refuses it (node/routing/overtaken.ts).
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

  /** Whether the request must be refused too, wherever its keys are. */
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
