/**
 * Records the mismatches that the replica consistency check has found in this node's slots, so that they can
 * be reported, and quarantines local replicas that were outvoted. A *finding* is the record of one mismatch.
 * Its `condemned` members are those whose data differed from that of a majority. A *pass* is one complete
 * check of a slot.
 *
 * The leader sends each finding to every voter, so the finding survives a leader change and the rebuilding of
 * any one replica. A quarantined replica is closed and then rebuilt like any other corrupt replica
 * (`node/replicas/corrupt-replicas.ts`).
 */
import type { Mismatch } from '../../cluster/consistency.js';
import { pause } from '../../runtime/env.js';
import { nodeIdOf } from '../../slot/model/replica-descriptor.js';
import type { NodeSlot } from '../node-slot.js';
import { startLeadershipTransfer } from '../topology/members.js';
import type { CheckerDeps } from './deps.js';
import type { Finding } from './verdict.js';

/** How long an outvoted replica gets to transfer its leadership and complete its pending requests. */
const DRAIN_MS_MAX = 5000;
const DRAIN_POLL_MS = 20;

export class Findings {
  private readonly bySlot = new Map<NodeSlot, Finding>();
  private readonly draining = new WeakSet<NodeSlot>();

  constructor(private readonly deps: CheckerDeps) {}

  get mismatches(): readonly Mismatch[] {
    for (const slot of this.bySlot.keys()) if (slot.isClosed) this.bySlot.delete(slot);
    return [...this.bySlot].map(([slot, finding]) => toMismatch(slot, finding));
  }

  get(slot: NodeSlot): Finding | undefined {
    return this.bySlot.get(slot);
  }

  /**
   * Returns whether the replica is being drained for quarantine. Such a replica takes no further part in
   * checks.
   */
  isQuarantined(slot: NodeSlot): boolean {
    return this.draining.has(slot);
  }

  /**
   * Records a finding from the slot's current leader, and quarantines the local replica if it was outvoted.
   */
  add(slot: NodeSlot, finding: Finding): void {
    this.bySlot.set(slot, finding);
    if (!finding.hasMajority || !finding.condemned.includes(slot.descriptor.memberId)) return;
    if (!this.draining.has(slot)) this.quarantine(slot, finding).catch(this.deps.fatal);
  }

  /**
   * Replaces a finding by a later one from a deposed leader. An outvoted leader hands over at once, and the election
   * can overtake its finding, which may be the one that resolves a mismatch without a majority.
   */
  update(slot: NodeSlot, finding: Finding): void {
    const isLater = finding.index > (this.bySlot.get(slot)?.index ?? finding.index);
    if (isLater && !finding.condemned.includes(slot.descriptor.memberId)) this.bySlot.set(slot, finding);
  }

  /** Clears an earlier finding after a pass that started at `startIndex` has found all voters identical. */
  clear(slot: NodeSlot, startIndex: number): void {
    if ((this.bySlot.get(slot)?.index ?? startIndex) < startIndex) this.bySlot.delete(slot);
  }

  /**
   * Drains the replica, then quarantines it. Closing it immediately would leave clients without the outcome
   * of writes that are already in the log.
   */
  private async quarantine(slot: NodeSlot, { condemned, index }: Finding): Promise<void> {
    const { env, node, replicas } = this.deps;
    this.draining.add(slot);
    const isSuccessor = (nodeId: number): boolean =>
      node.isReachable(nodeId) && !condemned.some((member) => nodeIdOf(member) === nodeId);
    const deadlineMs = env.monotonicMs() + DRAIN_MS_MAX;
    while ((slot.isLeader || slot.requests.outstanding > 0) && env.monotonicMs() < deadlineMs) {
      if (slot.isClosed) return;
      if (slot.isLeader)
        startLeadershipTransfer(slot, node.topology().desired(slot.descriptor.groupId), isSuccessor);
      await pause(env, DRAIN_POLL_MS);
    }
    if (!slot.isClosed)
      replicas.quarantine(slot, `its data differed from the majority of replicas at log index ${index}`);
  }
}

export function toMismatch({ descriptor }: NodeSlot, { hasMajority, nodeIds }: Finding): Mismatch {
  return { groupId: descriptor.groupId, hasMajority, nodeIds };
}
