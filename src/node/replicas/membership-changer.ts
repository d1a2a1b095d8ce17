/**
 * Raft membership changes: moves each group that this node leads toward the members that the topology
 * desires. The loop runs a few times per second and takes one step per group.
 *
 * It keeps no state that must survive a crash, because `node/topology/membership-plan.ts` derives each step
 * from the current Raft configuration. If Raft rejects a step, the next round retries it.
 */

import type { MemberId } from '../../raft/message.js';
import { type Env, every, type Timer } from '../../runtime/env.js';
import { nodeIdOf } from '../../slot/model/replica-descriptor.js';
import type { NodeSlot } from '../node-slot.js';
import { type MembershipStep, planMembershipStep } from '../topology/membership-plan.js';
import type { RecentlyActiveReplicas } from './active-replicas.js';

export interface MembershipChangerDeps {
  readonly env: Env;
  readonly activeReplicas: Pick<RecentlyActiveReplicas, 'take' | 'markActive'>;
  /**
   * Returns a group's desired members, or undefined if the group is unknown or its members have never
   * differed from the initial voters.
   */
  readonly desired: (groupId: number) => readonly MemberId[] | undefined;
  /** A peer counts as live if it has replied within this time. */
  readonly aliveMs: number;
  /** Called when a group that this node leads has reached its desired members. */
  readonly onSettled: () => void;
}

const CHECK_INTERVAL_MS = 200;
/**
 * How many times, within one term, a leader that is no longer desired tries to transfer its leadership. After
 * that, it removes itself instead.
 */
const TRANSFER_ATTEMPTS_MAX = 3;

/** The state that is kept between rounds for a group that has not reached its desired members. */
interface ChangeProgress {
  readonly term: number;
  readonly transferAttempts: number;
  /** Why the change is waiting. It is stored so that each reason is logged only once. */
  readonly reason: string;
}

const INITIAL_PROGRESS: ChangeProgress = { term: 0, transferAttempts: 0, reason: '' };

export class MembershipChanger {
  /** The unfinished changes in the groups that this node leads, by group id. */
  private progress = new Map<number, ChangeProgress>();
  private timer: Timer | undefined;

  constructor(private readonly deps: MembershipChangerDeps) {}

  start(): void {
    this.timer = every(this.deps.env, CHECK_INTERVAL_MS, () => this.advanceGroups());
  }

  close(): void {
    this.timer?.cancel();
  }

  private advanceGroups(): void {
    const previous = this.progress;
    this.progress = new Map();
    const { activeReplicas } = this.deps;
    for (const slot of activeReplicas.take()) {
      const { groupId } = slot.descriptor;
      const desired = slot.isLeader ? this.deps.desired(groupId) : undefined;
      if (desired === undefined) continue;
      const canChange = !slot.splitMerge.isBusy;
      if (canChange) this.advanceGroup(slot, desired, previous.get(groupId));
      if (!canChange || this.progress.has(groupId)) activeReplicas.markActive(slot);
    }
  }

  private advanceGroup(
    slot: NodeSlot,
    desired: readonly MemberId[],
    previous: ChangeProgress | undefined,
  ): void {
    const { groupId } = slot.descriptor;
    const { term, configuration, lastIndex, transferringTo } = slot.status;
    const progress = previous?.term === term ? previous : { ...INITIAL_PROGRESS, term };
    const step = planMembershipStep({
      self: slot.descriptor.memberId,
      configuration,
      desired,
      lastIndex,
      transferring: transferringTo !== 0,
      mayTransfer: progress.transferAttempts < TRANSFER_ATTEMPTS_MAX,
      peers: slot.raft.peers,
      nowMs: this.deps.env.monotonicMs(),
      aliveMs: this.deps.aliveMs,
    });
    if (step.kind !== 'done') {
      // Wake the group. The members of a quiesced group send no replies and would be considered down.
      slot.unquiesce();
      this.progress.set(groupId, this.executeStep(step, slot, progress));
    } else if (previous !== undefined) {
      this.onFinished(slot);
    }
  }

  /** Executes the step and returns the state for the next round. */
  private executeStep(
    step: Exclude<MembershipStep, { kind: 'done' }>,
    slot: NodeSlot,
    progress: ChangeProgress,
  ): ChangeProgress {
    switch (step.kind) {
      case 'wait':
        if (step.reason !== progress.reason) this.logWaitReason(slot, step);
        return { ...progress, reason: step.reason };
      case 'transferLeader':
        slot.transferLeadershipTo(nodeIdOf(step.to));
        return { ...progress, transferAttempts: progress.transferAttempts + 1 };
      case 'change':
        slot.proposeConfiguration(step.change);
        return progress;
    }
  }

  private logWaitReason(slot: NodeSlot, step: MembershipStep & { kind: 'wait' }): void {
    const { groupId, tableId, slot: slotNumber } = slot.descriptor;
    const { log } = this.deps.env;
    const fields = { groupId, tableId, slot: slotNumber, why: step.reason };
    if (step.isUnsafe) log.warn('membership change is waiting because it could cause loss of quorum', fields);
    else log.debug('membership change is waiting', fields);
  }

  private onFinished(slot: NodeSlot): void {
    const { groupId, tableId, slot: slotNumber } = slot.descriptor;
    this.deps.env.log.info('membership change completed', { groupId, tableId, slot: slotNumber });
    this.deps.onSettled();
  }
}
