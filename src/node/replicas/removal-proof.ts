/**
 * A leader's answer to a replica that asks whether it is removed from its group for good, and so may destroy its data (replica-gc.ts asks).
 *
 * The leader answers `removed` if it has applied an entry of its own term, and its applied configuration lacks the member, is not joint, and is
 * confirmed. To confirm it, the leader logs a configuration entry that changes nothing, and answers `unknown` until that is applied.
 *
 * `removed` is proof only if the member's term is not higher than the leader's, and its node's newest topology does not desire it.
 * These are the reasons:
 * - The member's addition precedes the answer. An initial voter is in the first configuration. Any other member was created by a message from a
 *   leader that had applied its addition; if the member has acknowledged anything to that leader or a later one, its term is at least
 *   that leader's. So the answering leader leads in that term or a later one, and has applied all that was committed before it: the configuration
 *   with the member, and one without.
 * - No member needs its vote. The commit index may not be on disk, so after a restart of all members the remaining ones could forget that the
 *   removal was committed, and ask the removed member for votes. But a log with a later configuration entry proves the commit
 *   (raft/membership.ts), and a majority of the remaining members has such a log.
 * - No leader counts on it later. A leader with an older topology may add it again, but the member counts there only after it has acknowledged
 *   entries of that leader's later term, and then this answer is too old to be proof.
 * - It isn't needed again: once a topology no longer desires an incarnation, no later one does.
 *
 * A member that has acknowledged nothing may be destroyed on a stale answer. Nothing is lost with it.
 *
 * A removed member may have reached a term that its group never saw, and would wait for ever for a proof of that term. So the leader adopts the
 * member's term here, and is elected again in a later one.
 */

import type { MemberId } from '../../raft/message.js';
import type { Env } from '../../runtime/env.js';
import type { NodeSlot } from '../node-slot.js';
import type { RemovalProof } from '../routing/forwarder.js';
import { allMembers } from '../topology/members.js';

/** This leader's configuration entry that changes nothing. Once it is applied, the configuration before it counts as confirmed. */
interface Confirmation {
  readonly term: number;
  readonly index: number;
}

const CONFIRM = { add: [], addLearners: [], remove: [], transition: 'confirm' } as const;

export class RemovalProofs {
  private readonly confirmations = new WeakMap<NodeSlot, Confirmation>();

  constructor(private readonly env: Env) {}

  check(slot: NodeSlot, memberId: MemberId, memberTerm: number): RemovalProof {
    if (!slot.isLeader) return { verdict: 'unknown', term: 0 };
    const { term, configuration } = slot.status;
    if (allMembers(configuration).includes(memberId)) return { verdict: 'member', term };
    const isStable = slot.appliedPosition.term === term && configuration.votersOutgoing.length === 0;
    if (isStable && this.isConfirmed(slot)) {
      if (memberTerm > term) this.adoptHigherTerm(slot, memberId, memberTerm);
      return { verdict: 'removed', term };
    }
    if (isStable) this.proposeConfirmation(slot);
    return { verdict: 'unknown', term };
  }

  /** Makes the leader step down to the member's higher term, and campaign again. */
  private adoptHigherTerm(slot: NodeSlot, from: MemberId, term: number): void {
    slot.receive({ kind: 'voteReply', granted: false, from, to: slot.descriptor.memberId, term });
    slot.raft.campaign(this.env.monotonicMs());
  }

  /** Whether the applied configuration entry is this leader's confirmation, with no change since. */
  private isConfirmed(slot: NodeSlot): boolean {
    const { term, configurationIndex } = slot.status;
    const confirmation = this.confirmations.get(slot);
    return confirmation?.term === term && confirmation.index === configurationIndex;
  }

  /** Proposes a confirmation. Raft accepts it only if no other change is unapplied, so it confirms the configuration applied now. */
  private proposeConfirmation(slot: NodeSlot): void {
    const result = slot.proposeConfiguration(CONFIRM);
    if (result.kind === 'accepted') this.confirmations.set(slot, { term: result.term, index: result.index });
  }
}
