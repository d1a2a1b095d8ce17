/**
 * Keeps the mismatches of this node's slots for reports, and quarantines the local replicas that were outvoted.
 *
 * Every voter gets each finding, so that it survives a change of leader and the rebuilding of any one replica. A quarantined replica is
 * rebuilt like any other damaged one (node/replicas/corrupt-replicas.ts).
 */
import type { Mismatch } from '../../cluster/consistency.js';
import { pause } from '../../runtime/env.js';
import { nodeIdOf } from '../../slot/model/replica-descriptor.js';
import type { NodeSlot } from '../node-slot.js';
import { startLeadershipTransfer } from '../topology/members.js';
import type { CheckerDeps } from './deps.js';
import type { Finding } from './verdict.js';

/** How long a condemned replica tries to transfer its leadership and to answer its open requests. */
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

  /** Whether the replica is about to be shut. It takes no further part in checks. */
  isQuarantined(slot: NodeSlot): boolean {
    return this.draining.has(slot);
  }

  /** Records a finding of the slot's current leader. */
  add(slot: NodeSlot, finding: Finding): void {
    this.bySlot.set(slot, finding);
    if (!finding.hasMajority || !finding.condemned.includes(slot.descriptor.memberId)) return;
    if (!this.draining.has(slot)) this.quarantine(slot, finding).catch(this.deps.fatal);
  }

  /** Called when a pass that started at this log index has found all voters equal. */
  clear(slot: NodeSlot, startIndex: number): void {
    if ((this.bySlot.get(slot)?.index ?? startIndex) < startIndex) this.bySlot.delete(slot);
  }

  /** Closing a replica at once would leave the outcome of its logged writes unknown to their clients, so it is drained first. */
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
