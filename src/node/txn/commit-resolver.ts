/** Delivers a committed unit's effects to the slots other than its home, with retries. When all have them, the home forgets the unit. */
import type { Env } from '../../runtime/env.js';
import type { SlotEffects, Step } from '../../slot/model/internal-commands.js';
import { stepGroup } from '../../slot/model/request-body.js';
import type { SessionQueue } from '../routing/session-queue.js';
import { sendToSlot } from '../routing/session-queue.js';

/** Pause before a failed write is retried. */
const AGAIN_MS = 200;

export class Finisher {
  private readonly units = new Set<string>();
  private closed = false;

  constructor(
    private readonly env: Env,
    private readonly session: () => SessionQueue,
    /** Whether this node leads the home. If not, the next leader finds the unfinished units in the home's log. */
    private readonly leads: (home: number) => boolean,
    /** Whether the group was merged into another. A merge waits for all units, so nothing is left to deliver there. */
    private readonly isGone: (groupId: number) => boolean,
  ) {}

  close(): void {
    this.closed = true;
  }

  /** Does nothing if the unit is already being finished. */
  finish(unit: string, home: number, others: readonly SlotEffects[]): void {
    if (this.units.has(unit)) return;
    this.units.add(unit);
    void this.bring(unit, home, others).then(() => this.units.delete(unit));
  }

  private async bring(unit: string, home: number, others: readonly SlotEffects[]): Promise<void> {
    const finished = await Promise.all(
      others.map(({ groupId, effects }) => this.write(home, groupId, { kind: 'finish', unit, effects })),
    );
    if (finished.every((isFinished) => isFinished) && others.length > 0)
      await this.write(home, home, { kind: 'forget', unit });
  }

  /** Retries a step until it is done; steps are idempotent. False: this node stops or no longer leads the home, and the next leader goes on. */
  private async write(home: number, groupId: number, step: Step): Promise<boolean> {
    const group = stepGroup(step);
    while (!this.closed && this.leads(home)) {
      const outcome = await sendToSlot(this.session(), groupId, 'write', group);
      if (outcome.kind === 'done' || this.isGone(groupId)) return true;
      await new Promise<void>((resolve) => void this.env.after(AGAIN_MS, resolve));
    }
    return false;
  }
}
