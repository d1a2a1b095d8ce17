/**
 * Cleans up after units that no node drives any more, because their home's leader has changed or a message was lost.
 *
 * A home's leader finishes the units that its log shows as committed. The leader of any slot with an old lock asks the unit's home: if neither
 * the home's log nor its leader's memory knows the unit, it can never commit, and the lock is released. A home releases its own locks in the same
 * way, which rules out a later commit.
 */

import { releaseStep, type Step } from '../../slot/model/internal-commands.js';
import { stepGroup } from '../../slot/model/request-body.js';
import { decodeKept, keptName, keptUnits } from '../../slot/txn/txn-records.js';
import type { NodeSlot } from '../node-slot.js';
import type { RestlessSlots } from '../replicas/active-replicas.js';
import type { Replicas } from '../replicas/replicas.js';
import type { RouteOutcome } from '../routing/route.js';
import type { SessionQueue } from '../routing/session-queue.js';
import { sendToSlot } from '../routing/session-queue.js';
import type { Finisher } from './commit-resolver.js';

/** Interval between two checks. A lock that is present at both counts as old. */
export const CHECK_MS = 300;

export class OrphanLocks {
  /** Locks present at the last check, as `groupId/unit`. */
  private seen = new Set<string>();

  constructor(
    private readonly replicas: Pick<Replicas, 'get'>,
    private readonly restless: Pick<RestlessSlots, 'take' | 'keep'>,
    private readonly finisher: Finisher,
    private readonly session: () => SessionQueue,
    private readonly isUnderWay: (unit: string) => boolean,
    /** Whether the group was merged into another, which implies that it had no unit left to finish. */
    private readonly isGone: (groupId: number) => boolean,
  ) {}

  sweep(): void {
    const seen = new Set<string>();
    for (const slot of this.restless.take()) {
      if (!slot.isLeader) continue;
      // Until a leader has applied an entry of its own term, its state may lack entries of former leaders.
      const isCaughtUp = slot.appliedTo.term === slot.raft.term;
      if (!isCaughtUp || !slot.state.locks.areNone) this.restless.keep(slot);
      if (!isCaughtUp) continue;
      this.finishKept(slot);
      for (const unit of slot.state.locks.unitsHere) {
        const name = `${slot.descriptor.groupId}/${unit}`;
        seen.add(name);
        if (this.seen.has(name) && !this.isUnderWay(unit)) void this.ask(slot.descriptor.groupId, unit);
      }
    }
    this.seen = seen;
  }

  private finishKept(slot: NodeSlot): void {
    const {
      state: { internal },
      descriptor,
    } = slot;
    for (const unit of keptUnits(internal)) {
      this.restless.keep(slot);
      this.finisher.finish(unit, descriptor.groupId, decodeKept(internal.get(keptName(unit))!));
    }
  }

  private async ask(groupId: number, unit: string): Promise<void> {
    const home = homeOf(unit);
    if (home !== groupId && !this.isGone(home) && !this.hasLeftWithout(home, unit)) {
      // Sent as a write: the home's leader also knows units that are in no log yet (dist-txn-manager.ts).
      const outcome = await this.write(home, { kind: 'isOpen', unit });
      const [reply] = outcome.kind === 'done' ? outcome.replies : [];
      if (reply?.kind !== 'integer' || Number(reply.value) !== 0) return;
    }
    await this.write(groupId, releaseStep(unit));
  }

  /**
   * Whether the home is being merged away and has no trace of the unit. Such a home answers no request until the merge ends, and the merge waits
   * for all locks, so the local replica is read instead. The home logs nothing more: a unit that it doesn't know can never commit.
   */
  private hasLeftWithout(home: number, unit: string): boolean {
    const state = this.replicas.get(home)?.state;
    if (state?.own.isLeaving !== true) return false;
    return !state.locks.hasUnit(unit) && state.internal.get(keptName(unit)) === undefined;
  }

  private write(groupId: number, step: Step): Promise<RouteOutcome> {
    return sendToSlot(this.session(), groupId, 'write', stepGroup(step));
  }
}

/** A unit's id begins with the group id of its home. */
function homeOf(unit: string): number {
  return Number(unit.slice(0, unit.indexOf('.')));
}
