/**
 * Moves the groups that this node leads towards their desired members: one step for each group, a few times a second.
 *
 * It keeps no state that a crash could lose: node/topology/membership-plan.ts decides from the current configuration. A step that Raft refuses is tried again
 * in the next round.
 */

import type { MemberId } from '../../raft/message.js';
import { type Env, every, type Timer } from '../../runtime/env.js';
import { nodeOf } from '../../slot/model/replica-descriptor.js';
import type { NodeSlot } from '../node-slot.js';
import { type MembershipStep, planMembers } from '../topology/membership-plan.js';
import type { RestlessSlots } from './active-replicas.js';
import type { Replicas } from './replicas.js';

export interface MembershipsParts {
  readonly env: Env;
  readonly replicas: Pick<Replicas, 'all'>;
  readonly restless: Pick<RestlessSlots, 'take' | 'keep'>;
  /** A group's desired members; undefined if they never differed from the initial voters, or the group is not known. */
  readonly desired: (groupId: number) => readonly MemberId[] | undefined;
  /** How recently a peer must have answered to count as alive. */
  readonly aliveMs: number;
  /** Called when a group led here has reached its desired members. */
  readonly settled: () => void;
}

const CHECK_MS = 200;
/** Attempts of one leadership to hand over before an undesired leader removes itself instead. */
const HAND_OVERS_MAX = 3;

/** What the last round recorded of a group that has not reached its desired members. */
interface Work {
  readonly term: number;
  readonly handOvers: number;
  /** Why the change waits, kept so that each reason is logged once. */
  readonly why: string;
}

const NEW_WORK: Work = { term: 0, handOvers: 0, why: '' };

export class Memberships {
  /** Unfinished work by group, for groups that this node leads. */
  private work = new Map<number, Work>();
  private timer: Timer | undefined;

  constructor(private readonly parts: MembershipsParts) {}

  start(): void {
    this.timer = every(this.parts.env, CHECK_MS, () => this.advanceGroups());
  }

  close(): void {
    this.timer?.cancel();
  }

  private advanceGroups(): void {
    const before = this.work;
    this.work = new Map();
    const { replicas, restless } = this.parts;
    let expected: ReadonlySet<number | undefined> | undefined;
    for (const slot of restless.take()) {
      const { groupId } = slot.descriptor;
      const desired = slot.isLeader ? this.parts.desired(groupId) : undefined;
      if (desired === undefined) continue;
      expected ??= new Set([...replicas.all].map(({ state }) => state.own.expectedSource));
      // Skip both slots of a merge: their members must stay the same until it is done.
      const isIts = !slot.reshaping.isBusy && !expected.has(groupId);
      if (isIts) this.advanceGroup(slot, desired, before.get(groupId));
      if (!isIts || this.work.has(groupId)) restless.keep(slot);
    }
  }

  private advanceGroup(slot: NodeSlot, desired: readonly MemberId[], before: Work | undefined): void {
    const { groupId } = slot.descriptor;
    const { term, configuration, lastIndex, transferringTo } = slot.status;
    const work = before?.term === term ? before : { ...NEW_WORK, term };
    const step = planMembers({
      self: slot.descriptor.memberId,
      configuration,
      desired,
      lastIndex,
      transferring: transferringTo !== 0,
      mayHandOver: work.handOvers < HAND_OVERS_MAX,
      peers: slot.raft.peers,
      nowMs: this.parts.env.monotonicMs(),
      aliveMs: this.parts.aliveMs,
    });
    if (step.kind !== 'done') {
      // The members of an idle group send no replies, and would count as down.
      slot.wakeGroup();
      this.work.set(groupId, this.take(step, slot, work));
    } else if (before !== undefined) {
      this.finished(slot);
    }
  }

  /** Takes the step, and returns the record for the next round. */
  private take(step: Exclude<MembershipStep, { kind: 'done' }>, slot: NodeSlot, work: Work): Work {
    switch (step.kind) {
      case 'wait':
        if (step.why !== work.why) this.say(slot, step);
        return { ...work, why: step.why };
      case 'handOver':
        slot.transferTo(nodeOf(step.to));
        return { ...work, handOvers: work.handOvers + 1 };
      case 'change':
        slot.proposeConfiguration(step.change);
        return work;
    }
  }

  private say(slot: NodeSlot, step: MembershipStep & { kind: 'wait' }): void {
    const { groupId, tableId, slot: slotNumber } = slot.descriptor;
    const { log } = this.parts.env;
    const fields = { groupId, tableId, slot: slotNumber, why: step.why };
    if (step.isUnsafe) log.warn('a change of members waits, as it could cost the majority', fields);
    else log.debug('a change of members waits', fields);
  }

  private finished(slot: NodeSlot): void {
    const { groupId, tableId, slot: slotNumber } = slot.descriptor;
    this.parts.env.log.info('members are as desired', { groupId, tableId, slot: slotNumber });
    this.parts.settled();
  }
}
