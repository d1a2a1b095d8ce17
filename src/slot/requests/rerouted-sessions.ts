/**
 * The sessions whose commands a slot has just refused as `moved`. More of such a session's pipeline may be on its way, routed by the same old
 * topology. If the slot ran those commands whose keys have stayed, they would overtake the refused ones, which then could not be sent again.
 */
import { SENT_BACK_LEVEL } from '../../cluster/features.js';
import type { Env, Timer } from '../../runtime/env.js';
import type { OwnKeys } from '../state/key-ownership.js';
import { isExpectedRange } from './range-check.js';
import type { SlotRequest } from './request.js';

/**
 * How long a session is remembered. The rest of a pipeline comes well within this time. There is a limit because a node that can't learn the
 * new topology should still reach the keys that stayed. If a command is overtaken all the same, its node refuses it (node/routing/overtaken.ts).
 */
const REMEMBER_MS = 2000;

type Routed = Pick<SlotRequest<unknown>, 'session' | 'group' | 'meant'>;

export class SentBack {
  private readonly untilMs = new Map<string, number>();
  private timer: Timer | undefined;

  constructor(
    private readonly env: Pick<Env, 'after' | 'monotonicMs'>,
    private readonly peers: { featureLevel(): number },
  ) {}

  add(session: string): void {
    if (this.peers.featureLevel() < SENT_BACK_LEVEL) return;
    this.untilMs.set(session, this.env.monotonicMs() + REMEMBER_MS);
    this.forgetLater();
  }

  /** Whether the request must be refused too, wherever its keys are. */
  follows(own: OwnKeys, { session, group, meant }: Routed): boolean {
    if (this.untilMs.size === 0 || group.kind === 'step') return false;
    return !isExpectedRange(own, meant) && (this.untilMs.get(session) ?? 0) > this.env.monotonicMs();
  }

  private forgetLater(): void {
    this.timer ??= this.env.after(REMEMBER_MS, () => {
      this.timer = undefined;
      const nowMs = this.env.monotonicMs();
      for (const [session, untilMs] of this.untilMs) if (untilMs <= nowMs) this.untilMs.delete(session);
      if (this.untilMs.size > 0) this.forgetLater();
    });
  }
}
