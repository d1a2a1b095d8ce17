/**
 * Tells a leader whether its followers have applied its log, which Raft does not report. A replica answers a digest
 * request for any entry that it has applied, so the probe needs no message of its own.
 */
import type { MemberId } from '../../raft/message.js';
import type { NodeSlot } from '../node-slot.js';
import type { CheckMessage } from './messages.js';

export class AppliedProbe {
  private readonly applied = new WeakMap<NodeSlot, Map<MemberId, number>>();

  constructor(private readonly send: (to: MemberId, request: CheckMessage) => void) {}

  /** Returns true if all voters are known to have applied the whole log, and otherwise asks them. */
  poll(slot: NodeSlot): boolean {
    const { groupId, memberId: self } = slot.descriptor;
    const { lastIndex: index, term, configuration } = slot.status;
    const applied = this.applied.getOrInsertComputed(slot, () => new Map<MemberId, number>());
    const lagging = configuration.voters.filter((member) => member !== self && applied.get(member) !== index);
    if (lagging.length === 0) return true;
    slot.raft.announceCommit();
    slot.wake();
    for (const memberId of lagging)
      this.send(memberId, { kind: 'digestRequest', groupId, index, term, memberId });
    return false;
  }

  onReply(slot: NodeSlot, memberId: MemberId, index: number): void {
    this.applied.get(slot)?.set(memberId, index);
  }
}
